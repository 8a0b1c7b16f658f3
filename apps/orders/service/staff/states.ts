/** The state of an order, in words for the staff. */
import type { StateValue } from 'xstate'
import { unreversedChargebacks } from '../../actors/after-sale/context.ts'
import type { OrderFile } from './open-cases.ts'

/** The stages whose own names would mean nothing to the staff, or would mislead. */
const stageWords: Readonly<Record<string, string>> = {
  enriching: 'being checked for fraud',
  enrichingWithSignals: 'being checked for fraud',
  assessing: 'being checked for fraud',
  reviewing: 'waiting for a review',
  notifying: 'mailing the confirmation',
  compensating: 'being canceled',
}

/** Such as `awaiting carrier, charged back`. */
export function stateInWords({ order, afterSale, purchase }: OrderFile): string {
  const missing = purchase ? 'deleted' : 'unknown'
  const stage = order ? stageOf(order.value) : missing
  const words = stageWords[stage] ?? stage.replace(/[A-Z]/g, letter => ` ${letter.toLowerCase()}`)
  return afterSale && unreversedChargebacks(afterSale).length > 0 ? `${words}, charged back` : words
}

/**
 * Returns the name of the order's stage: `awaitingPayment` for `{ open: { stage: 'awaitingPayment', … } }`. For any
 * other state with substates, it returns the name of the outer state.
 */
export function stageOf(value: StateValue): string {
  if (typeof value === 'string') return value
  const inner = value.open ?? value.stage
  return inner ? stageOf(inner) : Object.keys(value)[0]!
}
