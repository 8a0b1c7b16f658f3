/** A renewal waits for its date, and is then paid. */
import { type ActivityArguments, activity, type defineMachine } from 'perdure'
import { setup } from 'xstate'
import type { Outside } from '../outside.js'

interface Renewal {
  readonly step: string
  readonly renewsAt: number
}

const YEAR_MS = 365 * 86_400_000

export function renewalOf(define: typeof defineMachine, versioned: { version: string }, outside: Outside) {
  const migration = versioned.version === '1' ? {} : { migrate: correctedRenewal }
  return define({ ...versioned, ...migration, machine: renewalMachine(outside) })
}

function renewalMachine(outside: Outside) {
  return setup({
    types: { context: {} as Renewal, input: {} as string },
    actors: {
      pay: activity((call: ActivityArguments<string>) => outside.call(call.input, call.idempotencyKey, call)),
    },
    delays: { untilRenewal: ({ context }) => context.renewsAt - Date.now() },
  }).createMachine({
    id: 'renewal',
    context: ({ input }) => ({ step: input, renewsAt: Date.now() + YEAR_MS }),
    initial: 'waiting',
    states: {
      waiting: { after: { untilRenewal: 'paying' } },
      paying: {
        invoke: { src: 'pay', input: ({ context }) => context.step, onDone: 'over', onError: 'over' },
      },
      over: { type: 'final' },
    },
  })
}

/** The `migrate` of version 2, which moves the date from next year to a moment from now. */
function correctedRenewal({ context }: { readonly context: unknown }) {
  return { context: { ...(context as Renewal), renewsAt: Date.now() + 50 }, reschedule: ['untilRenewal'] }
}
