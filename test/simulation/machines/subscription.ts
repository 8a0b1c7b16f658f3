/** The actors for maintenance operations: a subscription in two versions, and the actor that a schedule starts. */
import { assign, createMachine, setup } from 'xstate'
import { activity, defineMachine } from '#runtime/index.ts'

/** `migrate` throws for a subscription with this many notes. */
export const UNMIGRATABLE_NOTES = 3

export function subscriptionDefinition(snapshotEvery: number) {
  // The failed first attempt keeps a bill in progress for a while.
  const bill = activity(
    async ({ attempt }) => {
      if (attempt === 1) throw new Error('the bank is busy')
    },
    { retry: { initialMs: 200 } },
  )
  const machineOf = (field: string, billing: string) =>
    setup({
      types: {
        context: {} as Record<string, readonly string[]>,
        events: {} as { type: 'NOTE'; text: string } | { type: 'BILL' } | { type: 'END' },
      },
      actors: { bill },
    }).createMachine({
      id: 'subscription',
      context: { [field]: [] },
      initial: 'idle',
      on: {
        NOTE: { actions: assign(({ context, event }) => ({ [field]: [...context[field]!, event.text] })) },
        END: '.ended',
      },
      states: {
        idle: { on: { BILL: billing } },
        [billing]: { invoke: { src: 'bill', onDone: 'billed', onError: 'billed' } },
        billed: { after: { 300: 'idle' } },
        ended: { type: 'final' },
      },
    })
  const first = defineMachine({
    machine: machineOf('remarks', 'charging'),
    version: '1',
    snapshotEvery,
    attributes: ({ context }) => ({ notes: context.remarks!.length }),
  })
  return defineMachine({
    machine: machineOf('notes', 'billing'),
    version: '2',
    previous: [first],
    snapshotEvery,
    reopen: 'ended',
    attributes: ({ context }) => ({ notes: context.notes!.length }),
    migrate: ({ value, context }) => {
      if (context.remarks!.length === UNMIGRATABLE_NOTES) throw new Error('cannot be migrated')
      return {
        value: String(value).replace('charging', 'billing') as 'idle',
        context: { notes: context.remarks! },
      }
    },
  })
}

/** Ends at once and may be reopened, so a tick that is started twice has a second entry. */
export function tickDefinition() {
  return defineMachine({
    machine: createMachine({ id: 'tick', initial: 'over', states: { over: { type: 'final' } } }),
    version: '1',
    reopen: 'ended',
  })
}
