/** What many views need to know about the runtime. */
import { signal } from '@preact/signals'
import type { CallerView } from '#actors/contract/audit.ts'
import { type VerbName, verbOf } from '#actors/contract/contract.ts'
import type { ProblemsReply } from '#actors/contract/problems.ts'
import type { Description } from '#actors/contract/views.ts'
import { BUILT_IN_PREFIX } from '#actors/model/address.ts'
import { parameters, path } from '../links.ts'
import { call, callerWith } from './client.ts'
import { type Query, useLoaded } from './queries.ts'
import { token } from './session.ts'

const LATE_MS = 6_000

/** Whether the runtime is late with its description, as when it is frozen but keeps its connections. */
export const isLate = signal(false)

async function describe(abort: AbortSignal): Promise<Description> {
  const timer = setTimeout(() => {
    isLate.value = true
  }, LATE_MS)
  try {
    return await call('describe', {}, abort)
  } finally {
    clearTimeout(timer)
    if (!abort.aborted) isLate.value = false
  }
}

export function useDescription(): Query<Description> {
  return useLoaded(['describe'], describe, { everyMs: 5_000 })
}

/** Returns the types to which the caller is limited, or undefined if the caller may list all types. */
export function useOwnTypes(): readonly string[] | undefined {
  return useCaller().data?.types
}

/** Loads the problems of all types that the caller may see. */
export function useProblems(): Query<ProblemsReply> {
  const { data, error } = useCaller()
  const load = async (abort: AbortSignal): Promise<ProblemsReply> => {
    // A caller who is limited to some `types` may not ask for all problems at once, so each type is asked for.
    if (data?.types === undefined) return call('problems', {}, abort)
    const replies = await Promise.all(
      data.types
        .filter(type => !type.startsWith(BUILT_IN_PREFIX))
        .map(type => call('problems', { type }, abort)),
    )
    const queues = replies.flatMap(reply => reply.queues ?? [])
    return {
      problems: replies.flatMap(reply => reply.problems).sort((a, b) => b.count - a.count),
      more: replies.reduce((sum, { more }) => sum + more, 0),
      ...(queues.length > 0 && { queues }),
    }
  }
  return useLoaded(['problems', data?.types ?? {}], load, {
    everyMs: 5_000,
    enabled: (data ?? error) !== undefined,
  })
}

/** Whether no runtime is running, so that nothing can be changed. */
export function useIsReadOnly(): boolean {
  return useDescription().data?.mode === 'offline'
}

/** The caller and its roles, on all actors or on those in `scope`. Its error has the status 401 if the user must sign in. */
export function useCaller(scope: Record<string, string> = {}): Query<CallerView> {
  const secret = token.value
  return useLoaded(['caller', secret, scope], () => callerWith(secret, scope), { everyMs: 5_000 })
}

/** Returns the actor or type that the current view is about. The hook `authorize` may grant a role for those alone. */
function currentScope(): Record<string, string> {
  // The path is `/actors/TYPE/KEY` or `/types/TYPE`. Other views may name a type in their parameter `type`.
  const [, inPath, key] = /^\/(?:actors|types)\/([^/]+)(?:\/([^/]+))?/.exec(path.value) ?? []
  try {
    const type = inPath === undefined ? parameters.value.get('type') : decodeURIComponent(inPath)
    return { ...(type && { type }), ...(key && { key: decodeURIComponent(key) }) }
  } catch {
    return {}
  }
}

/** Why a verb that changes something cannot be called here; undefined if it can. */
export function useRefusal(verb: VerbName): string | undefined {
  const { role } = verbOf(verb)
  const roles = useCaller(currentScope()).data?.roles
  const isReadOnly = useIsReadOnly()
  if (roles !== undefined && !roles.includes(role)) return `You need the role '${role}' for this.`
  return isReadOnly
    ? `No runtime is running on this data directory, so '${verb}' is not available.`
    : undefined
}
