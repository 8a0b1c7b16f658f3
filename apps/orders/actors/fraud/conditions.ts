/**
 * The conditions of the setting REVIEW_IF, with which a shop says which orders a person should see. Each purchase
 * records the conditions under which it came, so a change of the setting changes no replay.
 */

import type { Condition } from '../common/purchase.ts'
import type { Inputs } from './curves.ts'
import type { Reason } from './scoring.ts'

/** Returns the condition as REVIEW_IF spells it, for example `shop:radar>=65`. */
export function formatCondition({ input, operator, value }: Condition): string {
  return `${input}${operator}${value}`
}

/** A missing input never matches, and neither does a text that is compared by `>=` or `<=`. */
export function conditionHolds({ input, operator, value }: Condition, inputs: Inputs): boolean {
  const actual = inputs[input]
  if (operator === '=') return actual === value
  if (typeof actual !== 'number') return false
  return operator === '>=' ? actual >= value : actual <= value
}

/** Returns a reason for each condition that holds, with the input and the value that this order has. */
export function explainMatches(conditions: readonly Condition[], inputs: Inputs): Reason[] {
  return conditions
    .filter(condition => conditionHolds(condition, inputs))
    .map(condition => {
      const actual = inputs[condition.input]
      return {
        signal: condition.input,
        // A condition overrules the decision, and adds nothing to the probability of fraud.
        weight: 0,
        ...(typeof actual === 'number' ? { value: actual } : { category: actual }),
        condition: formatCondition(condition),
      }
    })
}
