/** What follows from the facts of an order. The order raises each as an event, and its waiting states act on those. */
import type { OrderContext } from './context.ts'
import type { OrderEvent } from './events.ts'
import { ofShipments } from './facts.ts'

/** In the order in which they are raised, so a cancellation comes before any progress. */
export const conclusions = {
  'order.cancelled': context => context.facts.CANCEL !== undefined || isStopped(context),
  'order.purchased': ({ purchase }) => purchase !== undefined,
  'order.answered': ({ review }) => review?.answer !== undefined,
  'order.paid': ({ facts }) => facts.PAYMENT_APPROVED !== undefined,
  'order.handedOver': context => ofShipments(context, 'every', 'HANDED_TO_CARRIER'),
  'order.partlyHandedOver': context => ofShipments(context, 'some', 'HANDED_TO_CARRIER'),
  'order.delivered': context => ofShipments(context, 'every', 'DELIVERED'),
} satisfies Record<string, (context: OrderContext) => boolean>

export type Conclusion = keyof typeof conclusions

export type MachineEvent = OrderEvent | { readonly type: Conclusion }

/** A chargeback stops an order that was charged, unless a carrier has a part of it. */
function isStopped(context: OrderContext): boolean {
  return (
    context.afterSale?.isChargedBack === true &&
    context.charges.length > 0 &&
    !ofShipments(context, 'some', 'HANDED_TO_CARRIER')
  )
}
