/**
 * Evaluates a fraud model for a purchase. Pure arithmetic on the data known at the purchase, so the same input always
 * gives the same verdict.
 */
import { rounded } from './fading-count.ts'
import { type FraudCase, type SignalName, signals } from './signals.ts'

export interface Thresholds {
  readonly name: string
  /** From this probability, a person decides. */
  readonly reviewFrom: number
  /** From this probability, the order is rejected. */
  readonly rejectFrom: number
}

export interface FraudModel extends Thresholds {
  readonly bias: number
  /** Signals without a weight are ignored. */
  readonly weights: Readonly<Partial<Record<SignalName, number>>>
}

export interface Reason {
  readonly signal: string
  /** The signal's contribution to the log-odds of fraud (`z` in models.ts). */
  readonly weight: number
  /** The value of the feature, where that helps a person. */
  readonly value?: number
  /** The value of a risk input that is a text, which a customer may have written. Empty if the input is missing. */
  readonly category?: string
  /** The condition of REVIEW_IF that this input has met, such as `shop:radar>=65`. A model's reasons have none. */
  readonly condition?: string
}

export interface FraudVerdict {
  readonly decision: 'accept' | 'review' | 'reject'
  /** From 0 to 1, with four digits. */
  readonly probability: number
  /** What increased the probability, strongest first. */
  readonly reasons: readonly Reason[]
  readonly model: string
  /** The model's own decision, if a mark, an earlier fraud or a condition of REVIEW_IF is among the reasons. */
  readonly modelDecision?: FraudVerdict['decision']
}

/**
 * Scores one purchase.
 * @param more further contributions to the log-odds `z`
 */
export function scoreFraud(model: FraudModel, facts: FraudCase, more: readonly Reason[] = []): FraudVerdict {
  const terms = (Object.keys(model.weights) as SignalName[]).map(signal => ({
    signal,
    weight: rounded(model.weights[signal]! * signals[signal](facts)),
  }))
  return verdictOf(model, model.bias, [...terms, ...more])
}

export function verdictOf(model: Thresholds, bias: number, terms: readonly Reason[]): FraudVerdict {
  const z = terms.reduce((sum, term) => sum + term.weight, bias)
  const probability = rounded(1 / (1 + Math.exp(-z)))
  return {
    decision:
      probability < model.reviewFrom ? 'accept' : probability < model.rejectFrom ? 'review' : 'reject',
    probability,
    reasons: terms.filter(term => term.weight > 0).sort((a, b) => b.weight - a.weight),
    model: model.name,
  }
}

const strictness = { accept: 0, review: 1, reject: 2 }

/** Returns the verdict that decides more strictly, or the first if they decide alike. */
export function stricter<Verdict extends Pick<FraudVerdict, 'decision'>>(
  first: Verdict,
  second: Verdict,
): Verdict {
  return strictness[second.decision] > strictness[first.decision] ? second : first
}
