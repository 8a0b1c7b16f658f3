/** Actors that retry, fail and make dead letters while `shop.isDown`, for the tests of problems. */
import { assign, setup } from 'xstate'
import { activity, defineMachine, defineWorkflow } from '#runtime/index.ts'

export const shop = { isDown: true, shipped: [] as string[] }

const HOURLY = { retry: { initialMs: 3_600_000, maxMs: 3_600_000 } }

async function chargeCard({ input }: { input: string }): Promise<string> {
  if (!shop.isDown) return 'receipt'
  if (input.startsWith('stolen')) throw new RangeError(`card of '${input}' is blocked`)
  throw new Error(`gateway 10.0.0.${input.length} refused ${input}`)
}

const payment = setup({
  types: { input: '', context: {} as { key: string } },
  actors: { charge: activity(chargeCard, HOURLY) },
}).createMachine({
  id: 'payment',
  context: ({ input }) => ({ key: input }),
  initial: 'charging',
  states: {
    charging: { invoke: { src: 'charge', input: ({ context }) => context.key, onDone: 'paid' } },
    paid: { type: 'final' },
  },
})

interface Order {
  key: string
  customer: string
  notes: string[]
}

/** `PAY` invokes a child that charges. */
export const order = defineMachine({
  version: '1',
  machine: setup({
    types: {
      input: {} as Omit<Order, 'notes'>,
      context: {} as Order,
      events: {} as { type: 'PAY' } | { type: 'NOTE'; text: string },
    },
    actors: { payment },
  }).createMachine({
    id: 'order',
    context: ({ input }) => ({ ...input, notes: [] }),
    initial: 'open',
    on: {
      NOTE: {
        actions: assign(({ context, event }) => {
          if (shop.isDown)
            throw new TypeError(`no space for note ${event.text.length} of ${context.customer}`)
          return { notes: [...context.notes, event.text] }
        }),
      },
    },
    states: {
      open: {
        initial: 'draft',
        states: {
          draft: { on: { PAY: 'paying' } },
          paying: {
            invoke: { id: 'pay', src: 'payment', input: ({ context }) => context.key, onDone: '#order.paid' },
          },
        },
      },
      paid: { type: 'final' },
    },
  }),
  attributes: ({ context }) => ({ customer: context.customer, size: context.key.length }),
})

/** Fails if its only attempt to charge does. With a key that begins with `late` it fails after it has shipped. */
export const delivery = defineWorkflow({
  type: 'delivery',
  version: '1',
  actors: {
    charge: activity(chargeCard, { retry: { attempts: 1 } }),
    ship: activity(async ({ input }: { input: string }) => void shop.shipped.push(input)),
  },
  *run(steps) {
    yield* steps.ship(steps.key)
    if (steps.key.startsWith('late'))
      throw Object.assign(new Error('the label is unreadable'), { name: 'LabelError' })
    return yield* steps.charge(steps.key)
  },
})

/** Its activity waits for a limit, so a retry is queued. */
export const refund = defineWorkflow({
  type: 'refund',
  version: '1',
  actors: { charge: activity(chargeCard, { ...HOURLY, queue: 'cards' }) },
  *run(steps) {
    return yield* steps.charge(steps.key)
  },
})

export const shopActors = [order, delivery, refund]
