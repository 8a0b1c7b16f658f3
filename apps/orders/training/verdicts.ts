/**
 * How the present model and the conditions of REVIEW_IF have done on all orders. Unlike the comparison, this needs no
 * training and no labels.
 */
import type { Condition } from '../actors/common/purchase.ts'
import { formatCondition } from '../actors/fraud/conditions.ts'
import { scoreCurves, shopPrefix } from '../actors/fraud/curves.ts'
import { stricter } from '../actors/fraud/scoring.ts'
import { daysOf, type Example, type Score } from './examples.ts'
import { count } from './report.ts'
import { applySettings, conditionsOf, type Ruling } from './rules.ts'
import type { Training } from './training.ts'

type Source = Pick<Training, 'options' | 'examples' | 'present'>

/** What has become of an order. Each outcome is a group of rows in the table of verdicts. */
const outcomes = ['frauds', 'good orders', 'too young for a label', 'no money kept'] as const
type Outcome = (typeof outcomes)[number]

export interface JudgedOrder extends Ruling {
  readonly example: Example
  readonly outcome: Outcome
  /** The present model's own decision, before the settings. */
  readonly modelDecision: Score['decision']
}

export interface Verdicts {
  readonly conditions: readonly Condition[]
  /** Oldest first. */
  readonly orders: readonly JudgedOrder[]
}

const verbs = { reject: 'rejected', review: 'reviewed', accept: 'accepted' }

/** @param labeledUntil later orders are too young to count as good */
export function judgeOrders(source: Source, labeledUntil: number): Verdicts {
  const { examples, present } = source
  // A model looks too good on the orders that it has learned.
  const trainedUntil = Date.parse(present?.trainedUntil ?? '') || Number.NEGATIVE_INFINITY
  // A bot's orders count here, since a shop wants to know whether its conditions would stop that bot.
  const orders = [...examples.list, ...examples.rejectedInBulk]
    .filter(({ at }) => at > trainedUntil)
    .sort((a, b) => a.at - b.at)
    .map(example => {
      const modelDecision = decide(source, example)
      const outcome = findOutcome(example, labeledUntil)
      return { example, outcome, modelDecision, ...applySettings(source, example, modelDecision) }
    })
  return { conditions: conditionsOf(source), orders }
}

/**
 * Returns the present model's decision. Without a model file, that is the decision that the service has recorded, or
 * else the bundled model's. With a file, the bundled model also has a say unless FRAUD_BUNDLED is off.
 */
function decide({ options, examples, present }: Source, example: Example): Score['decision'] {
  if (!present) return (example.recorded ?? example.bundled).decision
  const own = scoreCurves(present, examples.inputsOf(example))
  return (options.withBundled ? stricter<Score>(own, example.bundled) : own).decision
}

function findOutcome({ isKnownFraud, isFraud, at }: Example, labeledUntil: number): Outcome {
  if (isKnownFraud) return 'frauds'
  if (at > labeledUntil) return 'too young for a label'
  // An order that is old enough has no label if the shop has kept no money, since no chargeback could have come.
  return isFraud === false ? 'good orders' : 'no money kept'
}

export function formatVerdicts({ examples, present }: Source, { orders }: Verdicts): string {
  const lines = outcomes.flatMap(outcome => {
    const group = orders.filter(order => order.outcome === outcome)
    if (group.length === 0) return []
    return Object.entries(verbs).map(([decision, verb]) => {
      const found = group.filter(({ modelDecision }) => modelDecision === decision)
      const amount = found.reduce((sum, { example }) => sum + example.amount, 0)
      const share = `${count((100 * found.length) / group.length, 1)} %`
      return formatLine(`${verb}: ${outcome}`, count(found.length), share, count(amount, 2))
    })
  })
  const model = present?.name ?? (orders[0]?.example.recorded ? 'recorded' : 'bundled')
  const which =
    orders.length < examples.list.length + examples.rejectedInBulk.length ? ' after its training' : ''
  const title = `The verdicts of the present model (${model}) on the ${count(orders.length)} orders${which}:`
  return [title, formatLine('', 'orders', 'share', 'amount'), ...lines].join('\n')
}

function formatLine(label: string, orders: string, share: string, amount: string): string {
  return `  ${label.padEnd(32)} ${orders.padStart(10)} ${share.padStart(9)} ${amount.padStart(18)}`
}

/** Returns a table of the orders that each condition would have sent to a person. */
export function formatConditions({ examples }: Source, { conditions, orders }: Verdicts): string {
  const reviewed = orders.filter(({ decision, matches }) => decision === 'review' && matches.length > 0)
  const days = daysOf(orders.map(({ example }) => example))
  function countOrders(label: string, group: readonly JudgedOrder[]): string[] {
    const frauds = group.filter(({ outcome }) => outcome === 'frauds').length
    const good = group.filter(({ outcome }) => outcome === 'good orders').length
    return [
      label,
      count(frauds),
      count(good),
      count(group.length - frauds - good),
      count(group.length / days, 1),
    ]
  }
  const rows = [
    ['', 'frauds', 'good orders', 'no label', 'a day'],
    ...conditions.map(condition =>
      countOrders(
        formatCondition(condition),
        reviewed.filter(({ matches }) => matches.includes(condition)),
      ),
    ),
    countOrders('any condition', reviewed),
    countOrders(
      'of these, the model accepts',
      reviewed.filter(({ modelDecision }) => modelDecision === 'accept'),
    ),
  ]
  const width = Math.max(...rows.map(([label]) => label!.length))
  const lines = rows.map(
    ([label, ...cells]) => `  ${label!.padEnd(width)}${cells.map(cell => cell.padStart(13)).join('')}`,
  )
  const inputs = new Set(conditions.map(({ input }) => input))
  const missing = [...inputs].filter(input => !examples.names.includes(input))
  return [
    'The orders that REVIEW_IF would have sent to a person (rejected orders are not counted):',
    ...lines,
    ...missing.map(explainMissingInput),
  ].join('\n')
}

function explainMissingInput(input: string): string {
  const flag = input.startsWith(shopPrefix)
    ? `--inputs ${input.slice(shopPrefix.length)}`
    : `--signals ${input.split('.')[0]}`
  return `No order has the input ${input}. For a file, name its column with ${flag}=COLUMN`
}
