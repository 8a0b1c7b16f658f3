/**
 * Simulates the person who reviews doubtful orders. An order gets the same answer in every run. Some get none, so that
 * their deadline passes.
 */
import { hash } from 'node:crypto'
import type { ReviewAnswer } from '../orders/actors/order/events.ts'

const minuteMs = 60_000

/** Percentages of approved and of refused orders. */
const approvedShare = 50
const refusedShare = 35

/** The answer to a review requested at `askedAt`; undefined for none. */
export function reviewAnswer(orderId: string, askedAt: number): ReviewAnswer | undefined {
  // Two bytes of the id's hash stand in for random numbers from 0 to 255: `chance` picks the answer, and `wait` is the
  // number of minutes that the answer takes beyond five.
  const [chance = 0, wait = 0] = hash('sha256', orderId, 'buffer')
  const drawn = (chance * 100) / 256
  const at = askedAt + (5 + wait) * minuteMs
  if (drawn < approvedShare) return { type: 'APPROVE', at, by: 'ann' }
  if (drawn < approvedShare + refusedShare)
    return { type: 'REFUSE', at, by: 'ann', reason: 'the customer could not be reached' }
  return undefined
}

/** Command id of the answer. It is derived from the order id, since an order is reviewed only once. */
export function reviewAnswerId(orderId: string): string {
  return `${orderId}:review`
}
