/** What the shop's settings REVIEW_FROM_AMOUNT and REVIEW_IF would have made of a model's decision on a past order. */
import type { Condition } from '../actors/common/purchase.ts'
import { conditionHolds } from '../actors/fraud/conditions.ts'
import { convertAmount } from '../input/currencies.ts'
import { convertCondition } from '../service/intake/currency.ts'
import type { Example, Score } from './examples.ts'
import type { Training } from './training.ts'

type Source = Pick<Training, 'options' | 'examples'>

export interface Ruling {
  readonly decision: Score['decision']
  /** The order's amount reaches REVIEW_FROM_AMOUNT. */
  readonly isLarge: boolean
  /** The conditions of REVIEW_IF that the order meets. */
  readonly matches: readonly Condition[]
}

/** Returns the command's own REVIEW_IF, or else the one that the service's latest order has recorded. */
export function conditionsOf({ options, examples }: Source): readonly Condition[] {
  return options.reviewIf ?? examples.recordedConditions
}

/**
 * Applies the settings to a model's decision, with the same precedence as the service. Unlike the service, it ignores
 * marks and REVIEW_AFTER_FRAUD.
 */
export function applySettings(source: Source, example: Example, modelDecision: Score['decision']): Ruling {
  // The service rejects an underpaid order by a fixed rule, whatever the model and the settings say.
  if (example.recorded?.rule === 'underpaid') return { decision: 'reject', isLarge: false, matches: [] }

  const { currencies, reviewFromAmount = Number.POSITIVE_INFINITY, reviewIf } = source.options
  const isLarge = example.amount >= convertAmount(reviewFromAmount, currencies?.[0], example.currency)
  const limitCurrency = reviewIf ? currencies?.[0] : source.examples.recordedCurrency
  const conditions = conditionsOf(source)
  const inputs = conditions.length > 0 ? source.examples.inputsOf(example) : {}
  const matches = conditions.filter(condition =>
    conditionHolds(convertCondition(condition, limitCurrency, example.currency), inputs),
  )
  // A large order goes to a person even if the model rejects it. A matching condition does not overrule a rejection.
  const needsPerson = isLarge || (matches.length > 0 && modelDecision !== 'reject')
  return { decision: needsPerson ? 'review' : modelDecision, isLarge, matches }
}
