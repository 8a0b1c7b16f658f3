/**
 * Scores a purchase with a trained model. The model has a piecewise linear curve for each numeric input, and a weight
 * for each category. Their values add up to the log-odds of fraud, so each value can be shown as a reason.
 */
import { rounded } from './fading-count.ts'
import { type FraudVerdict, type Reason, type Thresholds, verdictOf } from './scoring.ts'
import { type FraudCase, signals } from './signals.ts'

/** By name, such as `amount`, `card.ordersDay` or `shop:country`. A text is a category. */
export type Inputs = Readonly<Record<string, number | string>>

/** Begins the names of a purchase's `riskInputs`. */
export const shopPrefix = 'shop:'

/** `x` ascends. A curve is flat beyond its ends, and 0 at the usual value, so a missing input counts as usual. */
export interface Curve {
  readonly input: string
  readonly x: readonly number[]
  readonly y: readonly number[]
}

/** The weights of one of the shop's inputs, where it is no number. */
export interface Categories {
  readonly input: string
  readonly weights: readonly (readonly [category: string, weight: number])[]
  /** The weight of all rare and new categories. */
  readonly other: number
  readonly missing: number
}

export interface TrainedModel extends Thresholds {
  readonly bias: number
  readonly curves: readonly Curve[]
  readonly categories?: readonly Categories[]
  /** The time of the last order that it was trained on, in ISO 8601. */
  readonly trainedUntil?: string
  /** A model from a file expects the profiles to have that file's history. */
  readonly trainedOn?: 'file'
}

/**
 * What a model may learn from. The service and the training both call this. The conditions of REVIEW_IF are checked
 * against these inputs at each replay too, so an input must keep its name and its value.
 */
export function inputsOf(facts: FraudCase): Inputs {
  const { purchase, features } = facts
  const { amount } = purchase
  // An amount as a multiple of the customer's mean amount of the month. Without earlier orders, it counts as usual.
  const timesUsual = (mean: number): number =>
    features.amountMonth > 0 ? rounded((mean * features.ordersMonth) / features.amountMonth) : 1
  const inputs: Record<string, number | string> = {
    amount,
    timesUsual: timesUsual(amount),
    timesUsualDay: timesUsual((features.amountDay + amount) / (features.ordersDay + 1)),
    instrumentCount: purchase.instruments.length,
    sellerCount: purchase.shipments.length,
    night: signals.night(facts),
    hastyNewcomer: signals.hastyNewcomer(facts),
    ordersHour: features.ordersHour,
    ordersDay: features.ordersDay,
    ordersMonth: features.ordersMonth,
    amountDay: features.amountDay,
    chargebacksMonth: features.chargebacksMonth ?? 0,
  }
  for (const [signal, values] of Object.entries(features.signals ?? {}))
    for (const [name, value] of Object.entries(values)) inputs[`${signal}.${name}`] = value
  for (const [name, value] of Object.entries(purchase.intake?.riskInputs ?? {}))
    inputs[shopPrefix + name] = value
  return inputs
}

/**
 * Where `value` lies among a curve's points `x`, as a fractional index: 1.5 is halfway between the second and the
 * third. A value beyond either end gets the index of that end.
 */
export function placeAmong(x: readonly number[], value: number): number {
  let index = 0
  while (index < x.length - 2 && value > x[index + 1]!) index++
  return index + Math.min(1, Math.max(0, (value - x[index]!) / (x[index + 1]! - x[index]!)))
}

/** What each input adds to the log-odds. */
export function weighInputs(model: TrainedModel, inputs: Inputs): Reason[] {
  const terms: Reason[] = []
  for (const { input, x, y } of model.curves) {
    const value = inputs[input]
    if (typeof value !== 'number') continue
    // Interpolate between the two points of the curve that enclose the value.
    const place = placeAmong(x, value)
    const before = y[Math.floor(place)]!
    const weight = rounded(before + (y[Math.ceil(place)]! - before) * (place % 1))
    terms.push({ signal: input, weight, value })
  }
  for (const { input, weights, other, missing } of model.categories ?? []) {
    // The empty text stands for a missing input, which has a weight of its own.
    const category = inputs[input] ?? ''
    if (typeof category !== 'string') continue
    const weight = category === '' ? missing : (weights.find(([known]) => known === category)?.[1] ?? other)
    terms.push({ signal: input, weight, category })
  }
  return terms
}

export function scoreCurves(model: TrainedModel, inputs: Inputs): FraudVerdict {
  const verdict = verdictOf(model, model.bias, weighInputs(model, inputs))
  // Nearly half of the curves are a little above 0 for any order, so only the strongest count as reasons.
  return { ...verdict, reasons: verdict.reasons.filter(({ weight }) => weight >= 0.25).slice(0, 5) }
}
