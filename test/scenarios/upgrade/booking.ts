/** A machine whose events come early, for any build of Perdure. It pays a deposit, and once confirmed, each extra. */
import { createRequire } from 'node:module'
import type * as XState from 'xstate'
import type * as Perdure from '#runtime/index.ts'

export const BOOKING_EVENTS = [
  { type: 'CONFIRM' },
  { type: 'EXTRA', item: 'breakfast' },
  { type: 'EXTRA', item: 'parking' },
]
export const BOOKING_PAYMENTS = ['deposit', 'breakfast', 'parking']

/** @param build URL of the package's main module */
export async function defineBooking(
  build: string,
  defers: boolean,
  pay: (call: Perdure.ActivityArguments<string>) => Promise<unknown>,
) {
  const { activity, defineMachine } = (await import(build)) as typeof Perdure
  // Each build takes only machines of its own copy of XState.
  const { setup } = createRequire(build)('xstate') as typeof XState
  const bill = activity(pay, { queue: 'bills' })
  const machine = setup({ actors: { bill } }).createMachine({
    id: 'booking',
    initial: 'charging',
    states: {
      charging: { invoke: { src: 'bill', input: 'deposit', onDone: 'unconfirmed' } },
      unconfirmed: { on: { CONFIRM: 'confirmed' } },
      confirmed: { on: { EXTRA: 'billing' } },
      billing: { invoke: { src: 'bill', input: ({ event }) => event.item, onDone: 'confirmed' } },
    },
  })
  return {
    bill,
    booking: defineMachine({ machine, version: '1', ...(defers && { defer: ['CONFIRM', 'EXTRA'] }) }),
  }
}
