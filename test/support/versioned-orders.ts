/** Two versions of an order, for tests of upgrade, reset and fork. Version 2 renames both states and adds a reminder. */
import { assign, setup } from 'xstate'
import { activity, defineMachine } from '#runtime/index.ts'
import type { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'

export const HOUR = 3_600_000

const charge = activity(async ({ input }: { input: number }) => `paid ${input}`, { retry: { attempts: 3 } })
const events = {} as { type: 'APPROVE' } | { type: 'CANCEL' } | { type: 'ADD' }

export const orderV1 = defineMachine({
  version: '1',
  machine: setup({
    types: { input: {} as { euros: number }, context: {} as { euros: number }, events },
    actors: { charge },
  }).createMachine({
    id: 'order',
    context: ({ input }) => input,
    initial: 'open',
    on: { ADD: { actions: assign({ euros: ({ context }) => context.euros + 1 }) }, CANCEL: '.cancelled' },
    states: {
      open: { on: { APPROVE: 'charging' }, after: { [24 * HOUR]: 'cancelled' } },
      charging: { invoke: { src: 'charge', input: ({ context }) => context.euros * 100, onDone: 'paid' } },
      paid: {},
      cancelled: { type: 'final' },
    },
  }),
})

export const machineV2 = setup({
  types: { input: {} as { cents: number }, context: {} as { cents: number; isReminded?: true }, events },
  actors: { charge },
}).createMachine({
  id: 'order',
  context: ({ input }) => input,
  initial: 'approval',
  on: { ADD: { actions: assign({ cents: ({ context }) => context.cents + 100 }) }, CANCEL: '.cancelled' },
  states: {
    approval: {
      on: { APPROVE: 'paying' },
      after: { [HOUR]: { actions: assign({ isReminded: true }) }, [24 * HOUR]: 'cancelled' },
    },
    paying: { invoke: { src: 'charge', input: ({ context }) => context.cents, onDone: 'paid' } },
    paid: {},
    cancelled: { type: 'final' },
  },
})

const renamed = { open: 'approval', charging: 'paying', paid: 'paid', cancelled: 'cancelled' } as const

export const orderV2 = defineMachine({
  version: '2',
  machine: machineV2,
  previous: [orderV1],
  reopen: 'ended',
  attributes: ({ context }) => ({ cents: context.cents }),
  migrate: ({ value, context, input }) => {
    if (input.euros < 0) throw new Error('a refund')
    return { value: renamed[value], context: { cents: context.euros * 100 } }
  },
})

/** Starts an actor on version 1, as a runtime did before version 2 was deployed. */
export async function startOld(rt: VirtualTimeRuntime, target: string, input?: unknown): Promise<void> {
  await rt.engine.service.submit({ kind: 'start', commandId: 'start', target, input, version: '1' })
}
