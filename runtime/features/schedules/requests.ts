/** How requests to a schedule are authorized. */

import { type BuiltInType, typesIn } from '#runtime/core/handle/built-in-type.ts'

export const scheduleRequests: BuiltInType = {
  isListed: true,
  async subjectsOf(address, api) {
    const actor = await api.get({ address })
    return actor === undefined ? [] : [Object(actor.context).plan?.type]
  },
  async effectOf({ address, input, event: { type, plan } = {} }, api) {
    const stored = Object((await api.get({ address }))?.context)
    const role = type === 'PAUSE' || type === 'RESUME' || type === 'REMOVE' ? 'operate' : 'act'
    // The command may lead to starts under the stored plan, the plan in the start input, or the new plan of a `SET`.
    return { verb: 'start', role, types: typesIn(stored.plan, input.plan, plan) }
  },
}
