/** A tab is busy until it is opened, and again while it books each note. */

import { assign, raise, setup } from 'xstate'
import { activity } from '#runtime/index.ts'

export const tabMachine = setup({
  types: { context: {} as { booked: string[] } },
  actors: { book: activity(async () => {}) },
}).createMachine({
  id: 'tab',
  context: { booked: [] },
  initial: 'opening',
  states: {
    opening: { tags: 'defer', on: { OPEN: { actions: raise({ type: 'OPENED' }) }, OPENED: 'open' } },
    open: { on: { NOTE: 'booking', CLOSE: 'closed', WAIVE: 'closed' } },
    booking: {
      entry: assign({ booked: ({ context, event }) => [...context.booked, event.name] }),
      invoke: { src: 'book', onDone: 'open' },
    },
    closed: { type: 'final' },
  },
})
