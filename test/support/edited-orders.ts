/** The order actors with one guard changed under the same version, which `verify --actors` must detect. */

import { orderMachine } from '../../examples/orders/actors/order.js'
import { noServices, orderActivities } from '../../examples/orders/actors/order-activities.js'
import { defineActor } from '../../machines/index.js'

export { riskProfileActor } from '../../examples/orders/actors/order-actors.js'

export const order = defineActor({
  machine: orderMachine.provide({
    actors: orderActivities(noServices),
    guards: { isPaymentApproved: ({ context }) => context.purchase!.amount < 1 },
  }),
  version: '1',
  create: key => ({ orderId: key }),
})
