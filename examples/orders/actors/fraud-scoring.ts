/**
 * Evaluates a fraud model for a purchase. Pure arithmetic on the data known at the purchase, so the same input always gives
 * the same verdict.
 */
import { type FraudCase, type SignalName, signals } from './fraud-signals.js'

export interface FraudModel {
  readonly name: string
  readonly bias: number
  /** Signals without a weight are ignored. */
  readonly weights: Readonly<Partial<Record<SignalName, number>>>
  /** From this probability, a person decides. */
  readonly reviewFrom: number
  /** From this probability, the order is rejected. */
  readonly rejectFrom: number
}

export interface FraudVerdict {
  readonly decision: 'accept' | 'review' | 'reject'
  /** From 0 to 1, with four digits. */
  readonly probability: number
  /** The signals that increased the probability, strongest first, with their contributions to `z`. */
  readonly reasons: readonly { readonly signal: string; readonly weight: number }[]
  readonly model: string
}

/** Scores one purchase. */
export function scoreFraud(model: FraudModel, facts: FraudCase): FraudVerdict {
  const terms = Object.entries(model.weights).map(([name, weight]) => {
    const signal = name as SignalName
    return { signal, weight: round(weight * signals[signal](facts)) }
  })
  const z = terms.reduce((sum, term) => sum + term.weight, model.bias)
  const probability = round(1 / (1 + Math.exp(-z)))
  return {
    decision:
      probability < model.reviewFrom ? 'accept' : probability < model.rejectFrom ? 'review' : 'reject',
    probability,
    reasons: terms.filter(term => term.weight > 0).sort((a, b) => b.weight - a.weight),
    model: model.name,
  }
}

/** Four digits are precise enough and hide rounding differences between machines. */
function round(value: number): number {
  return Math.round(value * 10_000) / 10_000
}
