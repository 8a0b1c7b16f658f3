/**
 * From the confirmation to the delivery. The shipments of all sellers are booked in parallel (`each`), and the order is
 * delivered when all of them are. `bookAll` itself never fails: its output has one result for each shipment, and a
 * failed one cancels the order.
 *
 *   booking ─all booked→ awaitingCarrier ─one handed over→ partlyShipped ─all→ inTransit ─all delivered→ delivered
 *                               └──────────────all handed over───────────────↗
 */
import { assign, type DoneActorEvent } from 'xstate'
import { messageOf } from '../common/retries.ts'
import type { OrderContext } from './context.ts'
import { addCompensations, publish, setReason, state, stepFailed, waiting } from './setup.ts'
import { shadowFlagOf } from './trial.ts'

const requestsOf = ({ orderId, purchase }: OrderContext) =>
  purchase!.shipments.map(({ seller }) => ({ key: `${orderId}:book:${seller}`, orderId, seller }))

const isRejected = (result: PromiseSettledResult<unknown>) => result.status === 'rejected'

const hasFailedBooking = ({ event }: { event: DoneActorEvent<readonly PromiseSettledResult<unknown>[]> }) =>
  event.output.some(isRejected)

export const shipping = {
  booking: state({
    tags: 'working',
    entry: addCompensations(context =>
      requestsOf(context).map(({ key, seller }) => ({ by: 'cancelBooking', key, seller })),
    ),
    invoke: {
      src: 'bookAll',
      input: ({ context }) => requestsOf(context).map(request => ({ ...request, ...shadowFlagOf(context) })),
      onDone: [
        {
          guard: hasFailedBooking,
          target: '#order.compensating',
          actions: [
            assign({ failure: ({ event }) => messageOf(event.output.find(isRejected)?.reason) }),
            setReason,
            stepFailed('carrier'),
          ],
        },
        {
          target: 'awaitingCarrier',
          actions: [
            assign(({ context, event }) => ({
              bookings: context.purchase!.shipments.flatMap(({ seller }, index) => {
                const result = event.output[index]
                return result?.status === 'fulfilled' ? { seller, bookingId: result.value.bookingId } : []
              }),
            })),
            publish('BOOKED', 'carrier', ({ bookings }) => ({ bookings })),
          ],
        },
      ],
    },
  }),

  awaitingCarrier: state({
    ...waiting,
    on: {
      'order.cancelled': '#order.compensating',
      'order.handedOver': 'inTransit',
      'order.partlyHandedOver': 'partlyShipped',
    },
  }),

  partlyShipped: state({
    ...waiting,
    on: { 'order.cancelled': '#order.compensating', 'order.handedOver': 'inTransit' },
  }),

  inTransit: state({
    tags: 'waiting',
    entry: [publish('IN_TRANSIT', 'carrier', ({ bookings }) => ({ bookings })), 'conclude'],
    on: { 'order.cancelled': '#order.compensating', 'order.delivered': '#order.delivered' },
  }),
}
