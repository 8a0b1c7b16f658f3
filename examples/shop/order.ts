/** An order reacts to customers, a payment provider and time, so it is written as a state machine. */
import { type ActivityArguments, activity, defineMachine, starts } from 'perdure'
import { assign, setup } from 'xstate'
import { z } from 'zod'
import { orderV1 } from './order-v1.ts'
import { Declined, OutOfStock } from './services.ts'
import { shipment } from './shipment.ts'

const Purchase = z.object({
  sku: z.string(),
  quantity: z.coerce.number().int().positive().default(1),
  address: z.string().trim().min(1),
})
type Purchase = z.output<typeof Purchase>

const reserve = activity(
  async ({ input, actor, services }: ActivityArguments<Purchase>) =>
    services.stock.reserve(actor.key, input.sku, input.quantity),
  { retry: { nonRetryable: [OutOfStock] } },
)
const release = activity(async ({ actor, services }) => services.stock.release(actor.key), {
  retry: { attempts: Infinity },
})
const charge = activity(
  ({ input: cents, actor, services, idempotencyKey }: ActivityArguments<number>) =>
    services.gateway.charge(actor.key, cents, idempotencyKey),
  // Short waits, because a visitor is watching.
  { retry: { attempts: Infinity, maxMs: '3s', nonRetryable: [Declined] } },
)

const machine = setup({
  types: {
    input: {} as Purchase & { key: string },
    context: {} as Purchase & { key: string; dueCents: number; isWithdrawn?: true; tracking?: string },
    events: {} as { type: 'PAYMENT'; cents: number } | { type: 'CANCEL' },
  },
  actors: { reserve, release, charge, ship: starts(shipment) },
  delays: { paymentTime: 30 * 60_000 },
}).createMachine({
  id: 'order',
  context: ({ input }) => ({
    key: input.key,
    sku: input.sku,
    quantity: input.quantity,
    address: input.address,
    dueCents: 0,
  }),
  initial: 'reserving',
  states: {
    reserving: {
      invoke: {
        src: 'reserve',
        input: ({ context }) => context,
        onDone: { target: 'unpaid', actions: assign({ dueCents: ({ event }) => event.output }) },
        onError: [
          { guard: ({ event }) => event.error instanceof OutOfStock, target: 'soldOut' },
          { target: 'releasing' }, // an earlier attempt may have reserved it
        ],
      },
      // The release must wait for the reservation, or it could overtake it.
      on: { CANCEL: { actions: assign({ isWithdrawn: true }) } },
    },
    unpaid: {
      always: { guard: ({ context }) => context.isWithdrawn === true, target: 'releasing' },
      on: {
        PAYMENT: { guard: ({ context, event }) => event.cents === context.dueCents, target: 'charging' },
        CANCEL: 'releasing',
      },
      after: { paymentTime: 'releasing' },
    },
    charging: {
      invoke: {
        src: 'charge',
        input: ({ context }) => context.dueCents,
        onDone: 'shipping',
        onError: 'releasing', // the card was declined, or an operator has settled the charge as failed
      },
    },
    shipping: {
      invoke: {
        src: 'ship',
        input: ({ context }) => ({ key: context.key, input: { address: context.address } }),
        onDone: { target: 'delivered', actions: assign({ tracking: ({ event }) => event.output.tracking }) },
        // No `onError`: if its shipment fails, a paid order must fail too, so that it shows in Problems and can be retried.
      },
    },
    releasing: { invoke: { src: 'release', onDone: 'cancelled' } },
    soldOut: { type: 'final' },
    cancelled: { type: 'final' },
    delivered: { type: 'final' },
  },
})

export const order = defineMachine({
  machine,
  version: '2',
  previous: [orderV1],
  input: Purchase.extend({ key: z.string() }),
  events: { PAYMENT: z.object({ cents: z.number().int().positive() }) },
  // All that a customer sees.
  selectors: {
    status: ({ value, context: { dueCents, tracking } }) => ({ state: value, dueCents, tracking }),
  },
  cancelEvent: { type: 'CANCEL' }, // so that `perdure cancel` releases the stock too
})

export const actors = [order, shipment]
