/** Measures scores against labels, and chooses a model's thresholds. */
import { rounded } from '../actors/fading-count.js'
import type { Thresholds } from '../actors/fraud-scoring.js'

/** Average precision, and the area under the ROC curve. Orders with equal probabilities count as one step. */
export function rankingOf(scored: Iterable<readonly [probability: number, isFraud: boolean]>): {
  averagePrecision: number
  auc: number
} {
  const steps = new Map<number, { good: number; frauds: number }>()
  for (const [probability, isFraud] of scored) {
    const step = steps.get(probability) ?? { good: 0, frauds: 0 }
    step[isFraud ? 'frauds' : 'good']++
    steps.set(probability, step)
  }
  let [good, frauds, precisions, area] = [0, 0, 0, 0]
  for (const [, step] of [...steps].sort(([a], [b]) => b - a)) {
    area += step.good * (frauds + step.frauds / 2)
    good += step.good
    frauds += step.frauds
    precisions += (step.frauds * frauds) / (good + frauds)
  }
  return { averagePrecision: precisions / frauds, auc: area / good / frauds }
}

/**
 * An order is rejected if nine in ten like it are fraud, and the next `reviews` go to a person. If those are too few
 * for all orders that are more likely fraud than not, more are rejected. None is reviewed that is safer than the
 * average.
 */
export function thresholdsFor(probabilities: readonly number[], reviews: number): Omit<Thresholds, 'name'> {
  const sorted = Float64Array.from(probabilities).sort().reverse()
  const countFrom = (threshold: number): number =>
    sorted.filter(probability => probability >= threshold).length
  /** The lowest threshold that at most `count` orders reach. */
  const passing = (count: number): number => rounded((sorted[count] ?? 0) + 0.0001)
  const rejections = countFrom(0.5) - reviews
  const rejectFrom = rejections > countFrom(0.9) ? Math.max(0.5, passing(rejections)) : 0.9
  const average = rounded(sorted.reduce((sum, probability) => sum + probability, 0) / sorted.length)
  const reviewFrom = Math.max(average, passing(countFrom(rejectFrom) + reviews))
  return { reviewFrom: reviews === 0 ? rejectFrom : Math.min(reviewFrom, rejectFrom), rejectFrom }
}
