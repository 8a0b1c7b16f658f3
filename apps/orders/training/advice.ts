/**
 * Writes the advice at the end of a training: the settings to deploy, and the reviews that the shop will get with them.
 */
import { formatCondition } from '../actors/fraud/conditions.ts'
import { scoreCurves } from '../actors/fraud/curves.ts'
import { stricter } from '../actors/fraud/scoring.ts'
import { type Example, lastWeekOf, type Score } from './examples.ts'
import { count } from './report.ts'
import { applySettings, conditionsOf } from './rules.ts'
import type { Training } from './training.ts'

/**
 * The bundled model breaks the budget of reviews if it adds more than this share of the budget, and the total exceeds
 * the budget.
 */
const extraReviewsMax = 0.25
/** The bundled model is worth its reviews if more than this share of the frauds is stopped by it alone. */
const missedFraudsMax = 0.25

/**
 * All figures are for the thresholds in the model's file.
 * @param test empty if the model could not be tested
 */
export function adviseDeploy(training: Training, test: readonly Example[]): string[] {
  const { options, examples, model, out } = training
  const budget = options['reviews-per-day']
  const { week, days } = lastWeekOf(examples.list)
  const countReviews = (withBundled: boolean): number =>
    week.filter(order => decide(training, order, withBundled) === 'review').length / days
  const frauds = test.filter(({ isFraud }) => isFraud)
  const countStopped = (withBundled: boolean): number =>
    frauds.filter(order => decide(training, order, withBundled) !== 'accept').length

  // `alone` and `both` are the reviews a day without and with the bundled model. `missed` is the number of the test's
  // frauds that only the bundled model stops.
  const [alone, both] = [countReviews(false), countReviews(true)]
  const missed = countStopped(true) - countStopped(false)
  const breaksBudget =
    options.withBundled && both > budget && both - alone > Math.max(1, extraReviewsMax * budget)
  const turnsOff = breaksBudget && frauds.length > 0 && missed <= missedFraudsMax * frauds.length
  const withBundled = options.withBundled && !turnsOff
  const advice: string[] = []
  if (breaksBudget)
    advice.push(
      `The bundled model would raise the reviews from ${count(alone, 1)} to ${count(both, 1)} a day, and you asked for ${budget}. ` +
        (turnsOff ? 'So FRAUD_BUNDLED=off is recommended. ' : 'Keep it if your staff has the time. ') +
        (frauds.length > 0
          ? `Without it you would miss ${count(missed)} more of the test's ${count(frauds.length)} frauds, and any bursts or shared cards that the new model has not learned.`
          : 'Without a test, it is unknown what FRAUD_BUNDLED=off would miss.'),
    )
  if (model.trainedOn === 'file')
    advice.push(
      "This model needs the file's history, or it takes regular customers for new ones. Load it first, with the same " +
        'options for its columns: npm run import -- FILE --url URL',
    )
  const conditions = conditionsOf(training)
  const settings = [
    `To deploy it, set FRAUD_MODEL=${out}`,
    !withBundled && 'FRAUD_BUNDLED=off',
    withBundled && options.amountScale !== undefined && `AMOUNT_SCALE=${options.amountScale}`,
    options.reviewFromAmount !== undefined && `REVIEW_FROM_AMOUNT=${options.reviewFromAmount}`,
    conditions.length > 0 && `REVIEW_IF=${conditions.map(formatCondition).join()}`,
  ]
  const stopped = ` In the test, it rejects or reviews ${count(countStopped(withBundled))} of ${count(frauds.length)} frauds.`
  return [
    ...advice,
    `${settings.filter(Boolean).join(' and ')}\n` +
      `At the latest week's volume, that makes ${count(withBundled ? both : alone, 1)} reviews a day in total.${frauds.length > 0 ? stopped : ''}`,
  ]
}

function decide(training: Training, order: Example, withBundled: boolean): Score['decision'] {
  const own: Score = scoreCurves(training.model, training.examples.inputsOf(order))
  const { decision } = withBundled ? stricter(own, order.bundled) : own
  return applySettings(training, order, decision).decision
}
