/** How models do on the test part. Each figure has a 95 % interval, from a bootstrap over the customers. */
import { hash } from 'node:crypto'
import { rankingOf } from './evaluation.ts'
import { daysOf, type Example, type Score } from './examples.ts'

const drawCount = 200

export interface Estimate {
  readonly value: number
  readonly low: number
  readonly high: number
}

export interface Figure extends Estimate {
  readonly label: string
  readonly digits: number
  /** What the value is a share of. */
  readonly whole?: number
}

export interface Result {
  readonly name: string
  readonly figures: readonly Figure[]
  /** Its average precision, less that of the first model on the same orders. */
  readonly gain: Estimate
  /** The share of the frauds among its riskiest orders, by how many of those there are a day. */
  readonly caught: readonly (readonly [ordersPerDay: number, share: number])[]
}

interface Scored extends Score, Pick<Example, 'isFraud' | 'amount'> {
  readonly customer: number
}

/**
 * @param test sorted by time. Orders without a label count only as reviews
 * @param models by name, the score of each order
 */
export function compare(test: readonly Example[], models: ReadonlyMap<string, readonly Score[]>): Result[] {
  // Each customer gets a number, which is their index in the counts of a draw.
  const numbers = new Map<string, number>()
  for (const { customer } of test) if (!numbers.has(customer)) numbers.set(customer, numbers.size)
  const days = daysOf(test)
  let baseline: number[] | undefined
  return Array.from(models, ([name, scores]) => {
    const ranked: Scored[] = [...scores.keys()]
      .sort((a, b) => scores[b]!.probability - scores[a]!.probability)
      .map(index => {
        const [{ probability, decision }, { isFraud, amount, customer }] = [scores[index]!, test[index]!]
        return { probability, decision, isFraud, amount, customer: numbers.get(customer)! }
      })
    // Draw 0 has the figures of the test itself, and row 0 of each draw is the average precision. All models get the
    // same draws, so `gain` subtracts the first model's precision (`baseline`) draw by draw.
    const draws = Array.from(drawCustomers(numbers.size), counts => measure(ranked, counts, days))
    const valuesOf = (row: number): number[] => draws.map(figures => figures[row]!.value)
    baseline ??= valuesOf(0)
    return {
      name,
      figures: draws[0]!.map((figure, row) => ({ ...figure, ...estimate(valuesOf(row)) })),
      gain: estimate(valuesOf(0).map((value, draw) => value - baseline![draw]!)),
      caught: traceCaught(ranked, days),
    }
  })
}

/**
 * Yields how often each customer counts: first once each, for the figure itself, and then for each draw of the
 * bootstrap. The draws are the same at every call.
 */
function* drawCustomers(customerCount: number): Generator<Uint8Array> {
  yield new Uint8Array(customerCount).fill(1)
  for (let draw = 0; draw < drawCount; draw++) {
    const counts = new Uint8Array(customerCount)
    let state = hash('sha256', String(draw), 'buffer').readUInt32BE()
    for (let index = 0; index < customerCount; index++) {
      // A linear congruential generator, since `Math.random` takes no seed.
      state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
      counts[Math.floor((state / 2 ** 32) * customerCount)]!++
    }
    yield counts
  }
}

/**
 * Returns the first value, with the 95 % interval of the others. A draw without any fraud has no precision, and is left
 * out.
 */
function estimate([value = 0, ...draws]: readonly number[]): Estimate {
  const sorted = Float64Array.from(draws.filter(Number.isFinite)).sort()
  const outside = Math.floor(0.025 * sorted.length)
  return { value, low: sorted[outside]!, high: sorted.at(-1 - outside)! }
}

/** The first figure is the average precision. */
function measure(
  ranked: readonly Scored[],
  counts: Uint8Array,
  days: number,
): Omit<Figure, 'low' | 'high'>[] {
  const none = () => ({ orders: 0, frauds: 0, amount: 0, good: 0 })
  const [accepted, reviewed, rejected] = [none(), none(), none()]
  for (const { decision, customer, isFraud, amount } of ranked) {
    const sums = decision === 'accept' ? accepted : decision === 'review' ? reviewed : rejected
    const count = counts[customer]!
    sums.orders += count
    if (isFraud === false) sums.good += count
    if (!isFraud) continue
    sums.frauds += count
    sums.amount += count * amount
  }
  const { averagePrecision, auc } = rankingOf(ranked, ({ customer }) => counts[customer]!)
  const words = { frauds: 'frauds', amount: 'amount of fraud', good: 'good orders' }
  return [
    { label: 'average precision', value: averagePrecision, digits: 3 },
    { label: 'AUC', value: auc, digits: 3 },
    ...Object.entries({ rejected, reviewed }).flatMap(([verb, sums]) =>
      (['frauds', 'amount', 'good'] as const).map(part => {
        const whole = accepted[part] + reviewed[part] + rejected[part]
        return { label: `${verb}: ${words[part]}`, value: sums[part], digits: 0, whole }
      }),
    ),
    { label: 'reviews a day', value: reviewed.orders / days, digits: 1 },
  ]
}

function traceCaught(ranked: readonly Scored[], days: number): Result['caught'] {
  const known = ranked.filter(({ isFraud }) => isFraud !== undefined)
  const total = known.filter(({ isFraud }) => isFraud).length
  const points: [number, number][] = [[0, 0]]
  let frauds = 0
  for (const [index, { isFraud, probability }] of known.entries()) {
    if (isFraud) frauds++
    // No threshold can separate orders with equal probabilities, so they give one point.
    if (known[index + 1]?.probability !== probability) points.push([(index + 1) / days, frauds / total])
  }
  return points
}
