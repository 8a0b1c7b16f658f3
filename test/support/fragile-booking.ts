import { assign, createMachine } from 'xstate'
import { defineMachine } from '#runtime/index.ts'

/**
 * A booking that a bug suspends soon after `PAY`. Once the bug is fixed, it goes on to `paid`, which ignores `CANCEL`.
 */
export function fragileBooking(options: { unhandled?: 'refuse' | 'ignore' } = {}) {
  let isFixed = false
  const book = assign(() => {
    if (!isFixed) throw new TypeError('a bug')
    return {}
  })
  const machine = createMachine({
    id: 'booking',
    initial: 'open',
    states: {
      open: { on: { PAY: 'paying', CANCEL: 'closed', KEEP: 'paid' } },
      paying: { after: { 1: { target: 'paid', actions: book as never } } },
      paid: { on: { LEAVE: 'closed' } },
      closed: { type: 'final' },
    },
  })
  const cancelEvent = { type: 'CANCEL' }
  const booking = defineMachine({ machine, version: '1', create: () => undefined, cancelEvent, ...options })
  const fix = () => {
    isFixed = true
  }
  return { booking, fix }
}
