/** An actor that stores the text it receives in every part of a journal. */
import { assign, emit, forwardTo, setup } from 'xstate'
import { defineMachine } from '#runtime/index.ts'

type Note = { type: 'NOTE'; text: string }

const diary = setup({ types: { context: {} as { text: string }, events: {} as Note } }).createMachine({
  context: { text: '' },
  on: { NOTE: { actions: assign({ text: ({ event }) => event.text }) } },
})

const machine = setup({
  types: {
    context: {} as { text: string; notes: number },
    events: {} as Note | { type: 'FAIL'; text: string } | { type: 'LEAVE' },
    emitted: {} as { type: 'noted'; text: string },
  },
  actors: { diary },
}).createMachine({
  id: 'person',
  context: { text: '', notes: 0 },
  initial: 'here',
  states: {
    here: {
      invoke: { id: 'diary', src: 'diary' },
      on: {
        NOTE: {
          actions: [
            assign(({ context, event }) => ({ text: event.text, notes: context.notes + 1 })),
            emit(({ event }) => ({ type: 'noted' as const, text: event.text })),
            forwardTo('diary'),
          ],
        },
        FAIL: {
          actions: assign(({ event }) => {
            throw new Error(event.text)
          }),
        },
        LEAVE: 'gone',
      },
    },
    gone: { type: 'final' },
  },
})

export function noteTakerWith(options: { retainMs?: number; keep?: { entries?: number; ms?: number } } = {}) {
  return defineMachine({
    machine,
    version: '1',
    create: () => ({}),
    snapshotEvery: 3,
    attributes: ({ context }) => ({ text: context.text.slice(0, 40) }),
    ...options,
  })
}

export const person = noteTakerWith()
