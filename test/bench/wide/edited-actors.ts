/** A machine of the wide bench, as a function of its edits. `perdure verify` loads this module too. */
import { defineMachine } from 'perdure'
import { createMachine } from 'xstate'
import { z } from 'zod'

export interface Edits {
  readonly isRenamed?: true
  readonly hasFee?: true
  readonly hasTimer?: true
  /** The event `PAY` needs a field that the stored events lack. */
  readonly needsCurrency?: true
}

const INPUT = z.object({ cents: z.number() })

export function claimWith({ isRenamed, hasFee, hasTimer, needsCurrency }: Edits) {
  const [state, field] = isRenamed ? ['adjudication', 'cents'] : ['review', 'balance']
  return defineMachine({
    version: '1',
    ...(isRenamed && { renamed: { states: { review: state }, fields: { balance: field } } }),
    events: { NOTE: z.object({}), PAY: needsCurrency ? INPUT.extend({ currency: z.string() }) : INPUT },
    machine: createMachine({
      id: 'claim',
      context: ({ input }) => ({ [field]: INPUT.parse(input).cents, ...(hasFee && { fee: 50 }) }),
      initial: state,
      states: {
        [state]: { on: { NOTE: {}, PAY: 'paid' }, ...(hasTimer && { after: { 604800000: 'paid' } }) },
        paid: { type: 'final' },
      },
    }),
  })
}
