/**
 * Names the *scope* of an activity whose `limitKey` is a function. Equal keys in one scope share a limit.
 *
 * A scope covers the activity under all its names, and every activity that has one of those names in another version of
 * the same type. With a `limitGroup`, the scope is that group instead.
 *
 * Invariant: a scope depends only on the definitions, so all members with the same definitions agree on it.
 */
import type { Behavior } from '#actors/model/definition.ts'
import type { ActivityPolicy, ActorLogic } from '#actors/model/logic.ts'
import { taskSource } from '#runtime/core/engine/index.ts'

/** Returns the scope of each such activity, by its policy. An activity has one policy, wherever it is used. */
export function limitScopes(versions: readonly Behavior[]): ReadonlyMap<ActivityPolicy, string> {
  const scopes = new Map<ActivityPolicy, string>()
  const usedAt = new Map<string, ActivityPolicy>()
  for (const [usePath, policy] of versions.flatMap(({ type, logic }) => usesIn(logic, [type], []))) {
    // Each use merges up to three scopes: its own path, the scope that this activity has from another path, and the
    // scope of the activity that another version has at this path. The name that sorts first names the merged scope,
    // so the order of the versions does not matter.
    const joined = [
      usePath,
      scopes.get(policy) ?? usePath,
      scopes.get(usedAt.get(usePath) ?? policy) ?? usePath,
    ]
    const [scope = usePath] = joined.toSorted()
    for (const [other, its] of scopes) if (joined.includes(its)) scopes.set(other, scope)
    scopes.set(policy, scope)
    usedAt.set(usePath, policy)
  }
  return withGroups(scopes)
}

/** Replaces scopes by limit groups. An activity without a group is in the group that another version gives it. */
function withGroups(scopes: ReadonlyMap<ActivityPolicy, string>): ReadonlyMap<ActivityPolicy, string> {
  const groups = new Map<string, string | undefined>()
  for (const [{ throttle }, scope] of scopes) groups.set(scope, groups.get(scope) ?? throttle?.group)
  return new Map(
    [...scopes].map(([policy, scope]) => {
      const group = policy.throttle?.group ?? groups.get(scope)
      return [policy, group === undefined ? scope : `group ${group}`]
    }),
  )
}

/** The path is the type, the names of the children that lead to the activity, and its own name. */
type Use = readonly [usePath: string, policy: ActivityPolicy]

function usesIn(logic: ActorLogic, path: readonly string[], parents: readonly ActorLogic[]): Use[] {
  // A logic may be its own child, directly or further down.
  if (parents.includes(logic)) return []
  return (logic.sourceNames ?? []).flatMap((name): Use[] => {
    const source = logic.source(name)
    if (source?.kind === 'child') return usesIn(source.logic, [...path, name], [...parents, logic])
    const task = taskSource(source)
    const isPerKey = task?.kind === 'activity' && typeof task.policy.throttle?.key === 'function'
    return isPerKey ? [[JSON.stringify([...path, name]), task.policy]] : []
  })
}
