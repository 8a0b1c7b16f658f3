/** Tests a new model, and collects what a person should know before deploying it. */
import { scoreCurves, shopPrefix, type TrainedModel, weighInputs } from '../actors/fraud/curves.ts'
import { stricter } from '../actors/fraud/scoring.ts'
import { adviseDeploy } from './advice.ts'
import { compare, type Result } from './comparison.ts'
import { rankingOf } from './evaluation.ts'
import { daysOf, type Example, labeled, lastWeekOf, type Score } from './examples.ts'
import { count, describeGain, describePart, describeSignals } from './report.ts'
import type { Training } from './training.ts'

/** With fewer frauds, a comparison would be chance. */
const testFraudsMin = 10

export interface Findings {
  /** The sentences before the table. */
  readonly introduction: readonly string[]
  /** Of the present model, the new one alone, and the new one as deployed. Empty if it could not be tested. */
  readonly results: readonly Result[]
  readonly conclusions: readonly string[]
  /** Warnings about anything that makes the figures look better than they are. */
  readonly warnings: readonly string[]
  /** The settings to deploy, and what they give. */
  readonly advice: readonly string[]
  /** The inputs that tell frauds from good orders, strongest first. */
  readonly importantInputs: readonly string[]
}

/** @param warnings those from reading the orders */
export function examine(training: Training, warnings: readonly string[]): Findings {
  const { options, earlier, later, present, model, tested } = training
  // The test ends with the last order that has a label. It needs enough frauds, and at least one good order. It uses
  // the model `tested`, which is `model` with a threshold for reviews that was chosen from the week before the test.
  // The test flatters the model a little: it begins right after the training part, whereas in production at least
  // `--label-delay` lies between the two.
  const test = later.slice(0, later.findLastIndex(({ isFraud }) => isFraud !== undefined) + 1)
  const frauds = test.filter(({ isFraud }) => isFraud).length
  const isTested = frauds >= testFraudsMin && frauds < labeled(test).length
  const { results, conclusions } = isTested ? runTest(training, test) : { results: [], conclusions: [] }
  const inputs = rankInputs(training)
  // A leak is a way in which a model may have known the labels in advance.
  const leaks = inputs
    .filter(({ input, auc }) => input.startsWith(shopPrefix) && auc > 0.99)
    .map(
      ({ input }) =>
        `${input} alone tells nearly every fraud. If it is filled in after the purchase, it gives the answer away.`,
    )
  if (isTested && Date.parse(present?.trainedUntil ?? '') >= test[0]!.at)
    leaks.push(
      `The present model was trained on orders until ${present!.trainedUntil}, so it may know labels of the test. Choose a later --to.`,
    )
  const { week, days } = lastWeekOf(training.examples.list)
  const reviews = week.filter(example => score(training, model, example).decision === 'review')
  const learned = options['learn-rejected']
    ? `, and on ${count(earlier.filter(({ isRejected }) => isRejected).length)} rejected orders as fraud`
    : ''
  return {
    introduction: [
      `Trained on ${describePart(earlier)}${learned}.`,
      ...describeRejectedInBulk(training),
      describeSignals(model),
      isTested
        ? `Tested on ${describePart(test)}. Below each figure is its 95 % interval:`
        : `NOT TESTED: that needs good orders and ${testFraudsMin} frauds after the training part, which has ${frauds} after it. Choose an earlier --to.`,
    ],
    results,
    conclusions: [
      ...conclusions,
      ...describeRejected(training),
      `The new model asks a person from a probability of ${model.reviewFrom}, and rejects from ${model.rejectFrom}. ` +
        `In the latest week of orders, that gives ${count(reviews.length / days, 1)} reviews a day, of at most ${options['reviews-per-day']}.` +
        (isTested ? ` The test used ${tested.reviewFrom}, from the week before it.` : ''),
      ...(isTested ? [compareThresholds(training, test)] : []),
    ],
    warnings: [...warnings, ...leaks],
    advice: adviseDeploy(training, isTested ? test : []),
    importantInputs: inputs
      .filter(({ effect }) => effect >= 0.02)
      .slice(0, 12)
      .map(({ input }) => input),
  }
}

function score({ examples }: Training, model: TrainedModel, example: Example): Score {
  const { probability, decision } = scoreCurves(model, examples.inputsOf(example))
  return { probability, decision }
}

/** The model's own probability, with the decision that the service would make. */
function scoreDeployed(training: Training, model: TrainedModel, example: Example): Score {
  const own = score(training, model, example)
  return training.options.withBundled ? { ...own, decision: stricter(own, example.bundled).decision } : own
}

function runTest(training: Training, test: readonly Example[]): Pick<Findings, 'results' | 'conclusions'> {
  const { present, tested, options } = training
  const alone = test.map(example => score(training, tested, example))
  const before = test.map(example =>
    present ? scoreDeployed(training, present, example) : (example.recorded ?? example.bundled),
  )
  const results = compare(
    test,
    new Map([
      [`present (${present?.name ?? (test[0]!.recorded ? 'recorded' : 'bundled')})`, before],
      ['new, alone', alone],
      ['new, as deployed', test.map(example => scoreDeployed(training, tested, example))],
    ]),
  )
  // The orders for which the bundled model makes this decision, and the new model a milder one.
  const added = (decision: Score['decision']): Example[] =>
    test.filter(
      ({ bundled }, index) => bundled.decision === decision && stricter(alone[index]!, bundled) === bundled,
    )
  const [reviews, rejections] = [added('review'), added('reject')]
  const having = (label: boolean, some: Example[]): string =>
    count(some.filter(({ isFraud }) => isFraud === label).length)
  const bundled =
    `On top of the new model, the bundled one asks for ${count(reviews.length / daysOf(test), 1)} reviews a day, which catch ${having(true, reviews)} frauds in the whole test. ` +
    `It also rejects ${having(true, rejections)} frauds and ${having(false, rejections)} good orders. ` +
    (options.withBundled
      ? 'FRAUD_BUNDLED=off turns it off.'
      : 'FRAUD_BUNDLED=off is set, so the table leaves it out.')
  return { results, conclusions: [describeGain(results[1]!.gain), bundled] }
}

/** The table's threshold for reviews is not the one that will be deployed. */
function compareThresholds(training: Training, test: readonly Example[]): string {
  const describe = (model: TrainedModel): string => {
    const reviews = test.filter(example => score(training, model, example).decision === 'review')
    const frauds = reviews.filter(({ isFraud }) => isFraud)
    return `${count(frauds.length)} frauds in ${count(reviews.length / daysOf(test), 1)} reviews a day`
  }
  return (
    `In the test, the new model alone finds ${describe(training.tested)} with the table's threshold, ` +
    `and ${describe(training.model)} with that of its file. It rejects the same orders with both.`
  )
}

function describeRejectedInBulk({ examples: { rejectedInBulk } }: Training): string[] {
  if (rejectedInBulk.length === 0) return []
  return [
    `Orders left out of the training, its thresholds and the test, since they were rejected in bulk: ${count(rejectedInBulk.length)}.`,
  ]
}

function describeRejected(training: Training): string[] {
  const rejected = training.examples.list.filter(({ isRejected }) => isRejected)
  if (rejected.length === 0) return []
  const accepted = rejected.filter(one => scoreDeployed(training, training.model, one).decision === 'accept')
  return [
    `Of ${count(rejected.length)} orders that a person or a model has rejected, the new model would accept ${count(accepted.length)}. ` +
      'They had no chargebacks, so the test does not credit the present model for them.' +
      (training.options['learn-rejected'] ? '' : ' To train on them as fraud, give --learn-rejected.'),
  ]
}

/** For each input, how much more it adds for a fraud than for a good order, and how well it ranks them alone. */
function rankInputs(training: Training): { input: string; effect: number; auc: number }[] {
  const { examples, earlier, model } = training
  const samples = examples.samplesOf(earlier, 5_000).map(({ inputs, isFraud }) => ({
    isFraud,
    weights: new Map(weighInputs(model, inputs).map(({ signal, weight }) => [signal, weight])),
  }))
  const frauds = samples.filter(({ isFraud }) => isFraud).length
  const names = new Set([...model.curves, ...(model.categories ?? [])].map(({ input }) => input))
  return Array.from(names, input => {
    const ranked = samples
      // `rankingOf` only needs an order, so the input's weight stands in for the probability.
      .map(({ isFraud, weights }) => ({ isFraud, probability: weights.get(input) ?? 0 }))
      .sort((a, b) => b.probability - a.probability)
    // The mean weight of the frauds minus the mean weight of the good orders. `frauds - samples.length` is the number
    // of good orders with a minus sign, so their weights are subtracted.
    const effect = ranked.reduce(
      (sum, { isFraud, probability }) => sum + probability / (isFraud ? frauds : frauds - samples.length),
      0,
    )
    return { input, effect, auc: rankingOf(ranked).auc }
  }).sort((a, b) => b.effect - a.effect)
}
