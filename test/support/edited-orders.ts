/** The order actors with one guard changed under the same version, which `verify --actors` must detect. */

import { orderMachine } from '../../examples/orders/machines/order.js'
import { noServices, orderActivities } from '../../examples/orders/machines/order-activities.js'
import { defineActor } from '../../machines/index.js'

export { riskProfileActor } from '../../examples/orders/machines/order-actors.js'

export const order = defineActor({
  machine: orderMachine.provide({
    actors: orderActivities(noServices),
    guards: { isPaymentApproved: ({ context }) => context.purchase!.amount < 1 },
  }),
  version: '1',
  create: key => ({ orderId: key }),
})
