/**
 * Turns Stripe's events into the service's messages. Events come twice and in any order, so the messages follow from
 * the status of an event's object, and include those of the events before it.
 */
import type Stripe from 'stripe'
import { fromMinorUnits } from './amounts.js'
import { orderOf, type StripeGateway } from './gateway.js'
import type { Message, Orders } from './orders.js'
import { hasFailed, type RefundMark } from './refunds.js'

export interface EventTargets {
  readonly stripe: Stripe
  readonly gateway: StripeGateway
  readonly orders: Orders
}

/** Resolves when the event's effect is durable. */
export async function handleEvent(event: Stripe.Event, targets: EventTargets): Promise<void> {
  // The objects of a connected account are not the shop's.
  if (event.account) return
  switch (event.type) {
    case 'payment_intent.amount_capturable_updated':
    case 'payment_intent.succeeded':
    case 'payment_intent.canceled':
      return await handleIntent(event.data.object, targets)
    case 'refund.created':
    case 'refund.updated':
    case 'refund.failed':
      return await sendFacts(event.data.object, factsOfRefund(event.data.object), targets)
    case 'charge.dispute.created':
    case 'charge.dispute.updated':
    case 'charge.dispute.closed':
    case 'charge.dispute.funds_withdrawn':
    case 'charge.dispute.funds_reinstated':
      return await sendFacts(event.data.object, factsOfDispute(event.data.object), targets)
  }
}

/** A checkout may leave several intents with one mark. Only those that the purchase names belong to the order. */
async function handleIntent(intent: Stripe.PaymentIntent, { gateway, orders }: EventTargets): Promise<void> {
  const orderId = orderOf(intent)
  if (orderId === undefined) return
  const { purchase, facts, outcome } = (await orders.find(orderId)) ?? {}
  const isNamed = purchase?.instruments.some(({ reference }) => reference === intent.id)
  if (intent.status === 'canceled' && isNamed && !outcome)
    return await orders.send(orderId, {
      type: 'CANCEL',
      reason: `${intent.id} was canceled, or its hold has expired`,
    })
  if (intent.status !== 'requires_capture' && intent.status !== 'succeeded') return
  if (outcome) {
    // A release that has yet to begin will see this payment by itself.
    const release = await orders.findRelease(orderId, intent.id)
    if (release && release.status !== 'failed') await gateway.release({ ...release, orderId })
  } else if ((isNamed || !purchase) && facts?.PAYMENT_APPROVED === undefined)
    // An early approval by another intent does no harm, since `charge` waits for its own.
    await orders.send(orderId, { type: 'PAYMENT_APPROVED' })
}

async function sendFacts(
  { id, payment_intent: reference }: Stripe.Refund | Stripe.Dispute,
  facts: readonly Message[],
  { stripe, orders }: EventTargets,
): Promise<void> {
  if (facts.length === 0 || typeof reference !== 'string') return
  const intent = await stripe.paymentIntents.retrieve(reference)
  const orderId = orderOf(intent)
  // Versions of the API before 2025-03-31 report a canceled hold as a refund.
  if (orderId === undefined || intent.status === 'canceled') return
  const purchase = (await orders.find(orderId))?.purchase
  if (purchase?.instruments.every(one => one.reference !== reference))
    return console.warn(
      `Stripe's ${id} is ignored, since the order '${orderId}' was not paid with ${reference}.`,
    )
  for (const fact of facts) await orders.send(orderId, Object.assign({ reference }, fact))
}

function factsOfRefund(refund: Stripe.Refund): Message[] {
  const { perdure_call: call, perdure_refund: id = refund.id }: Partial<RefundMark> = refund.metadata ?? {}
  const { currency, reason, failure_reason: failure } = refund
  const amount = fromMinorUnits(refund.amount, currency)
  const facts: Message[] = call
    ? []
    : [{ type: 'REFUNDED', id, amount, currency, reason: reason ?? 'refunded at Stripe' }]
  // What a release refunds was never counted as charged, so its failure gives nothing back to the books.
  if (hasFailed(refund))
    facts.push({
      type: 'REFUND_FAILED',
      id,
      reason: failure ?? 'canceled',
      ...(call !== 'release' && { amount }),
    })
  return facts
}

function factsOfDispute(dispute: Stripe.Dispute): Message[] {
  const { id, status, currency, reason, created } = dispute
  // An inquiry moves no money. A prevented dispute does if it was resolved by paying the customer back.
  if (status.startsWith('warning_')) return []
  if (status === 'prevented' && !dispute.balance_transactions.some(({ amount }) => amount < 0)) return []
  const amount = fromMinorUnits(dispute.amount, currency)
  const chargeback: Message = {
    type: 'CHARGEBACK',
    id,
    amount,
    currency,
    reason,
    reportedAt: created * 1_000,
  }
  // The reversal comes first, so that a dispute which is over stops no order.
  if (status === 'won') return [{ type: 'CHARGEBACK_REVERSED', id }, chargeback]
  return status === 'lost' || status === 'prevented'
    ? [chargeback, { type: 'CHARGEBACK_LOST', id }]
    : [chargeback]
}
