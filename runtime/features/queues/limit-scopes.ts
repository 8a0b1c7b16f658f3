/**
 * Names the *scope* of an activity whose `limitKey` is a function. Equal keys in one scope share a limit.
 *
 * A scope covers the activity under all its names, and every activity that has one of those names in another version of
 * the same type. With a `limitGroup`, the scope is that group instead.
 *
 * Invariant: a scope depends only on the definitions, so all members with the same definitions agree on it.
 */
import type { Behavior } from '#actors/model/definition.js'
import type { ActivityPolicy, ActorLogic } from '#actors/model/logic.js'
import { taskSource } from '#runtime/core/engine/index.js'

/** Returns the scope of each such activity, by its policy. An activity has one policy, wherever it is used. */
export function limitScopes(versions: readonly Behavior[]): ReadonlyMap<ActivityPolicy, string> {
  const scopes = new Map<ActivityPolicy, string>()
  const usedAt = new Map<string, ActivityPolicy>()
  for (const [place, policy] of versions.flatMap(({ type, logic }) => placesIn(logic, [type], []))) {
    // Each use merges up to three scopes: its own place, the scope that this activity has from another place, and the
    // scope of the activity that another version has at this place. The name that sorts first names the merged scope,
    // so the order of the versions does not matter.
    const joined = [place, scopes.get(policy) ?? place, scopes.get(usedAt.get(place) ?? policy) ?? place]
    const [scope = place] = joined.toSorted()
    for (const [other, its] of scopes) if (joined.includes(its)) scopes.set(other, scope)
    scopes.set(policy, scope)
    usedAt.set(place, policy)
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

/** The place is the type, the names of the children that lead to the activity, and its own name. */
type Use = readonly [place: string, policy: ActivityPolicy]

function placesIn(logic: ActorLogic, path: readonly string[], parents: readonly ActorLogic[]): Use[] {
  // A logic may be its own child, directly or further down.
  if (parents.includes(logic)) return []
  return (logic.sourceNames ?? []).flatMap((name): Use[] => {
    const source = logic.source(name)
    if (source?.kind === 'child') return placesIn(source.logic, [...path, name], [...parents, logic])
    const task = taskSource(source)
    const isPerKey = task?.kind === 'activity' && typeof task.policy.throttle?.key === 'function'
    return isPerKey ? [[JSON.stringify([...path, name]), task.policy]] : []
  })
}
