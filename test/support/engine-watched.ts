/**
 * An actor for tests of observability, with an activity, a message to an actor of another type, a timer and a child. On
 * demand it throws in a step or sends to an unknown actor type.
 */
import { assign, sendTo, setup } from 'xstate'
import { activity, defineMachine, ref } from '#runtime/index.ts'

const parcel = setup({ types: { events: {} as { type: 'SHIP' } } }).createMachine({
  id: 'parcel',
  initial: 'packed',
  states: { packed: { on: { SHIP: 'shipped' } }, shipped: { type: 'final' } },
})

const ledgerMachine = setup({
  types: { context: {} as { booked: number }, events: {} as { type: 'BOOK' } },
}).createMachine({
  id: 'ledger',
  context: { booked: 0 },
  on: { BOOK: { actions: assign({ booked: ({ context }) => context.booked + 1 }) } },
})
export const ledger = defineMachine({ machine: ledgerMachine, version: '1', create: () => undefined })

/**
 * Goes through `charging`, `booked` (sends to the ledger), 10 ms later `packed` until SHIP, and `delivered`. BOOM
 * throws; GHOST sends to a type that has no definition.
 */
export function watchedOrder(charge: (attempt: number) => Promise<unknown>) {
  const machine = setup({
    types: { events: {} as { type: 'BOOM' | 'GHOST' | 'SHIP' | 'PING' } },
    actors: {
      charge: activity(({ attempt }) => charge(attempt), { retry: { initialMs: 1, attempts: 20 } }),
      parcel,
    },
    guards: {
      boom: () => {
        throw new Error('a step that throws')
      },
    },
  }).createMachine({
    id: 'order',
    initial: 'charging',
    on: {
      BOOM: { guard: 'boom' },
      GHOST: { actions: sendTo(() => ref<{ type: 'BOO' }>('ghost', 'somebody'), { type: 'BOO' }) },
    },
    states: {
      charging: { invoke: { src: 'charge', onDone: 'booked' } },
      booked: {
        entry: sendTo(() => ref<{ type: 'BOOK' }>('ledger', 'all'), { type: 'BOOK' }),
        after: { 10: 'packed' },
      },
      packed: {
        invoke: { src: 'parcel', id: 'parcel', onDone: 'delivered' },
        on: { SHIP: { actions: sendTo('parcel', { type: 'SHIP' }) } },
      },
      delivered: { type: 'final' },
    },
  })
  return defineMachine({ machine, version: '1' })
}

/** A charge that fails the first time. */
export async function failFirst(attempt: number): Promise<string> {
  if (attempt === 1) throw new Error('the bank is closed')
  return 'paid'
}
