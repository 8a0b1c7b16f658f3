/** Pays a refund at Stripe once, however often and however late its call is repeated. */
import { hash } from 'node:crypto'
import Stripe from 'stripe'
import { fromMinorUnits, toMinorUnits } from './amounts.ts'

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
  /** Why the payment takes no refund. */
  readonly obstacle?: 'disputed' | 'not refundable'
}

const nothing: PaidRefund = { refundId: 'none', paidAmount: 0 }

export const hasFailed = ({ status }: Stripe.Refund): boolean => status === 'failed' || status === 'canceled'

/**
 * Lists an intent's refunds, oldest first. Stripe's charge has their sum, but reading it would need a further
 * permission for the secret key.
 */
export async function listRefunds(
  stripe: Stripe,
  { id, status }: Stripe.PaymentIntent,
): Promise<Stripe.Refund[]> {
  if (status !== 'succeeded') return []
  const refunds: Stripe.Refund[] = []
  for await (const refund of stripe.refunds.list({ payment_intent: id, limit: 100 })) refunds.push(refund)
  return refunds.reverse()
}

const leftOf = (intent: Stripe.PaymentIntent, refunds: readonly Stripe.Refund[]): number =>
  refunds.reduce((left, refund) => (hasFailed(refund) ? left : left - refund.amount), intent.amount_received)

/**
 * Whether the refunds add up to exactly the captured amount. An API before 2025-03-31 also reports the freed rest of a
 * hold as a refund. The sum may then exceed the captured amount, and that does not count as a full refund.
 */
export const isRefundedInFull = (intent: Stripe.PaymentIntent, refunds: readonly Stripe.Refund[]): boolean =>
  refunds.length > 0 && leftOf(intent, refunds) === 0

/**
 * Whether Stripe has refused the refund for good. After any other error, such as a rate limit or a conflict of keys,
 * the refund may still be paid.
 */
const isRefusal = (error: unknown): boolean =>
  error instanceof Stripe.errors.StripeInvalidRequestError &&
  error.statusCode === 400 &&
  error.rawType === 'invalid_request_error'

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

  /**
   * Makes one attempt, and a second if Stripe would only repeat the first one's error.
   * @param keysAnswer in the second attempt, the error that Stripe would repeat for the idempotency key
   */
  async function pay(keysAnswer?: Error & { readonly code?: string }): Promise<PaidRefund> {
    // Stripe forgets an idempotency key after a day, but not the metadata.
    const refunds = await listRefunds(stripe, intent)
    const own = refunds.findLast(
      one => one.metadata?.perdure_call === call && one.metadata.perdure_key === key,
    )
    if (own) return answerOf(own)
    const left = leftOf(intent, refunds)
    const amount = Math.min(toMinorUnits(wanted, currency), left)
    if (amount <= 0) return nothing
    // In a second attempt, a partial refund is not sent again. Its key would get the same refusal, and without the key
    // it could be paid twice.
    if (amount < left && isRefusal(keysAnswer)) {
      console.warn(`Stripe has refused a refund of ${payment_intent}: ${keysAnswer?.code ?? 'see its logs'}.`)
      return nothing
    }
    // The key guards against an earlier request that is still on its way. As a hash, any order's id fits the header.
    const idempotencyKey = hash('sha256', `${payment_intent}:${call}:${key}`)
    // The second attempt at all that is left needs no key, since Stripe refunds no more than it has captured.
    const options = keysAnswer && amount === left ? undefined : { idempotencyKey }
    try {
      return answerOf(await stripe.refunds.create({ payment_intent, amount, metadata }, options))
    } catch (error) {
      if (!(error instanceof Stripe.errors.StripeError)) throw error
      if (error.code === 'charge_disputed' || error.code === 'refund_disputed_payment')
        return { ...nothing, obstacle: 'disputed' }
      if (error.code === 'charge_not_refundable') return { ...nothing, obstacle: 'not refundable' }
      // Stripe stores these errors, and repeats them for the same key, so a retry of the call would not help. Make the
      // second attempt instead. It does not apply to a partial refund after a 500, which may have been paid.
      const isRepeated = error.statusCode === 400 || error.statusCode === 500
      if (isRepeated && !keysAnswer && (amount === left || isRefusal(error))) return await pay(error)
      throw error
    }
  }
  return await pay()
}
