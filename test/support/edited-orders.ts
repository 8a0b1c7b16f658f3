/**
 * The order actors with one guard changed under the same version, which `verify --actors` must detect. It has the deprecated name,
 * since `defineMachine` allows such an edit.
 */

import { orderMachine } from '../../examples/orders/actors/order.js'
import { defineActor } from '../../machines/index.js'

export { riskProfileActor } from '../../examples/orders/actors/order-actors.js'

export const order = defineActor({
  machine: orderMachine.provide({
    guards: { isPaymentApproved: ({ context }) => context.purchase!.amount < 1 },
  }),
  version: '1',
  create: key => ({ orderId: key }),
})
