/**
 * From the confirmation to the delivery. The shipments of all sellers are booked in parallel (`each`), and the order is
 * delivered when all of them are. `bookAll` itself never fails: its output has one result for each shipment, and a
 * failed one cancels the order.
 *
 *   booking ─all booked→ awaitingCarrier ─one handed over→ partlyShipped ─all→ inTransit ─all delivered→ delivered
 *                               └──────────────all handed over───────────────↗
 */
import { assign } from 'xstate'
import type { OrderContext } from '../order/context.ts'
import { addCompensations, messageOf, orderSetup, publish, setReason } from './order-setup.ts'

const bookingKey = (orderId: string, seller: string) => `${orderId}:book:${seller}`

/** Message of the first failed booking; undefined when all succeeded. */
function failureIn(results: readonly PromiseSettledResult<unknown>[]): string | undefined {
  const failed = results.find(result => result.status === 'rejected')
  return failed === undefined ? undefined : messageOf(failed.reason)
}

/** The successful bookings. */
function bookingsOf({ purchase }: OrderContext, results: readonly PromiseSettledResult<BookingAnswer>[]) {
  return results.flatMap((result, index) =>
    result.status === 'fulfilled'
      ? [{ seller: purchase!.shipments[index]!.seller, bookingId: result.value.bookingId }]
      : [],
  )
}

interface BookingAnswer {
  readonly bookingId: string
}

const booked = publish('BOOKED', 'carrier', ({ bookings }) => ({ bookings }))

export const shipping = {
  booking: orderSetup.createStateConfig({
    tags: 'working',
    entry: addCompensations(({ orderId, purchase }) =>
      purchase!.shipments.map(({ seller }) => ({
        by: 'cancelBooking',
        key: bookingKey(orderId, seller),
        seller,
      })),
    ),
    invoke: {
      src: 'bookAll',
      input: ({ context: { orderId, purchase } }) =>
        purchase!.shipments.map(({ seller }) => ({ key: bookingKey(orderId, seller), orderId, seller })),
      onDone: [
        {
          guard: ({ event }) => failureIn(event.output) === undefined,
          target: 'awaitingCarrier',
          actions: [assign({ bookings: ({ context, event }) => bookingsOf(context, event.output) }), booked],
        },
        {
          target: '#order.compensating',
          actions: [
            assign({ failure: ({ event }) => failureIn(event.output) }),
            setReason,
            publish('STEP_FAILED', 'carrier', ({ failure }) => ({ failure })),
          ],
        },
      ],
    },
  }),

  awaitingCarrier: orderSetup.createStateConfig({
    tags: 'waiting',
    always: [
      { guard: 'isCancelled', target: '#order.compensating' },
      { guard: 'isHandedOver', target: 'inTransit' },
      { guard: 'isPartlyHandedOver', target: 'partlyShipped' },
    ],
  }),

  partlyShipped: orderSetup.createStateConfig({
    tags: 'waiting',
    always: [
      { guard: 'isCancelled', target: '#order.compensating' },
      { guard: 'isHandedOver', target: 'inTransit' },
    ],
  }),

  inTransit: orderSetup.createStateConfig({
    tags: 'waiting',
    entry: publish('IN_TRANSIT', 'carrier', ({ bookings }) => ({ bookings })),
    always: [
      { guard: 'isCancelled', target: '#order.compensating' },
      { guard: 'isDelivered', target: '#order.delivered' },
    ],
  }),
}
