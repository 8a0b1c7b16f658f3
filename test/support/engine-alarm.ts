/** An alarm whose timer steps throw, both for an `after` and for a delayed event. */
import { raise, setup } from 'xstate'

export const alarmMachine = setup({
  types: { events: {} as { type: 'AFTER' } | { type: 'DELAYED' } | { type: 'RING' } | { type: 'RESET' } },
  guards: {
    hasBell: () => {
      throw new Error('no bell')
    },
  },
}).createMachine({
  id: 'alarm',
  initial: 'off',
  on: { RESET: '.off' },
  states: {
    off: {
      on: { AFTER: 'set', DELAYED: { target: 'waiting', actions: raise({ type: 'RING' }, { delay: 50 }) } },
    },
    set: { after: { 50: { guard: 'hasBell', target: 'rung' } } },
    waiting: { on: { RING: { guard: 'hasBell', target: 'rung' } } },
    rung: { type: 'final' },
  },
})
