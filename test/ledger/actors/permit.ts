/** A permit has a bug in one transition. The edited code adds a timer, and two attributes, one of them Temporal. */

import { type AnyStateMachine, assign, createMachine } from 'xstate'
import { defineMachine } from '#runtime/index.ts'
import type { Code } from './parts.ts'

export const EXPIRY = Temporal.PlainDate.from('2030-01-01')

export function permitOf(versioned: { version: string }, { isEdited }: Code) {
  const renew = assign(() => {
    throw new Error('a permit cannot be renewed')
  })
  const config = {
    id: 'permit',
    context: ({ input }: { input: string }) => ({ holder: input }),
    initial: 'applied',
    states: {
      applied: { on: { GRANT: 'granted', RENEW: { actions: renew }, WITHDRAW: 'closed' } },
      granted: isEdited ? { after: { [365 * 86_400_000]: 'closed' } } : {},
      closed: { type: 'final' },
    },
  }
  const machine: AnyStateMachine = createMachine(config as never)
  return defineMachine({
    ...versioned,
    machine,
    unhandled: 'record',
    attributes: isEdited ? ({ context }) => ({ holder: context.holder, expiry: EXPIRY }) : undefined,
  })
}
