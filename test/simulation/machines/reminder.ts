/** A machine with every kind of timer: delayed events to itself, cancelled ones, `after`, and delayed messages to another actor. */
import { assign, enqueueActions, sendTo, setup } from 'xstate'
import { defineMachine, ref } from '#runtime/index.ts'
import type { CounterEvent } from './counter.ts'

export const BLINK_MS = 700

export interface ReminderContext {
  key: string
  /** Its events in order, each with the time that the step saw. */
  log: Happening[]
}

export interface Happening {
  what: 'set' | 'stop' | 'ring' | 'arm' | 'blink'
  n: number
  at: number
  /** The timer's delay. */
  ms: number
}

export type ReminderEvent =
  | { type: 'SET'; n: number; ms: number }
  | { type: 'STOP'; n: number }
  | { type: 'RING'; n: number }
  | { type: 'ARM' }

export function reminderDefinition(snapshotEvery: number) {
  const machine = setup({
    types: {
      input: {} as { key: string },
      context: {} as ReminderContext,
      events: {} as ReminderEvent,
    },
    actions: {
      note: assign({
        log: ({ context }, { what, n = 0, ms = 0 }: { what: Happening['what']; n?: number; ms?: number }) => [
          ...context.log,
          { what, n, at: Date.now(), ms },
        ],
      }),
    },
    delays: { blink: BLINK_MS },
  }).createMachine({
    id: 'reminder',
    context: ({ input }) => ({ key: input.key, log: [] }),
    initial: 'idle',
    states: {
      idle: {},
      armed: {
        entry: { type: 'note', params: { what: 'arm' } },
        after: { blink: { target: 'idle', actions: { type: 'note', params: { what: 'blink' } } } },
      },
    },
    on: {
      ARM: { target: '.armed', reenter: true },
      SET: {
        actions: [
          { type: 'note', params: ({ event: { n, ms } }) => ({ what: 'set', n, ms }) },
          enqueueActions(({ enqueue, event }) => {
            enqueue.raise({ type: 'RING', n: event.n }, { id: `ring-${event.n}`, delay: event.ms })
          }),
          sendTo(
            ({ context }) => ref<CounterEvent>('counter', `poked-${context.key}`),
            ({ event }) => ({ type: 'ADD' as const, id: `poke-${event.n}`, amount: 1 }),
            { delay: ({ event }) => event.ms * 2 },
          ),
        ],
      },
      STOP: {
        actions: [
          { type: 'note', params: ({ event }) => ({ what: 'stop', n: event.n }) },
          enqueueActions(({ enqueue, event }) => {
            enqueue.cancel(`ring-${event.n}`)
          }),
        ],
      },
      RING: { actions: { type: 'note', params: ({ event }) => ({ what: 'ring', n: event.n }) } },
    },
  })
  return defineMachine({ machine, version: '1', create: key => ({ key }), snapshotEvery })
}
