/**
 * How long a review may take. The delay `reviewTerm` is a constant in the structure of stored orders, and as a function
 * it would keep them from being reset or rolled back. So an order with a term of its own replaces that delay's timer.
 */
import { enqueueActions } from 'xstate'
import type { MachineEvent } from './conclusions.js'
import type { OrderContext } from './context.js'
import { until } from './until.js'

/** XState's id for that timer, and the type of its event. Leaving the state cancels the timer by this id. */
export const reviewTimerId = 'xstate.after.reviewTerm.order.open.stage.reviewing'

/** Whether an open review still has the default timer, although its purchase has another term. */
export function needsOwnTimer({ review, purchase }: OrderContext): boolean {
  const isOpen = review !== undefined && review.answer === undefined
  return isOpen && review.dueAt === undefined && purchase?.intake?.reviewMs !== undefined
}

export const startOwnTimer = enqueueActions<
  OrderContext,
  MachineEvent,
  undefined,
  MachineEvent,
  never,
  never,
  never,
  never,
  never
>(({ context: { review, purchase }, enqueue }) => {
  // `askedAt` lies ahead if the shop's clock does.
  const dueAt = Math.min(review!.askedAt, Date.now()) + purchase!.intake!.reviewMs!
  enqueue.assign({ review: { ...review!, dueAt } })
  enqueue.cancel(reviewTimerId)
  enqueue.raise({ type: reviewTimerId } as never, { id: reviewTimerId, delay: until(dueAt) })
})
