/** A program that 2.0 has run under a hold at format 12. Apart from its limits of time, it has default options. */
import { setup } from 'xstate'
import {
  type ActivityArguments,
  activity,
  defineMachine,
  defineWorkflow,
  starts,
  step,
  undo,
} from '#runtime/index.ts'
import { type Host, hostOptions } from '../hosts.ts'

const CENTURY_MS = 36_500 * 86_400_000

/** Stands for every service. A call is named by its actor's key and its purpose, as in `canceled refund`. */
export const world = { call: async (_name: string, _idempotencyKey: string): Promise<void> => {} }

const call = (key: string, purpose: string) =>
  step(purpose, ({ idempotencyKey }) => world.call(`${key} ${purpose}`, idempotencyKey))

const ship = activity(({ input, idempotencyKey }: ActivityArguments<string>) =>
  world.call(`${input} ship`, idempotencyKey),
)

export const parcel = defineMachine({
  version: '1',
  machine: setup({
    types: { context: {} as { name: string }, input: {} as string },
    actors: { ship },
  }).createMachine({
    id: 'parcel',
    context: ({ input }) => ({ name: input }),
    initial: 'shipping',
    states: {
      shipping: { invoke: { src: 'ship', input: ({ context }) => context.name, onDone: 'underway' } },
      underway: { after: { 100: 'delivered' } },
      delivered: { type: 'final' },
    },
  }),
})

export const order = defineWorkflow({
  type: 'order',
  version: '1',
  rememberIdsMs: CENTURY_MS,
  types: { events: {} as { type: 'ADD' | 'CONFIRM' } },
  context: { items: 0 },
  actors: { deliver: starts(parcel) },
  *run({ context, key, deliver, receive }) {
    while ((yield* receive(['ADD', 'CONFIRM'])).type === 'ADD') context.items++
    yield* call(key, 'charge')
    yield* undo(() => call(key, 'refund'))
    if (key === 'canceled') yield* receive('CONFIRM')
    yield* deliver({ key, input: key })
    return context.items
  },
})

export const optionsOf = (host: Host) => ({ actors: [order, parcel], ...hostOptions(host) })
