/** An actor that stores the text it receives in every part of a journal, and a search for those bytes in files. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { assign, emit, forwardTo, setup } from 'xstate'
import { defineActor } from '../../runtime/index.js'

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
  return defineActor({
    machine,
    version: '1',
    create: () => ({}),
    snapshotEvery: 3,
    attributes: ({ context }) => ({ text: context.text.slice(0, 40) }),
    ...options,
  })
}

export const person = noteTakerWith()

/** The files below a directory that contain the text. */
export function filesWith(directory: string, text: string): string[] {
  try {
    return readdirSync(directory, { recursive: true, withFileTypes: true })
      .filter(entry => entry.isFile())
      .map(entry => join(entry.parentPath, entry.name))
      .filter(file => readFileSync(file).includes(text))
  } catch (error) {
    // A running program has removed a file meanwhile.
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT' || readdirSync(directory).length === 0) throw error
    return filesWith(directory, text)
  }
}
