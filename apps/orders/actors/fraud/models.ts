/**
 * The bundled fraud models, of which new orders use the second: logistic regressions with weights that were chosen and
 * not trained, so that each can be explained. `probability = 1 / (1 + e^-z)`, `z = bias + Σ weight × signal`.
 *
 * A bias of -6 gives a first, ordinary order 0.3 %. Only many orders in a short time lead to a rejection. No other
 * signal can reach a threshold alone, since honest customers too make expensive first orders, use many vouchers or buy
 * at night.
 */
import type { SignalFeatures } from './risk-features.ts'
import { type FraudModel, type FraudVerdict, type Reason, scoreFraud } from './scoring.ts'
import type { FraudCase } from './signals.ts'

/**
 * The third expensive order within an hour is reviewed, as is the fifth of any amount. The fourth expensive one is
 * rejected. Two in a day are accepted.
 */
export const model1: FraudModel = {
  name: 'logistic-1',
  bias: -6,
  weights: {
    ordersLastHour: 2,
    ordersLastDay: 0.6,
    spentLastDay: 0.8,
    dear: 0.5,
    unlikeBefore: 0.7,
    hastyNewcomer: 0.8,
    instruments: 0.5,
    underpaid: 1.5,
    night: 0.3,
  },
  reviewFrom: 0.5,
  rejectFrom: 0.8,
}

/**
 * Also uses the number of sellers, gives less weight to the night, and sends more orders to a reviewer before it
 * rejects.
 */
export const model2: FraudModel = {
  name: 'logistic-2',
  bias: -6,
  weights: { ...model1.weights, ordersLastHour: 2.2, spentLastDay: 0.9, night: 0.1, sellers: 0.4 },
  reviewFrom: 0.4,
  rejectFrom: 0.9,
}

/** Signals whose value belongs to one person or household. Strangers may share any other, such as an IP address. */
export const personalSignals = ['card', 'email', 'phone', 'device']

export const isPersonal = (signal: string): boolean => personalSignals.includes(signal)

/**
 * The weight of one doubt about a signal. It nearly cancels the bias of -6, and so lifts an otherwise ordinary order
 * above `reviewFrom`.
 */
const doubt = 5.7

/**
 * Above these values, a signal raises doubt. For a personal one that is the fourth account within days, the fifth order
 * within minutes, or a chargeback for fraud in the last two months. For any other, only its share of fraud counts.
 */
const limits = {
  // The counts fade with time: after two months, one chargeback has faded from 1 to about 0.13.
  personal: { customersMonth: 3, ordersHour: 4, chargebacksMonth: 0.13 },
  shared: { fraudShareMonth: 0.2 },
}

function doubtsAbout(name: string, features: SignalFeatures): Reason[] {
  return Object.entries(isPersonal(name) ? limits.personal : limits.shared).flatMap(([feature, limit]) => {
    const value = features[feature as keyof SignalFeatures]
    return value > limit ? { signal: `${name}.${feature}`, weight: doubt, value } : []
  })
}

/** Model 2 with rules on the purchase's signals. They may send an order to a person, but never reject it. */
export function scoreBundled(facts: FraudCase): FraudVerdict {
  const plain = scoreFraud(model2, facts)
  const doubts = Object.entries(facts.features.signals ?? {}).flatMap(signal => doubtsAbout(...signal))
  if (doubts.length === 0) return plain
  return { ...scoreFraud(model2, facts, doubts), decision: plain.decision === 'reject' ? 'reject' : 'review' }
}
