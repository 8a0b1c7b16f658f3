/** What the command prints: the parts of the data, and how each model does on the test part. */
import type { TrainedModel } from '../actors/fraud-curves.js'
import { rankingOf } from './evaluation.js'
import { daysOf, type Example, labeled, type Score } from './examples.js'

/** With fewer frauds, a comparison would be chance. */
const testFraudsMin = 10

const count = (value: number): string => Math.round(value).toLocaleString('en-US')
const day = (example: Example | undefined): string => new Date(example?.at ?? 0).toISOString().slice(0, 10)
const isFraud = (example: Example): boolean => example.isFraud === true

export function describePart(examples: readonly Example[]): string {
  const known = labeled(examples)
  return `${count(known.length)} orders from ${day(known[0])} to ${day(known.at(-1))}, with ${count(known.filter(isFraud).length)} frauds`
}

/** A signal's inputs are named like `card.ordersDay`. */
export function describeSignals({ curves }: Pick<TrainedModel, 'curves'>): string {
  const names = new Set(curves.flatMap(({ input }) => input.split('.').slice(0, -1)))
  return names.size > 0
    ? `The model uses these signals, which purchases must have under the same names: ${[...names].join(', ')}.`
    : "The model uses no signals. A file's columns are signals only if --signals names them."
}

/** A table with a column for each model. */
export function comparison(
  later: readonly Example[],
  models: ReadonlyMap<string, (example: Example) => Score>,
): string {
  const test = labeled(later)
  const frauds = test.filter(isFraud).length
  if (frauds < testFraudsMin || frauds === test.length)
    return `NOT TESTED: that needs good orders and ${testFraudsMin} frauds after the training part, which has ${frauds} after it. Choose an earlier --to.`
  const columns = [...models].map(([name, score]) =>
    Object.entries({ '': name, ...figuresOf(test, test.map(score)) }),
  )
  const lines = columns[0]!.map(([label], row) =>
    [
      label.padEnd(28),
      ...columns.map(column => column[row]![1].padStart(Math.max(18, column[0]![1].length + 2))),
    ].join(''),
  )
  return [`Tested on ${describePart(test)}:`, '', ...lines].join('\n')
}

function figuresOf(test: readonly Example[], scores: readonly Score[]): Record<string, string> {
  const { averagePrecision, auc } = rankingOf(
    test.map((example, index) => [scores[index]!.probability, isFraud(example)]),
  )
  const given = (decision: Score['decision']) =>
    test.filter((_, index) => scores[index]!.decision === decision)
  const part = (some: readonly Example[], weigh: (example: Example) => number): string => {
    const [sum = 0, whole = 0] = [some, test].map(list =>
      list.reduce((sum, example) => sum + weigh(example), 0),
    )
    return `${count(sum)} (${((100 * sum) / (whole || 1)).toFixed(1)} %)`
  }
  const stopped = (verb: string, some: readonly Example[]) => ({
    [`${verb}: frauds`]: part(some, example => Number(isFraud(example))),
    [`${verb}: amount of fraud`]: part(some, example => (isFraud(example) ? example.amount : 0)),
    [`${verb}: good orders`]: part(some, example => Number(!isFraud(example))),
  })
  return {
    'average precision': averagePrecision.toFixed(3),
    AUC: auc.toFixed(3),
    ...stopped('rejected', given('reject')),
    ...stopped('reviewed', given('review')),
    'reviews a day': (given('review').length / daysOf(test)).toFixed(1),
  }
}
