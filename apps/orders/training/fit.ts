/**
 * Fits the curves and categories of a model by Newton's method on the logistic loss.
 *
 * All weights are in one array: first the bias, then the knots of each curve, then the categories. A "place" of a
 * weight is its index in that array.
 */
import { type Inputs, placeAmong, shopPrefix, type TrainedModel } from '../actors/fraud/curves.ts'
import { rounded } from '../actors/fraud/fading-count.ts'

export interface Sample {
  readonly inputs: Inputs
  readonly isFraud: boolean
  /** The number of orders that it stands for. */
  readonly weight: number
}

/** A curve's knots. The weight of knot `n` is at `first + n`. That of the knot `usual`, the median, stays 0. */
interface Knots {
  readonly input: string
  readonly x: readonly number[]
  readonly first: number
  readonly usual: number
}

/** For each category of an input, the place of its weight. The usual one has none, and so stays 0. */
interface Levels {
  readonly input: string
  readonly places: ReadonlyMap<string, number | undefined>
  /** The place for all other categories. */
  readonly other: number | undefined
  readonly missing: number | undefined
}

/** Knots lie at these quantiles of the good orders and of the frauds, so that both kinds are resolved. */
const quantiles = { good: [0.01, 0.5, 0.9, 0.99, 0.999], fraud: [0.2, 0.4, 0.6, 0.8, 0.95] }

/** Unlike a count of orders, an input of the shop may be risky at its low end, as an account's age is. */
const shopQuantiles = { good: [...quantiles.good, 0.1, 0.25, 0.75], fraud: [...quantiles.fraud, 0.05] }

/**
 * How strongly neighboring knots are pulled together, and a category to the usual one. The pull stops growing with
 * their distance, so that a few frauds make no zigzag, and many can still make a cliff.
 */
const stiffnessAt = (distance: number): number => 2 / Math.hypot(distance, 0.1)

/** A category or an input of the shop needs so many samples for weights of its own. */
const samplesMin = 30

/**
 * The most categories of one input that get weights. The time of a round grows with the cube of the number of weights.
 */
const categoriesMax = 50

export function fitCurves(
  samples: readonly Sample[],
  onRound: () => void,
): Pick<TrainedModel, 'bias' | 'curves' | 'categories'> {
  const names = namesIn(samples)
  const curves = knotsOf(samples, names)
  // The place of the first category's weight, after the bias and all knots.
  const firstLevel = curves.reduce((sum, { x }) => sum + x.length, 1)
  let size = firstLevel
  const levels = names
    .filter(name => name.startsWith(shopPrefix))
    .flatMap(name => levelsOf(samples, name, () => size++))
  const rows = samples.map(sample => rowOf(sample, curves, levels))
  const total = (isFraud: boolean): number =>
    samples.reduce((sum, sample) => sum + (sample.isFraud === isFraud ? sample.weight : 0), 0)
  const weights = new Float64Array(size)
  // The fit begins with the bias at the overall log-odds of fraud.
  weights[0] = Math.log(total(true) / total(false))
  for (let round = 0, moved = 1; round < 50 && moved > 0.01; round++) {
    const gradient = new Float64Array(size)
    const hessian = Array.from({ length: size }, () => new Float64Array(size))
    for (const row of rows) addLoss(row, weights, gradient, hessian)
    for (const curve of curves) addStiffness(curve, weights, gradient, hessian)
    // Pull each category's weight toward 0, which is the weight of the usual category.
    for (let place = firstLevel; place < size; place++) {
      gradient[place]! += stiffnessAt(weights[place]!) * weights[place]!
      hessian[place]![place]! += stiffnessAt(weights[place]!)
    }
    const step = solve(hessian, gradient)
    moved = Math.max(...step.map(Math.abs))
    // A whole step would overshoot at first, since a few orders have nearly all the fraud.
    for (let index = 0; index < size; index++) weights[index]! -= step[index]! / Math.max(1, moved)
    onRound()
  }
  const weightAt = (place: number | undefined): number => (place === undefined ? 0 : rounded(weights[place]!))
  return {
    bias: weightAt(0),
    curves: curves.map(({ input, x, first }) => ({
      input,
      x,
      y: x.map((_, knot) => weightAt(first + knot)),
    })),
    categories: levels.map(({ input, places, other, missing }) => ({
      input,
      weights: Array.from(places, ([category, place]) => [category, weightAt(place)] as const),
      other: weightAt(other),
      missing: weightAt(missing),
    })),
  }
}

function namesIn(samples: readonly Sample[]): string[] {
  const counts = new Map<string, number>()
  for (const { inputs } of samples) for (const name in inputs) counts.set(name, (counts.get(name) ?? 0) + 1)
  return [...counts.keys()]
    .filter(name => !name.startsWith(shopPrefix) || counts.get(name)! >= samplesMin)
    .sort()
}

/**
 * Chooses the categories of an input that get weights. Returns an empty list for an input that is always a number, or
 * always the same.
 * @param addWeight returns the new weight's place
 */
function levelsOf(samples: readonly Sample[], input: string, addWeight: () => number): Levels[] {
  const counts = new Map<string, number>()
  let [numbers, missing] = [0, 0]
  for (const { inputs } of samples) {
    const value = inputs[input]
    if (typeof value === 'string') counts.set(value, (counts.get(value) ?? 0) + 1)
    else if (value === undefined) missing++
    else numbers++
  }
  const common = [...counts]
    .filter(([, count]) => count >= samplesMin)
    .sort((a, b) => b[1] - a[1])
    .slice(0, categoriesMax)
  const other = common.reduce((rest, [, count]) => rest - count, samples.length - numbers - missing)
  const sizes = [...common.map(([, count]) => count), other, missing]
  // `usual` is the index in `sizes` of the group whose weight stays 0, which is the largest group. An input with enough
  // numbers is usual at their median instead, so -1 lets every group have a weight.
  const usual = numbers >= samplesMin ? -1 : sizes.indexOf(Math.max(...sizes))
  const places = sizes.map((count, index) =>
    index === usual || count < samplesMin ? undefined : addWeight(),
  )
  if (places.every(place => place === undefined)) return []
  const named = new Map(common.map(([category], index) => [category, places[index]]))
  return [{ input, places: named, other: places.at(-2), missing: places.at(-1) }]
}

/** Chooses the knots of each input's curve. An input that hardly varies gets no curve. */
function knotsOf(samples: readonly Sample[], names: readonly string[]): Knots[] {
  const kinds = [false, true].map(isFraud => samples.filter(sample => sample.isFraud === isFraud))
  // The number of weights so far. Place 0 is the bias.
  let size = 1
  return names.flatMap(input => {
    const [good = [], frauds = []] = kinds.map(kind =>
      Float64Array.from(
        kind.map(({ inputs }) => inputs[input]).filter(value => typeof value === 'number'),
      ).sort(),
    )
    // The value at a quantile. If there are no values, it gives an empty list, which `flat` drops.
    const at = (values: ArrayLike<number>, share: number) => values[Math.floor(share * values.length)] ?? []
    const shares = input.startsWith(shopPrefix) ? shopQuantiles : quantiles
    const knots = [
      shares.good.map(share => at(good, share)),
      shares.fraud.map(share => at(frauds, share)),
    ].flat(2)
    const x = [...new Set(knots)].sort((a, b) => a - b)
    if (x.length < 2 || good.length === 0) return []
    size += x.length
    return { input, x, first: size - x.length, usual: x.indexOf(good[Math.floor(good.length / 2)]!) }
  })
}

/**
 * The weights that a sample depends on, in ascending order, and how much: the bias, up to two knots of each curve,
 * and its categories.
 */
function rowOf({ inputs, isFraud, weight }: Sample, curves: readonly Knots[], levels: readonly Levels[]) {
  const [columns, shares] = [[0], [1]]
  for (const { input, x, first, usual } of curves) {
    const value = inputs[input]
    if (typeof value !== 'number') continue
    // Here `place` is a position among the knots. At 1.25, knot 1 gets a share of 0.75, and knot 2 a share of 0.25.
    const place = placeAmong(x, value)
    for (let knot = Math.floor(place); knot <= Math.ceil(place); knot++) {
      if (knot === usual) continue
      columns.push(first + knot)
      shares.push(1 - Math.abs(place - knot))
    }
  }
  for (const { input, places, other, missing } of levels) {
    const value = inputs[input]
    if (typeof value === 'number') continue
    const place = value === undefined ? missing : places.has(value) ? places.get(value) : other
    if (place === undefined) continue
    columns.push(place)
    shares.push(1)
  }
  return {
    columns: Uint32Array.from(columns),
    shares: Float32Array.from(shares),
    label: Number(isFraud),
    weight,
  }
}

/** Adds one sample's loss to the gradient and the Hessian. Only the lower triangle of the Hessian is filled. */
function addLoss(
  { columns, shares, label, weight }: ReturnType<typeof rowOf>,
  weights: Float64Array,
  gradient: Float64Array,
  hessian: Float64Array[],
): void {
  let z = 0
  for (let i = 0; i < columns.length; i++) z += weights[columns[i]!]! * shares[i]!
  const probability = 1 / (1 + Math.exp(-z))
  for (let i = 0; i < columns.length; i++) {
    gradient[columns[i]!]! += weight * (probability - label) * shares[i]!
    const line = hessian[columns[i]!]!
    const scale = weight * probability * (1 - probability) * shares[i]!
    for (let j = 0; j <= i; j++) line[columns[j]!]! += scale * shares[j]!
  }
}

/**
 * Adds the pull between a curve's neighboring knots to the gradient and the Hessian. Also holds the usual knot at 0.
 */
function addStiffness(
  { x, first, usual }: Knots,
  weights: Float64Array,
  gradient: Float64Array,
  hessian: Float64Array[],
): void {
  hessian[first + usual]![first + usual]! += 1e12
  for (let knot = first + 1; knot < first + x.length; knot++) {
    const distance = weights[knot]! - weights[knot - 1]!
    const stiffness = stiffnessAt(distance)
    const pull = stiffness * distance
    gradient[knot]! += pull
    gradient[knot - 1]! -= pull
    hessian[knot]![knot]! += stiffness
    hessian[knot - 1]![knot - 1]! += stiffness
    hessian[knot]![knot - 1]! -= stiffness
  }
}

/** Solves `a x = b` in place, by the Cholesky decomposition of the lower triangle. */
function solve(a: Float64Array[], b: Float64Array): Float64Array {
  for (const [i, row] of a.entries()) {
    for (let j = 0; j <= i; j++) {
      let sum = row[j]!
      for (let k = 0; k < j; k++) sum -= row[k]! * a[j]![k]!
      row[j] = i === j ? Math.sqrt(sum) : sum / a[j]![j]!
    }
    for (let k = 0; k < i; k++) b[i]! -= row[k]! * b[k]!
    b[i]! /= row[i]!
  }
  for (let i = a.length - 1; i >= 0; i--) {
    for (let k = i + 1; k < a.length; k++) b[i]! -= a[k]![i]! * b[k]!
    b[i]! /= a[i]![i]!
  }
  return b
}
