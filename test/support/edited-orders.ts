/** The order actors with one guard changed under the same version, which `verify --actors` must detect. */

import { orderMachine } from '../../examples/orders/actors/order.js'
import { defineMachine } from '../../machines/index.js'

export { riskProfileActor } from '../../examples/orders/actors/order-actors.js'

export const order = defineMachine({
  machine: orderMachine.provide({
    guards: { isPaymentApproved: ({ context }) => context.purchase!.amount < 1 },
  }),
  version: '1',
  create: key => ({ orderId: key }),
})
