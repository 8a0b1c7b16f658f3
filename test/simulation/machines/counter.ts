/** A counter that records and publishes each addition in order. Its first message creates it. */

import { assign, emit, setup } from 'xstate'
import { defineMachine } from '#runtime/index.ts'
import type { Outside } from '../outside.ts'

export interface CounterContext {
  key: string
  total: number
  /** The ids of the ADD events, in order. */
  ids: string[]
  /** The time that the step saw. A replay must see the same time. */
  seen: string
}

export type CounterEvent =
  { type: 'ADD'; id: string; amount: number } | { type: 'BOOM' } | { type: 'KILL' } | { type: 'NOTHING' }

export function counterDefinition(outside: Outside, snapshotEvery: number) {
  const machine = setup({
    types: {
      input: {} as { key: string },
      context: {} as CounterContext,
      events: {} as CounterEvent,
      emitted: {} as { type: 'COUNTED'; id: string; total: number },
    },
    actions: {
      act: (_, params: { about: string }) => outside.act(params.about),
    },
  }).createMachine({
    id: 'counter',
    context: ({ input }) => ({ key: input.key, total: 0, ids: [], seen: '' }),
    on: {
      ADD: {
        actions: [
          assign(({ context, event }) => ({
            total: context.total + event.amount,
            ids: [...context.ids, event.id],
            seen: String(Date.now()),
          })),
          emit(({ context, event }) => ({ type: 'COUNTED', id: event.id, total: context.total })),
          { type: 'act', params: ({ context, event }) => ({ about: `${context.key} ${event.id}` }) },
        ],
      },
      KILL: {
        actions: assign({
          seen: () => {
            outside.kill()
            return 'killed'
          },
        }),
      },
      BOOM: {
        actions: assign(() => {
          throw new Error('boom')
        }),
      },
    },
  })
  return defineMachine({
    machine,
    version: '1',
    create: key => ({ key }),
    selectors: { total: snapshot => snapshot.context.total },
    snapshotEvery,
  })
}
