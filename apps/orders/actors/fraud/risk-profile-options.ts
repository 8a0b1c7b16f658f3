/** What all versions of the risk profile share. A profile is created by the first event that is sent to it. */
import { markAttributes } from './marks.ts'
import { type RiskProfile, riskProfileType } from './risk-profile.ts'

export const riskProfileOptions = {
  type: riskProfileType,
  create: () => undefined,
  // If a bug makes a profile fail, the orders that ask it wait for the fix. An error as the answer would cancel them.
  onBug: 'wait',
  attributes: ({ context }: { readonly context: RiskProfile }) => ({
    customer: context.customer,
    ...markAttributes(context),
  }),
} as const
