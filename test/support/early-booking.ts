/** A booking that charges a deposit before it can be confirmed, and then pays refunds. Its gateway is down at first. */
import { assign, setup } from 'xstate'
import { activity, defineMachine } from '#runtime/index.ts'

export function bookingWith(options: object = {}) {
  const world = { error: new Error('down') as Error | undefined, hasBug: false }
  const pay = activity(async () => world.error && Promise.reject(world.error), {
    retry: { initialMs: 200, maxMs: 1_000 },
  })
  const machine = setup({
    types: { context: {} as { refunds: number[] } },
    actors: { pay },
    guards: { isSmall: ({ event }) => (world.hasBug ? event.a.b : event.cents < 1_000) },
  }).createMachine({
    id: 'booking',
    context: { refunds: [] },
    initial: 'charging',
    states: {
      charging: { invoke: { src: 'pay', onDone: 'unconfirmed' }, on: { WAIT: 'resting' } },
      resting: {
        tags: 'defer',
        on: {
          GO: 'unconfirmed',
          CANCEL: { guard: ({ event }) => event.isUrgent === true, target: 'canceled' },
        },
      },
      unconfirmed: { on: { CONFIRM: 'confirmed', CANCEL: 'canceled' }, after: { 86400000: 'expired' } },
      confirmed: { on: { REFUND: { guard: 'isSmall', target: 'refunding' }, CANCEL: 'canceled' } },
      refunding: {
        entry: assign({ refunds: ({ context, event }) => [...context.refunds, event.cents] }),
        invoke: { src: 'pay', onDone: 'confirmed' },
      },
      canceled: { type: 'final' },
      expired: { type: 'final' },
    },
  })
  const defer = ['CONFIRM', 'REFUND', 'CANCEL']
  return { world, booking: defineMachine({ machine, version: '1', defer, ...options }) }
}
