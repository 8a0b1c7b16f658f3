/** The state of an order, in words for the staff. */
import type { StateValue } from 'xstate'
import { unreversedChargebacks } from '../../actors/after-sale/context.ts'
import type { OrderFile } from './open-cases.ts'

/** Such as `awaiting carrier, charged back`. */
export function stateInWords({ order, afterSale }: OrderFile): string {
  const words = stageOf(order?.value ?? 'deleted').replace(/[A-Z]/g, letter => ` ${letter.toLowerCase()}`)
  return afterSale && unreversedChargebacks(afterSale).length > 0 ? `${words}, charged back` : words
}

/**
 * Returns the name of the order's stage: `awaitingPayment` for `{ open: { stage: 'awaitingPayment', … } }`. For any
 * other state with substates, it returns the name of the outer state.
 */
function stageOf(value: StateValue): string {
  if (typeof value === 'string') return value
  const inner = value.open ?? value.stage
  return inner ? stageOf(inner) : Object.keys(value)[0]!
}
