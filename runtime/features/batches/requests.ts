/** How requests to a batch are read and authorized. */

import type { BuiltInType } from '#runtime/core/handle/built-in-type.js'
import { useStoredNames } from './batch-workflow.js'

export const batchRequests: BuiltInType = {
  isListed: true,
  useStoredNames,
  async subjectsOf(address, api) {
    if ((await api.get({ address })) === undefined) return []
    const [first] = await api.history({ address, limit: 1 }).catch(() => [])
    const { input, start } = Object(first?.command)
    return [(input ?? start?.input)?.query?.type]
  },
  async effectOf({ address, input, event }, api) {
    const [verb, ...others] = Object.keys(Object(input.order))
    if (event !== undefined || verb === undefined || others.length > 0) return undefined
    const { type, problem, status } = Object(input.query)
    const ofRetry = problem !== undefined ? ['reset', 'retryDeadLetter'] : status === 'error' ? ['reset'] : []
    return {
      verb,
      alsoVerbs: verb === 'retry' ? ofRetry : [],
      role: verb === 'send' ? 'act' : 'operate',
      types: [type, ...(await batchRequests.subjectsOf(address, api))],
    }
  },
}
