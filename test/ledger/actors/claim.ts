/** A claim collects amounts and is then paid. The edited code renames its state and its field. */

import { type AnyStateMachine, assign, createMachine } from 'xstate'
import { type ActivityArguments, activity, defineMachine } from '#runtime/index.ts'
import type { Outside } from '../outside.ts'
import type { Code } from './parts.ts'

const RENAMED = { states: { review: 'adjudication' }, fields: { balance: 'cents' } }

export function claimOf(versioned: { version: string }, outside: Outside, { isEdited }: Code) {
  const [state, field] = isEdited ? ['adjudication', 'cents'] : ['review', 'balance']
  const pay = activity((call: ActivityArguments<string>) =>
    outside.call(call.input, call.idempotencyKey, call),
  )
  const add = assign(({ context }) => ({ [field]: context[field] + 1 }))
  const config = {
    id: 'claim',
    context: ({ input }: { input: string }) => ({ step: input, [field]: 0 }),
    output: ({ context }: { context: Record<string, unknown> }) => context[field],
    initial: state,
    states: {
      [state]: { on: { ADD: { actions: add }, APPROVE: 'paying' }, after: { [365 * 86_400_000]: 'closed' } },
      paying: {
        invoke: {
          src: 'pay',
          input: ({ context }: { context: { step: string } }) => context.step,
          onDone: 'closed',
          onError: 'closed',
        },
      },
      closed: { type: 'final' },
    },
  }
  const machine: AnyStateMachine = createMachine(config as never, { actors: { pay } })
  return defineMachine({ ...versioned, machine, ...(isEdited && { renamed: RENAMED }) })
}
