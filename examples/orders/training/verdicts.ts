/** How the present model has done on all orders. Unlike the comparison, it needs no training and no labels. */
import { scoreCurves } from '../actors/fraud/curves.js'
import { stricter } from '../actors/fraud/scoring.js'
import type { Example, Score } from './examples.js'
import { count } from './report.js'
import type { Training } from './training.js'

type Source = Pick<Training, 'options' | 'examples' | 'present'>

const verbs = { reject: 'rejected', review: 'reviewed', accept: 'accepted' }

function decide({ options, examples, present }: Source, example: Example): Score['decision'] {
  if (!present) return (example.recorded ?? example.bundled).decision
  const own = scoreCurves(present, examples.inputsOf(example))
  return (options.withBundled ? stricter<Score>(own, example.bundled) : own).decision
}

/** @param labeledUntil later orders are too young for a label */
export function formatVerdicts(source: Source, labeledUntil: number): string {
  const { examples, present } = source
  // A model looks too good on the orders that it has learned.
  const trainedUntil = Date.parse(present?.trainedUntil ?? '') || Number.NEGATIVE_INFINITY
  const orders = examples.list.filter(({ at }) => at > trainedUntil)
  const groups = {
    frauds: orders.filter(({ isFraud }) => isFraud),
    'good orders': orders.filter(({ isFraud }) => isFraud === false),
    'too young for a label': orders.filter(({ at }) => at > labeledUntil),
    'no money kept': orders.filter(({ at, isFraud }) => at <= labeledUntil && isFraud === undefined),
  }
  const lines = Object.entries(groups).flatMap(([name, group]) => {
    if (group.length === 0) return []
    const decisions = group.map(example => decide(source, example))
    return Object.entries(verbs).map(([decision, verb]) => {
      const found = group.filter((_, index) => decisions[index] === decision)
      const amount = found.reduce((sum, example) => sum + example.amount, 0)
      const share = `${count((100 * found.length) / group.length, 1)} %`
      return formatLine(`${verb}: ${name}`, count(found.length), share, count(amount, 2))
    })
  })
  const model = present?.name ?? (orders[0]?.recorded ? 'recorded' : 'bundled')
  const which = orders.length < examples.list.length ? ' after its training' : ''
  const title = `The verdicts of the present model (${model}) on the ${count(orders.length)} orders${which}:`
  return [title, formatLine('', 'orders', 'share', 'amount'), ...lines].join('\n')
}

function formatLine(label: string, orders: string, share: string, amount: string): string {
  return `  ${label.padEnd(32)} ${orders.padStart(10)} ${share.padStart(9)} ${amount.padStart(18)}`
}
