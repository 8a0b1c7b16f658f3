/** A renewal waits for its date, and is then paid. */

import { setup } from 'xstate'
import { type ActivityArguments, activity, defineMachine, defineWorkflow, sleep } from '#runtime/index.ts'
import type { Outside } from '../outside.ts'

interface Renewal {
  readonly step: string
  readonly renewsAt: number
}

const YEAR_MS = 365 * 86_400_000

export function renewalOf(versioned: { version: string }, outside: Outside) {
  const migration = versioned.version === '1' ? {} : { migrate: correctedRenewal }
  return defineMachine({
    ...versioned,
    ...migration,
    reserveKeyMs: YEAR_MS,
    machine: renewalMachine(outside),
  })
}

/** The same as a workflow. Its version 2 corrects the date as the guide on upgrades does: by `migrate` and a dated `sleep`. */
export function leaseOf(versioned: { version: string }, outside: Outside) {
  const isCorrected = versioned.version !== '1'
  return defineWorkflow({
    ...versioned,
    ...(isCorrected && { migrate: (old: { input: unknown }) => old.input as string }),
    type: 'lease',
    actors: { pay: payment(outside) },
    *run({ pay }, step: string) {
      yield* sleep(new Date(isCorrected ? 0 : Date.now() + YEAR_MS))
      yield* pay(step)
    },
  })
}

function payment(outside: Outside) {
  return activity((call: ActivityArguments<string>) => outside.call(call.input, call.idempotencyKey, call))
}

function renewalMachine(outside: Outside) {
  return setup({
    types: { context: {} as Renewal, input: {} as string },
    actors: { pay: payment(outside) },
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
