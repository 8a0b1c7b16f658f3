/**
 * The fraud agent: it combines a purchase with the customer's features, and returns a verdict.
 *
 * The bundled model is pure arithmetic, so its verdict is committed together with the purchase. A shop's own model is called in an
 * activity, whose answer is recorded: a replay does not ask again, and a new model needs no new version of the order.
 */
import { type ActivityArguments, activity } from 'perdure'
import { createAgent, type Thought } from './agent.js'
import { model2 } from './fraud-models.js'
import { type FraudVerdict, scoreFraud } from './fraud-scoring.js'
import type { FraudCase } from './fraud-signals.js'
import { neverFinal } from './order-activities.js'
import type { Purchase } from './order-facts.js'

declare module 'perdure' {
  interface Services {
    /** The shop's own fraud model. Every error is retried. */
    score?(facts: FraudCase & { readonly orderId: string }, signal?: AbortSignal): Promise<FraudVerdict>
  }
}

const underpaid: FraudVerdict = {
  decision: 'reject',
  probability: 1,
  reasons: [{ signal: 'underpaid', weight: 1 }],
  model: 'rules',
}

/** The payment is missing, or over 1 % short. No model is asked about such a purchase. */
function isUnderpaid({ amount, listed }: Purchase): boolean {
  return listed === undefined ? amount <= 0 : 100 * Math.round(amount * 100) < 99 * Math.round(listed * 100)
}

/** If a deploy removes the shop's model, the bundled one scores the orders that were waiting for it. */
const score = activity(
  async ({
    input,
    actor,
    signal,
    services,
  }: ActivityArguments<FraudCase>): Promise<Thought<FraudVerdict, never>> => {
    const { intake: _, ...purchase } = input.purchase
    const facts = { orderId: actor.key, purchase, features: input.features }
    return {
      answer: await neverFinal(async () => services.score?.(facts, signal) ?? scoreFraud(model2, facts)),
    }
  },
)

export const fraudAgent = createAgent<FraudCase, FraudCase, FraudVerdict>({
  id: 'fraud',
  perceive: facts => facts,
  shortcut: {
    covers: ({ purchase }) => purchase.intake?.scorer === undefined || isUnderpaid(purchase),
    reason: facts => ({ answer: isUnderpaid(facts.purchase) ? underpaid : scoreFraud(model2, facts) }),
  },
  reason: score,
  turnsMax: 1,
})
