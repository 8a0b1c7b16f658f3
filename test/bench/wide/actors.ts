/** The actors of the wide bench. They have default options, except for what a row measures. */
import assert from 'node:assert/strict'
import { type AnyEventObject, assign, createMachine, emit, sendTo, spawnChild } from 'xstate'
import { z } from 'zod'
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

const EXTRA = z.object({ cents: z.number(), note: z.string() })

export const extraOf = (n: number) => ({ type: 'EXTRA' as const, cents: n, note: `extra ${n}` })

/** While it is busy, it defers each extra. Once it is closed, an extra is unexpected. */
export const desk = defineMachine({
  version: '1',
  create: () => undefined,
  events: { EXTRA, PAUSE: z.object({}), RESUME: z.object({}), CLOSE: z.object({}), MAIL: z.object({}) },
  defer: ['EXTRA'],
  machine: createMachine({
    id: 'desk',
    context: { count: 0 },
    initial: 'ready',
    states: {
      ready: {
        on: {
          EXTRA: { actions: increment as never },
          MAIL: { actions: () => assert.fail('the mail server is down') },
          PAUSE: 'busy',
          CLOSE: 'closed',
        },
      },
      busy: { tags: 'defer', on: { RESUME: 'ready' } },
      closed: { on: { RESUME: 'ready' } },
    },
  }),
})

/** Its extras wait in its mailbox until it is resumed. */
export const tab = defineWorkflow({
  type: 'tab',
  version: '1',
  events: { EXTRA, RESUME: z.object({}) },
  *run({ receive }) {
    yield* receive('RESUME')
    for (;;) yield* receive('EXTRA')
  },
})

const loseAnswer = ({ idempotencyKey }: { idempotencyKey: string }): Promise<void> =>
  Promise.reject(Object.assign(new Error(`no answer for ${idempotencyKey}`), { status: 503 }))

/** Its call gets no answer. The call is then in doubt, or it waits for its next attempt. */
export const payout = defineWorkflow({
  type: 'payout',
  version: '1',
  actors: {
    giveUp: activity(loseAnswer, { retry: { attempts: 1 } }),
    keepTrying: activity(loseAnswer, { retry: { initialMs: '1h', maxMs: '1h' } }),
  },
  *run({ giveUp, keepTrying }, isRetried: boolean) {
    try {
      yield* (isRetried ? keepTrying : giveUp)(undefined)
    } catch {}
  },
})

/** It stores the value of its input or of `SET`, and carries that value through each `ADD`. */
export const shelf = defineMachine({
  version: '1',
  machine: createMachine({
    id: 'shelf',
    context: ({ input }: { input: { value: unknown } }) => ({ count: 0, value: input.value }),
    on: {
      ADD: { actions: increment as never },
      SET: { actions: assign({ value: ({ event }) => event.value }) },
    },
  }),
})

export const actors = [ticket, meter, gate, payment, sequence, spread, booking, desk, tab, payout, shelf]
