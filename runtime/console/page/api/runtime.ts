/** What many views need to know about the runtime. */
import { publicName, type VerbName } from '../../../../actors/contract/contract.js'
import type { Description } from '../../../../actors/contract/views.js'
import { type Query, useQuery } from './queries.js'

export function useDescription(): Query<Description> {
  return useQuery('describe', {}, { everyMs: 5_000 })
}

/** Whether no runtime is running, so that nothing can be changed. */
export function useIsReadOnly(): boolean {
  return useDescription().data?.mode === 'offline'
}

/** Why a verb that changes something cannot be called here; undefined if it can. */
export function useRefusal(verb: VerbName): string | undefined {
  return useIsReadOnly()
    ? `No runtime is running on this data directory, so '${publicName(verb)}' is not available.`
    : undefined
}
