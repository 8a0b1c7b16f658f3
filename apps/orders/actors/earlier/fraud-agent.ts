/**
 * The fraud agent: it combines a purchase with the customer's features, and returns a verdict.
 *
 * The bundled model is pure arithmetic, so its verdict is committed together with the purchase. A shop's own model is
 * called in an activity, whose answer is recorded: a replay does not ask again, and a new model needs no new version of
 * the order.
 */
import { type ActivityArguments, activity } from 'perdure'
import { alwaysRetry } from '../common/retries.ts'
import { model2 } from '../fraud/models.ts'
import { type FraudVerdict, scoreFraud } from '../fraud/scoring.ts'
import type { FraudCase } from '../fraud/signals.ts'
import { isUnderpaid, underpaid } from '../fraud/verdict.ts'
import { createAgent, type Thought } from './agent.ts'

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
      answer: await alwaysRetry(async () => services.score?.(facts, signal) ?? scoreFraud(model2, facts)),
    }
  },
  { harmless: true },
)

export const fraudAgent = createAgent<FraudCase, FraudCase, FraudVerdict>({
  id: 'fraud',
  perceive: facts => facts,
  shortcut: {
    // Only a purchase with `scorer` asks for the shop's model. An underpaid purchase is rejected without any model.
    covers: ({ purchase }) => purchase.intake?.scorer === undefined || isUnderpaid(purchase),
    reason: facts => ({ answer: isUnderpaid(facts.purchase) ? underpaid : scoreFraud(model2, facts) }),
  },
  reason: score,
  turnsMax: 1,
})
