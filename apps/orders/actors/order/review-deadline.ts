/**
 * Gives a review the time that the shop has set for it.
 *
 * The delay `reviewTerm` is a constant, and so is part of the machine's structure. Turning it into a function would
 * change that structure, and stored orders could then be neither reset nor rolled back. So an order whose purchase has
 * a term of its own cancels the timer of that delay, and starts another under the same id.
 */
import { enqueueActions } from 'xstate'
import type { MachineEvent } from './conclusions.ts'
import type { OrderContext } from './context.ts'
import { until } from './until.ts'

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
  // `askedAt` follows the times in the shop's messages, so it lies in the future if the shop's clock is ahead.
  const dueAt = Math.min(review!.askedAt, Date.now()) + purchase!.intake!.reviewMs!
  enqueue.assign({ review: { ...review!, dueAt } })
  enqueue.cancel(reviewTimerId)
  enqueue.raise({ type: reviewTimerId } as never, { id: reviewTimerId, delay: until(dueAt) })
})
