/**
 * Version 1 of the order, on which the orders that it has started still finish. Never edit its machine, and keep it
 * while its orders are stored.
 */
import { type ActivityArguments, activity, defineMachine, starts } from 'perdure'
import { assign, setup } from 'xstate'
import { z } from 'zod'
import { OutOfStock } from './services.ts'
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

const machine = setup({
  types: {
    input: {} as Purchase & { key: string },
    context: {} as Purchase & { key: string; dueCents: number; tracking?: string },
    events: {} as { type: 'PAYMENT'; cents: number } | { type: 'CANCEL' },
  },
  actors: { reserve, release, ship: starts(shipment) },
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
        onError: 'soldOut',
      },
    },
    unpaid: {
      on: {
        PAYMENT: { guard: ({ context, event }) => event.cents === context.dueCents, target: 'shipping' },
        CANCEL: 'releasing',
      },
      after: { paymentTime: 'releasing' },
    },
    shipping: {
      invoke: {
        src: 'ship',
        input: ({ context }) => ({ key: context.key, input: { address: context.address } }),
        onDone: { target: 'delivered', actions: assign({ tracking: ({ event }) => event.output.tracking }) },
      },
    },
    releasing: { invoke: { src: 'release', onDone: 'cancelled' } },
    soldOut: { type: 'final' },
    cancelled: { type: 'final' },
    delivered: { type: 'final' },
  },
})

export const orderV1 = defineMachine({
  machine,
  version: '1',
  input: Purchase.extend({ key: z.string() }),
  events: { PAYMENT: z.object({ cents: z.number().int().positive() }) },
  cancelEvent: { type: 'CANCEL' },
})
