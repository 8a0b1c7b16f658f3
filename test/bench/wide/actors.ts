/** The actors of the wide bench. They have default options, except for what a row measures. */
import { type AnyEventObject, assign, createMachine, emit, sendTo, spawnChild } from 'xstate'
import { activity, defineMachine, defineWorkflow, each, saga, step, undo } from '#runtime/index.ts'

export const range = (length: number) => Array.from({ length }, (_, n) => n)

export interface TicketInput {
  readonly customer: string
  readonly priority: number
  readonly total: number
  readonly region: string
  readonly agents: readonly string[]
}

export function ticketOf(n: number): TicketInput {
  const [region, agents] = [n % 2 ? 'north' : 'south', [`a-${n % 5}`, `a-${n % 7}`]]
  return { customer: `c-${Math.floor(n / 3)}`, priority: n % 3, total: n, region, agents }
}

export const ticket = defineMachine({
  version: '1',
  machine: createMachine({
    id: 'ticket',
    context: ({ input }: { input: TicketInput }) => input,
    initial: 'open',
    states: {
      open: { on: { ESCALATE: 'escalated', CLOSE: 'closed' } },
      escalated: { on: { CLOSE: 'closed' } },
      closed: { type: 'final' },
    },
  }),
  attributes: ({ context }) => ({ ...context }),
  selectors: { total: ({ context }) => context.total },
})

const increment = assign({ count: ({ context }: { context: { count: number } }) => context.count + 1 })
const tally = createMachine({
  id: 'tally',
  context: { count: 0 },
  on: { ADD: { actions: increment as never } },
})

const childIdOf = ({ event }: { event: AnyEventObject }): string => event.id

export const meter = defineMachine({
  version: '1',
  create: () => undefined,
  machine: createMachine(
    {
      id: 'meter',
      context: { count: 0 },
      on: {
        ADD: { actions: [increment as never, emit({ type: 'added' })] },
        SPAWN: { actions: spawnChild('tally', { id: childIdOf }) },
        FORWARD: { actions: sendTo(childIdOf, { type: 'ADD' }) },
      },
    },
    { actors: { tally } },
  ),
})

/** Once it is shut, an event that nobody waits for becomes a dead letter. A reset opens it again. */
export const gate = defineMachine({
  version: '1',
  machine: createMachine({
    id: 'gate',
    initial: 'open',
    states: {
      open: { on: { PASS: { actions: emit({ type: 'passed' }) }, SHUT: 'shut' } },
      shut: { type: 'final' },
    },
  }),
})

const untilAborted = activity(
  ({ signal }) => new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason))),
)

/** Its charge never ends, so a termination leaves a call in doubt. */
export const payment = defineWorkflow({
  type: 'payment',
  version: '1',
  actors: { charge: untilAborted },
  *run({ charge }) {
    yield* charge(undefined)
  },
})

const square = activity(async ({ input }: { input: number }) => input ** 2)

export const sequence = defineWorkflow({
  type: 'sequence',
  version: '1',
  types: { events: {} as { type: 'PING' } },
  actors: { square },
  *run({ square, receive }, count: number) {
    for (const n of range(count)) yield* square(n)
    for (;;) yield* receive('PING')
  },
})

export const spread = defineWorkflow({
  type: 'spread',
  version: '1',
  actors: { square, squares: each(square) },
  *run({ all, square, squares }, { count, by }: { count: number; by: 'all' | 'each' }) {
    if (by === 'each') yield* squares(range(count))
    else yield* all(range(count).map(n => square(n)))
  },
})

/** Books seats, and waits. A cancellation releases them all. */
export const booking = defineWorkflow({
  type: 'booking',
  version: '1',
  types: { events: {} as { type: 'CONFIRM' } },
  *run({ receive }, seats: number) {
    yield* saga(function* () {
      for (const seat of range(seats)) {
        yield* undo(() => step('release', () => seat, { input: seat }))
        yield* step('book', () => seat, { input: seat })
      }
      yield* receive('CONFIRM')
    })
  },
})

export const actors = [ticket, meter, gate, payment, sequence, spread, booking]
