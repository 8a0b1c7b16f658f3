/**
 * A program written against 1.2: equal payments with and without `doubleClickMs: 0`, a `pauseAfterMs` that depends on
 * the input, and calls whose input is too large.
 */

import { setup } from 'xstate'
import { type ActivityArguments, activity, defineMachine, defineWorkflow, sends } from '#runtime/index.ts'
import { type Host, hostOptions } from '../hosts.ts'

export const TOO_LARGE = 'x'.repeat(600_000)
export const EXTRA = { type: 'EXTRA' } as const
export const world = { report: 'report', call: async (_name: string, _key: string) => {} }

const call = activity(
  ({ input, actor, idempotencyKey }: ActivityArguments<string>) =>
    world.call(`${actor.key} ${input}`, idempotencyKey),
  { retry: { pauseAfterMs: input => (input === 'transfer' ? 1 : Infinity) } },
)

const createBill = (id: string) =>
  setup({ actors: { call } }).createMachine({
    id,
    initial: 'opening',
    states: {
      opening: { invoke: { src: 'call', input: 'deposit', onDone: 'open' } },
      open: { on: { EXTRA: 'charging' } },
      charging: { invoke: { src: 'call', input: 'extra', onDone: 'open' } },
    },
  })

export const room = defineMachine({
  machine: createBill('room'),
  version: '1',
  defer: ['EXTRA'],
  doubleClickMs: 0,
  rememberIdsMs: '18000d',
})
export const table = defineMachine({ machine: createBill('table'), version: '1', defer: ['EXTRA'] })

export const waiter = defineWorkflow({
  type: 'waiter',
  version: '1',
  types: { emitted: {} as { type: 'served'; course: number } },
  actors: { tell: sends(table) },
  *run({ tell, emit }) {
    for (const course of [1, 2, 3]) {
      yield* tell({ key: 'table', event: EXTRA })
      emit({ type: 'served', course })
    }
  },
})

export const payout = defineWorkflow({
  type: 'payout',
  version: '1',
  actors: { call },
  *run({ call }, method: string) {
    yield* call(method)
  },
})

/** Its first large call has an `onError`. Its second has none, and so suspends it. */
export const audit = defineMachine({
  version: '1',
  machine: setup({ actors: { call } }).createMachine({
    id: 'audit',
    initial: 'charging',
    states: {
      charging: { invoke: { src: 'call', input: 'fee', onDone: 'scanning', onError: 'declined' } },
      scanning: { invoke: { src: 'call', input: () => TOO_LARGE, onError: 'sampling' } },
      sampling: { invoke: { src: 'call', input: 'sample', onDone: 'reporting', onError: 'declined' } },
      reporting: { invoke: { src: 'call', input: () => world.report, onDone: 'reported' } },
      reported: { type: 'final' },
      declined: { type: 'final' },
    },
  }),
})

export const optionsOf = (host: Host) => ({
  actors: [room, table, waiter, payout, audit],
  ...hostOptions(host),
})
