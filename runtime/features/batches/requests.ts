/** How requests to a batch are read and authorized. */

import type { BuiltInType } from '#runtime/core/handle/built-in-type.ts'
import { useStoredNames } from './batch-workflow.ts'

export const batchRequests: BuiltInType = {
  isListed: true,
  useStoredNames,
  async subjectsOf(address, api) {
    if ((await api.get({ address })) === undefined) return []
    // The query is in the command that started the batch: a start, or an event that carries a start.
    const [first] = await api.history({ address, limit: 1 }).catch(() => [])
    const { input, start } = Object(first?.command)
    return [(input ?? start?.input)?.query?.type]
  },
  async effectOf({ address, input, event }, api) {
    const [verb, ...others] = Object.keys(Object(input.order))
    // Only a start with exactly one operation has a known effect. Undefined means that the command may do anything.
    if (event !== undefined || verb === undefined || others.length > 0) return undefined
    const { type, problem, status } = Object(input.query)
    // Retrying failed actors resets them, and a problem may also have dead letters. The caller needs those rights too.
    const ofRetry = problem !== undefined ? ['reset', 'retryDeadLetter'] : status === 'error' ? ['reset'] : []
    return {
      verb,
      alsoVerbs: verb === 'retry' ? ofRetry : [],
      role: verb === 'send' ? 'act' : 'operate',
      // If a batch with this id exists already, the caller also needs the right for the type of that batch.
      types: [type, ...(await batchRequests.subjectsOf(address, api))],
    }
  },
}
