/**
 * Chooses the model that scores a purchase. The bundled model is pure arithmetic, so it scores within the order's
 * transition. A shop's own model is called in an activity, whose answer is recorded: a replay does not ask again, and a
 * new model needs no new version of the order.
 */
import { type ActivityArguments, activity } from 'perdure'
import type { Purchase } from '../common/purchase.ts'
import { alwaysRetry } from '../common/retries.ts'
import { type ProfileAnswers, stripMarks } from './marks.ts'
import { scoreBundled } from './models.ts'
import { applyRules } from './rules.ts'
import type { FraudVerdict } from './scoring.ts'
import type { FraudCase } from './signals.ts'

declare module 'perdure' {
  interface Services {
    /** The shop's own fraud model. Every error is retried. */
    score?(facts: FraudCase & { readonly orderId: string }, signal?: AbortSignal): Promise<FraudVerdict>
  }
}

export const underpaid: FraudVerdict = {
  decision: 'reject',
  probability: 1,
  reasons: [{ signal: 'underpaid', weight: 1 }],
  model: 'rules',
}

/** The payment is missing, or over 1 % short. No model is asked about such a purchase. */
export function isUnderpaid({ amount, listed }: Purchase): boolean {
  // `listed` is the price of the items with their freight, and is undefined if the shop listed no items. Whole cents
  // are compared, so that binary fractions cannot tip the result.
  return listed === undefined ? amount <= 0 : 100 * Math.round(amount * 100) < 99 * Math.round(listed * 100)
}

/** Returns the verdict if it needs no activity, or undefined if the shop's model has to be asked. */
export function bundledVerdict(purchase: Purchase, answers: ProfileAnswers): FraudVerdict | undefined {
  if (isUnderpaid(purchase)) return underpaid
  if (purchase.intake?.scorer !== undefined) return undefined
  return applyRules(scoreBundled({ purchase, features: stripMarks(answers) }), purchase, answers)
}

/**
 * Asks the shop's own model. Of the purchase's `intake`, it gets only `riskInputs` and `amountScale`. If a deploy
 * removes that model, the bundled one scores the orders that were waiting for it.
 */
export const score = activity(
  ({ input, actor, signal, services }: ActivityArguments<FraudCase>) => {
    const { intake: { riskInputs, amountScale } = {}, ...plain } = input.purchase
    const intake = { ...(riskInputs && { riskInputs }), ...(amountScale && { amountScale }) }
    const purchase = riskInputs || amountScale ? { ...plain, intake } : plain
    const facts = { orderId: actor.key, purchase, features: input.features }
    return alwaysRetry(async () => services.score?.(facts, signal) ?? scoreBundled(facts))
  },
  { harmless: true },
)
