/** What the command prints: the parts of the data, and how each model does on the test part. */
import { shopPrefix, type TrainedModel } from '../actors/fraud/curves.ts'
import type { Estimate, Figure, Result } from './comparison.ts'
import { type Example, labeled } from './examples.ts'

export const count = (value: number, digits = 0): string =>
  value.toLocaleString('en-US', { minimumFractionDigits: digits, maximumFractionDigits: digits })
const day = (example: Example | undefined): string => new Date(example?.at ?? 0).toISOString().slice(0, 10)
const isFraud = (example: Example): boolean => example.isFraud === true

export function describePart(examples: readonly Example[]): string {
  const known = labeled(examples)
  return `${count(known.length)} orders from ${day(known[0])} to ${day(known.at(-1))}, with ${count(known.filter(isFraud).length)} frauds`
}

/** Says which signals and `riskInputs` a model uses, so that the shop knows what its purchases must have. */
export function describeSignals({
  curves,
  categories = [],
}: Pick<TrainedModel, 'curves' | 'categories'>): string {
  // A signal's inputs are named like `card.ordersDay`, which gives the signal `card`. A name without a dot gives none.
  const names = new Set(curves.flatMap(({ input }) => input.split('.').slice(0, -1)))
  const kinds = new Map([
    ...categories.map(({ input }) => [input, 'category'] as const),
    ...curves.map(({ input }) => [input, 'number'] as const),
  ])
  // The inputs that come from a purchase's `riskInputs` are those whose names begin with `shopPrefix`.
  const inputs = [...kinds]
    .filter(([input]) => input.startsWith(shopPrefix))
    .map(([input, kind]) => `${input.slice(shopPrefix.length)} (${kind})`)
  const signals =
    names.size > 0
      ? `The model uses these signals, which purchases must have under the same names: ${[...names].join(', ')}.`
      : "The model uses no signals. A file's columns are signals only if --signals names them."
  return inputs.length > 0
    ? `${signals}\nThe model uses these riskInputs: ${inputs.sort().join(', ')}.`
    : signals
}

export function describeGain({ value, low, high }: Estimate): string {
  const verdict =
    low > 0 ? 'better' : high < 0 ? 'NOT CLEARLY BETTER, and probably WORSE,' : 'NOT CLEARLY BETTER'
  return `The new model is ${verdict} than the present one: it gains ${count(value, 3)} in average precision (${count(low, 3)} to ${count(high, 3)}).`
}

export function formatFigure({ value, low, high, digits, whole }: Figure): [value: string, interval: string] {
  const share = whole === undefined ? '' : ` (${count((100 * value) / (whole || 1), 1)} %)`
  return [count(value, digits) + share, `${count(low, digits)} to ${count(high, digits)}`]
}

/** A column for each model, and two lines for each figure. */
export function formatTable(results: readonly Result[]): string {
  const columns = results.map(({ name, figures }) => {
    const cells = [name, ...figures.flatMap(formatFigure)]
    const width = Math.max(16, ...cells.map(cell => cell.length)) + 2
    return cells.map(cell => cell.padStart(width))
  })
  const labels = ['', ...results[0]!.figures.flatMap(({ label }) => [label, ''])]
  return labels.map((label, row) => label.padEnd(28) + columns.map(cells => cells[row]).join('')).join('\n')
}
