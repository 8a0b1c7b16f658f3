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

  async function pay(isKeySpent: boolean): Promise<PaidRefund> {
    // Stripe forgets an idempotency key after a day, but not the metadata.
    let left = intent.amount_received
    for await (const refund of stripe.refunds.list({ payment_intent, limit: 100 })) {
      if (refund.metadata?.perdure_call === call && refund.metadata.perdure_key === key)
        return answerOf(refund)
      if (!hasFailed(refund)) left -= refund.amount
    }
    const amount = Math.min(toMinorUnits(wanted, currency), left)
    if (amount <= 0) return nothing
    // The key guards against an earlier request that is still on its way. As a hash, any order's id fits the header.
    const idempotencyKey = hash('sha256', `${payment_intent}:${call}:${key}`)
    const options = isKeySpent && amount === left ? undefined : { idempotencyKey }
    try {
      return answerOf(await stripe.refunds.create({ payment_intent, amount, metadata }, options))
    } catch (error) {
      if (!(error instanceof Stripe.errors.StripeError)) throw error
      if (error.code === 'charge_disputed' || error.code === 'refund_disputed_payment')
        return { ...nothing, isDisputed: true }
      // Stripe repeats these answers for the key. All that is left needs none, since it cannot be paid twice.
      const isRepeated = error.statusCode === 400 || error.statusCode === 500
      if (isRepeated && !isKeySpent && amount === left) return await pay(true)
      throw error
    }
  }
  return await pay(false)
}
