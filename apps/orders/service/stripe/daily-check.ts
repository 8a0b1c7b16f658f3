/**
 * Once a day, reads the PaymentIntents for whose events the service is still waiting. Such an event may have been lost,
 * or its intent may lack the mark, which is the entry of its metadata that names the order.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type Stripe from 'stripe'
import { dayMs } from '../../actors/common/time.ts'
import { handedOverShipments } from '../../actors/order/sale.ts'
import { rethrowWithoutSecrets } from './client.ts'
import { type EventTargets, handleIntent } from './events.ts'
import { isPaymentIntent } from './payments.ts'

/** Abandoned checkouts may wait forever, so older orders are read only at the start, and then once in so many days. */
const recentDays = 30
const recentMs = recentDays * dayMs

/** Runs until the process ends. */
export async function checkPaymentsDaily(targets: EventTargets): Promise<never> {
  // `day` counts the checks that have succeeded. On day 0, 30, 60 and so on, the age of the orders has no limit.
  for (let day = 0; ;) {
    const isDone = await checkPayments(targets, day % recentDays === 0 ? undefined : recentMs).then(
      () => true,
      error => console.warn(`The daily check of payments is repeated in a minute: ${error}`),
    )
    if (isDone) day++
    await sleep(isDone ? dayMs : 60_000, undefined, { ref: false })
  }
}

async function checkPayments(targets: EventTargets, newerThanMs: number | undefined): Promise<void> {
  const { orders } = targets
  for (const payments of [orders.findAwaitedPayments(newerThanMs), orders.findUnreleasedPayments(recentMs)])
    for await (const payment of payments)
      if (isPaymentIntent(payment))
        await checkPayment(payment.orderId, payment.reference!, targets)
          .catch(rethrowWithoutSecrets)
          .catch(error => console.warn(`The payment ${payment.reference} was not checked: ${error}`))
}

async function checkPayment(orderId: string, reference: string, targets: EventTargets): Promise<void> {
  const { stripe, orders, notices, marks } = targets
  // This is no activity, so only the SDK can retry it before the next check.
  const intent = await stripe.paymentIntents.retrieve(reference, {}, { maxNetworkRetries: 5 })
  const mark = await marks.check(orderId, intent)
  if (mark === 'missing') return await checkUnmarked(orderId, intent, targets)
  // An intent that is marked for another order is left alone. In any status but these three, the intent is neither paid
  // nor canceled, so no event was missed.
  if (mark !== 'own' || !['requires_capture', 'succeeded', 'canceled'].includes(intent.status)) return
  const order = await orders.find(orderId)
  if (order === undefined) return
  // Nothing is left to do if the order has ended and the customer has the money back.
  if (order.outcome && ((await notices.checkFullRefund(orderId, intent)) || intent.status === 'canceled'))
    return

  // In release 1.2 and earlier, an order whose event was lost waited forever, so the staff may have shipped it by hand.
  // Such an order, whose purchase has no `stripeMark`, gets a case instead of going on. So does an order that a carrier
  // has already reported.
  const isUntouched =
    (await orders.findPurchase(orderId))?.intake?.stripeMark !== undefined &&
    handedOverShipments(order).length === 0
  if (isUntouched) await handleIntent(intent, targets)
  else
    await notices.reportPayment(
      orderId,
      intent,
      intent.status === 'canceled' ? 'missedCancellation' : 'missedPayment',
    )
}

/** Checks an intent that the purchase names, but that has no mark under the key that the purchase has recorded. */
async function checkUnmarked(
  orderId: string,
  intent: Stripe.PaymentIntent,
  { orders, notices }: EventTargets,
): Promise<void> {
  // The service neither captures nor releases such a hold, so it would expire unnoticed.
  if (intent.status === 'requires_capture')
    return await notices.reportPayment(orderId, intent, 'unmarkedPayment')
  if (intent.status !== 'canceled') return await notices.reportUnmarked(orderId, intent)

  // The hold is gone. While the order waits for it, its case stays open, since the staff has yet to cancel the order.
  const hasEnded = (await orders.find(orderId))?.outcome !== undefined
  if (hasEnded && (await orders.findNotices(orderId, intent.id)).length > 0)
    await notices.checkFullRefund(orderId, intent)
}
