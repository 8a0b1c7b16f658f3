/** Measures scores against labels, and chooses a model's thresholds. */
import { rounded } from '../actors/fraud/fading-count.ts'

/**
 * Average precision, and the area under the ROC curve. Orders with equal probabilities count as one step.
 * @param ranked with the highest probability first
 */
export function rankingOf<
  Order extends { readonly probability: number; readonly isFraud: boolean | undefined },
>(
  ranked: readonly Order[],
  weightOf: (order: Order) => number = () => 1,
): { averagePrecision: number; auc: number } {
  // The threshold is lowered step by step. `good` and `frauds` count the orders that reach it, and `goodBefore` and
  // `fraudsBefore` are those counts at the previous step.
  let [good, frauds, goodBefore, fraudsBefore, precisions, area] = [0, 0, 0, 0, 0, 0]
  for (let index = 0; index < ranked.length; index++) {
    const order = ranked[index]!
    if (order.isFraud) frauds += weightOf(order)
    else if (order.isFraud === false) good += weightOf(order)
    if (ranked[index + 1]?.probability === order.probability || good + frauds === 0) continue
    // Each step adds a trapezoid to the area, and the precision at this threshold once for each new fraud.
    area += ((good - goodBefore) * (frauds + fraudsBefore)) / 2
    precisions += ((frauds - fraudsBefore) * frauds) / (good + frauds)
    goodBefore = good
    fraudsBefore = frauds
  }
  return { averagePrecision: precisions / frauds, auc: area / good / frauds }
}

/**
 * Chooses the probability from which orders are rejected. It is usually 0.9. If `reviews` are too few for all other
 * orders that are more likely fraud than not, the threshold is lowered, but not below 0.5.
 */
export function chooseRejectFrom(probabilities: readonly number[], reviews: number): number {
  // The orders that are more likely fraud than not, and for which the staff has no time.
  const rejections = countFrom(probabilities, 0.5) - reviews
  return rejections > countFrom(probabilities, 0.9) ? Math.max(0.5, passing(probabilities, rejections)) : 0.9
}

/**
 * Chooses the probability from which orders are reviewed. The `reviews` riskiest orders that are not rejected go to a
 * person, but none that is safer than the average.
 */
export function chooseReviewFrom(
  probabilities: readonly number[],
  reviews: number,
  rejectFrom: number,
): number {
  if (reviews === 0) return rejectFrom
  const average = rounded(
    probabilities.reduce((sum, probability) => sum + probability, 0) / probabilities.length,
  )
  return Math.min(
    rejectFrom,
    Math.max(average, passing(probabilities, countFrom(probabilities, rejectFrom) + reviews)),
  )
}

const countFrom = (probabilities: readonly number[], threshold: number): number =>
  probabilities.filter(probability => probability >= threshold).length

/**
 * Returns the lowest threshold that at most `count` orders reach. Probabilities have four decimals, so that is 0.0001
 * above the riskiest order that must stay below it.
 */
const passing = (probabilities: readonly number[], count: number): number =>
  rounded(
    (Float64Array.from(probabilities)
      .sort()
      .at(-1 - count) ?? 0) + 0.0001,
  )
