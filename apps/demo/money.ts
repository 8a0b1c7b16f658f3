/**
 * Checks that the money is right: compares the gateway's ledger with the final state and the amount of each order.
 */
import type { OrderPayment } from '../orders/actors/order/events.ts'
import { isPaidFor } from './order-state.ts'

export interface MoneyFindings {
  /** Orders for which the shop has received too much or too little. */
  readonly misplaced: number
  /** Those of them that were cancelled or rejected without a refund. */
  readonly cancelledUnrefunded: number
}

/**
 * All three maps are by order id.
 * @param amounts what each order costs, in the shop's currency
 * @param kept the charges minus the refunds of each order, according to the gateway's ledger
 */
export function findMoney(
  states: ReadonlyMap<string, string>,
  amounts: ReadonlyMap<string, number>,
  kept: ReadonlyMap<string, number>,
): MoneyFindings {
  // Money that was kept for an unknown order is misplaced too.
  let misplaced = [...kept.keys()].filter(orderId => !states.has(orderId)).length
  let cancelledUnrefunded = 0
  for (const [orderId, state] of states) {
    const due = isPaidFor(state) ? (amounts.get(orderId) ?? 0) : 0
    const found = kept.get(orderId) ?? 0
    if (found !== due) misplaced++
    if (found > 0 && (state === 'cancelled' || state === 'rejected')) cancelledUnrefunded++
  }
  return { misplaced, cancelledUnrefunded }
}

/** Sum of the payments of a purchase, in the shop's currency. */
export function paymentsIn(payments: readonly OrderPayment[]): number {
  return payments.reduce((sum, { value }) => sum + Math.round(value * 100), 0) / 100
}
