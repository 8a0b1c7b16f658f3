/** A parent that spawns and stops children on command. */
import { assign, enqueueActions, setup, spawnChild, stopChild } from 'xstate'
import { defineMachine } from '#runtime/index.ts'

const child = setup({}).createMachine({
  id: 'child',
  initial: 'works',
  states: { works: { on: { END: 'over' } }, over: { type: 'final' } },
})

const machine = setup({
  types: {
    context: {} as { readonly ended: number },
    events: {} as
      | { type: 'START_ALL' | 'STOP_ALL' | 'END_ALL'; count: number }
      | { type: 'START' | 'STOP' | 'END'; index: number }
      | { type: `xstate.done.actor.${string}` },
  },
  actors: { child },
}).createMachine({
  id: 'parent',
  context: { ended: 0 },
  on: {
    START_ALL: {
      actions: enqueueActions(({ enqueue, event }) => {
        for (let index = 0; index < event.count; index++) enqueue.spawnChild('child', { id: `c${index}` })
      }),
    },
    END_ALL: {
      actions: enqueueActions(({ enqueue, event }) => {
        for (let index = 0; index < event.count; index++) enqueue.sendTo(`c${index}`, { type: 'END' })
      }),
    },
    STOP_ALL: {
      actions: enqueueActions(({ enqueue, event }) => {
        for (let index = 0; index < event.count; index++) enqueue.stopChild(`c${index}`)
      }),
    },
    START: { actions: spawnChild('child', { id: ({ event }) => `c${event.index}` }) },
    END: {
      actions: enqueueActions(({ enqueue, event }) => {
        enqueue.sendTo(`c${event.index}`, { type: 'END' })
      }),
    },
    STOP: { actions: stopChild(({ event }) => `c${event.index}`) },
    'xstate.done.actor.*': { actions: assign({ ended: ({ context }) => context.ended + 1 }) },
  },
})

export const parent = defineMachine({ machine, version: '1', create: () => undefined })

/** Limits that allow the given number of children. */
export function limitsFor(children: number) {
  const bytes = 64 * 1024 * 1024 + children * 1024
  return {
    actorChildrenMax: children,
    stepEffectsMax: children,
    stateBytesMax: bytes,
    recordBytesMax: bytes,
    stepSendsBytesMax: bytes,
    pendingBytesMax: bytes,
    pendingCommandsMax: 2 * children + 50_000,
  }
}
