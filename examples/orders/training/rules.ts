/** What the shop's settings REVIEW_FROM_AMOUNT and REVIEW_IF would have made of a model's decision on a past order. */
import { type Condition, conditionHolds } from '../actors/fraud/conditions.js'
import type { Example, Score } from './examples.js'
import type { Training } from './training.js'

export interface Ruling {
  readonly decision: Score['decision']
  /** The order's amount reaches REVIEW_FROM_AMOUNT. */
  readonly isLarge: boolean
  /** The conditions of REVIEW_IF that the order meets. */
  readonly matches: readonly Condition[]
}

/** The precedence is that of `applyRules` in the service. Marks and REVIEW_AFTER_FRAUD are left out. */
export function applySettings(
  { options, examples }: Pick<Training, 'options' | 'examples'>,
  example: Example,
  modelDecision: Score['decision'],
  conditions: readonly Condition[] = options.reviewIf ?? [],
): Ruling {
  const isLarge = example.amount >= (options.reviewFromAmount ?? Number.POSITIVE_INFINITY)
  const inputs = conditions.length > 0 ? examples.inputsOf(example) : {}
  const matches = conditions.filter(condition => conditionHolds(condition, inputs))
  const needsPerson = isLarge || (matches.length > 0 && modelDecision !== 'reject')
  return { decision: needsPerson ? 'review' : modelDecision, isLarge, matches }
}
