/** Pays a refund at Stripe once, however often and however late its call is repeated. */
import { hash } from 'node:crypto'
import Stripe from 'stripe'
import { fromMinorUnits, toMinorUnits } from './amounts.js'

/** The `metadata` by which the service knows its own refunds. */
export type RefundMark = {
  readonly perdure_call: 'refund' | 'refundPart' | 'release'
  readonly perdure_key: string
  /** The `id` of the shop's REFUND. */
  readonly perdure_refund?: string
}

export interface PaidRefund {
  readonly refundId: string
  readonly paidAmount: number
  readonly isDisputed?: boolean
}

const nothing: PaidRefund = { refundId: 'none', paidAmount: 0 }

export const hasFailed = ({ status }: Stripe.Refund): boolean => status === 'failed' || status === 'canceled'

/**
 * Pays at most what is left of the intent, and nothing while it is disputed. A refund that has failed counts as paid
 * here, since Stripe's event takes it back (events.ts).
 */
export async function payRefund(
  stripe: Stripe,
  intent: Stripe.PaymentIntent,
  wanted: number,
  metadata: RefundMark,
): Promise<PaidRefund> {
  const { id: payment_intent, currency } = intent
  const { perdure_call: call, perdure_key: key } = metadata
  const answerOf = ({ id, amount }: Stripe.Refund) => ({
    refundId: id,
    paidAmount: fromMinorUnits(amount, currency),
  })

  // Stripe forgets an idempotency key after a day, but not the metadata.
  let left = intent.amount_received
  for await (const refund of stripe.refunds.list({ payment_intent, limit: 100 })) {
    if (refund.metadata?.perdure_call === call && refund.metadata.perdure_key === key) return answerOf(refund)
    if (!hasFailed(refund)) left -= refund.amount
  }
  const amount = Math.min(toMinorUnits(wanted, currency), left)
  if (amount <= 0) return nothing

  // An earlier request may still be on its way. But Stripe cannot pay all that is left twice, and under one key it
  // would repeat a 500 for a day. The hash keeps any order's id within what the header allows.
  const options =
    amount < left ? { idempotencyKey: hash('sha256', `${payment_intent}:${call}:${key}`) } : undefined
  try {
    return answerOf(await stripe.refunds.create({ payment_intent, amount, metadata }, options))
  } catch (error) {
    const code = error instanceof Stripe.errors.StripeError ? error.code : undefined
    if (code === 'charge_disputed' || code === 'refund_disputed_payment')
      return { ...nothing, isDisputed: true }
    throw error
  }
}
