/** What a client does for a runtime of an earlier release behind a control socket. */

import type { Api } from '#actors/contract/contract.js'
import { newerFilterIn } from '#actors/contract/legacy.js'
import { type PerdureError, UnavailableError } from '#actors/errors/errors.js'
import { BATCH_TYPE } from '#runtime/features/batches/batch-workflow.js'

/**
 * Refuses a list or count with a filter that an older runtime would ignore. Such a runtime lacks the verb `suggest`.
 */
export function refusingIgnoredFilters(api: Api, path: string): Pick<Api, 'list' | 'count'> {
  const checked = async <Request>(request: Request): Promise<Request> => {
    const newer = newerFilterIn(request)
    if (newer === undefined) return request
    // The result is not needed. The call only tests whether the runtime has the verb.
    await api.suggest({ type: BATCH_TYPE, limit: 1 }).catch((error: PerdureError) => {
      if (error.code !== 'NotFound') throw error
      const why = `the runtime on ${path} is an earlier version of Perdure, without '${newer}': upgrade it`
      throw new UnavailableError(why, undefined, false)
    })
    return request
  }
  return {
    list: async (request = {}) => api.list(await checked(request)),
    count: async (request = {}) => api.count(await checked(request)),
  }
}
