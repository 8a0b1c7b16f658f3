/**
 * The fraud agent: it combines a purchase with the customer's features, evaluates a fraud model, and returns a verdict. The
 * model is pure arithmetic, so it runs within the order's own step, and the verdict is committed together with the
 * purchase.
 */
import { createAgent } from './agent.js'
import { model1, model2 } from './fraud-models.js'
import { type FraudModel, type FraudVerdict, scoreFraud } from './fraud-scoring.js'
import type { FraudCase } from './fraud-signals.js'

function fraudAgentBy(model: FraudModel) {
  return createAgent<FraudCase, FraudCase, FraudVerdict>({
    id: 'fraud',
    perceive: facts => facts,
    reason: facts => ({ answer: scoreFraud(model, facts) }),
    turnsMax: 1,
  })
}

export const fraudAgent = fraudAgentBy(model1)
export const fraudAgent2 = fraudAgentBy(model2)
