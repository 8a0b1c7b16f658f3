/** The table of an order's payments, refunds and chargebacks. */
import { html } from 'hono/html'
import {
  type AfterSale,
  failedCancellationAmount,
  isLost,
  type Refund,
} from '../../actors/after-sale/context.ts'
import { type Payment, roundToCents, sumAmounts } from '../../actors/common/money.ts'
import { paymentAt } from '../../actors/order/money.ts'
import { wasAccepted } from './cautions.ts'
import { amountText, type Html, table } from './layout.ts'
import type { Links } from './links.ts'
import type { Order, OrderFile } from './open-cases.ts'
import { stageOf } from './states.ts'

interface Row {
  readonly what: string
  /** By which the gateway knows it. */
  readonly reference?: string
  readonly amount?: number
  readonly currency?: string
  readonly status: string
  readonly reason?: string
}

const releaseWords = {
  releasing: 'being released',
  released: 'released',
  unchanged: 'left as it was when the order ended',
  failed: 'not released',
}

export function paymentsTable(file: OrderFile, links: Links): Html | undefined {
  const { afterSale, purchase } = file
  const afterSaleRows = afterSale ? [...refundRows(afterSale), ...chargebackRows(afterSale)] : []
  return table(
    ['What', 'Amount', 'Status', 'Reason'],
    [...paymentRows(file), ...cancellationRows(file), ...afterSaleRows].map(row => [
      html`${row.what}${row.reference && html`<small>${links.toPayment(row.reference)}</small>`}`,
      amountText(row.amount, row.currency ?? purchase?.currency),
      row.status,
      row.reason,
    ]),
  )
}

function paymentRows({ orderId, order, afterSale, purchase }: OrderFile): Row[] {
  // If the order was deleted, its after-sale actor still lists the charges in `sale.kept`.
  const charges = order?.context.charges ?? afterSale?.sale?.kept ?? []
  const releases = afterSale?.releases ?? []
  // If the purchase came after the order's end, its payments are known only from the releases.
  const payments: readonly Payment[] =
    purchase?.instruments.map((_, index) => paymentAt(orderId, purchase, index)) ?? releases
  return payments.map(({ key, instrument, amount, reference }) => {
    const charge = charges.find(one => one.key === key)
    const release = releases.find(one => one.key === key)
    const uncharged = release ? releaseWords[release.status] : describeMissingCharge(order)
    // The intake stores every payment of an OrderCreated as a card, whatever it is. Only the purchase of such a message
    // has `isPaymentApproved`, so `card` is shown only for a purchase without that flag.
    const isTypeKnown =
      instrument !== 'card' || (purchase !== undefined && !purchase.intake?.isPaymentApproved)
    return {
      what: isTypeKnown ? `Payment by ${instrument.replaceAll('_', ' ')}` : 'Payment',
      reference: reference ?? charge?.receiptId,
      amount,
      currency: release?.currency,
      status: charge ? 'charged' : uncharged,
      ...(purchase?.intake?.isPaidElsewhere && { reference, status: 'handled by the shop’s platform' }),
    }
  })
}

/** The gateway may have the money only if the order has come as far as its charge. */
function describeMissingCharge(order: Order | undefined): string {
  const stage = order && stageOf(order.value)
  if (stage === 'charging') return 'being charged'
  const isBeforeCharge = order !== undefined && (stage === 'awaitingPayment' || !wasAccepted(order.context))
  return isBeforeCharge
    ? 'the service has not collected it'
    : 'no charge recorded; the gateway may have the money'
}

function cancellationRows({ order, afterSale }: OrderFile): Row[] {
  const { refunded = 0, withheld = 0 } = order?.context ?? afterSale?.sale ?? {}
  const { shortfalls = [], reason } = order?.context ?? {}
  // The gateway may report later that a part of `refunded` has failed. That part gets its row from `refundRows`.
  const paid = roundToCents(refunded - (afterSale ? failedCancellationAmount(afterSale) : 0))
  return [
    { amount: paid, status: 'paid' },
    { amount: withheld, status: 'withheld because of a chargeback' },
    { amount: sumAmounts(shortfalls), status: 'not paid: the gateway refused it, or had less left' },
  ].flatMap(part => (part.amount > 0 ? { what: 'Refund by the cancellation', ...part, reason } : []))
}

/**
 * Rewords the stored problem or doubt of a refund. The stored texts must replay unchanged, and name an amount without
 * its currency, as in `only 40 is left of the charges`.
 */
export function problemInWords(problem: string, orderCurrency: string | undefined): string {
  if (problem === 'the gateway reports a failure: not given') return 'the gateway has given no reason'
  const storedAmount =
    /(?<=^only )[\d.]+(?= (is|was) left of the charges$)|(?<=^the gateway has paid only )[\d.]+$/
  return problem.replace(storedAmount, amount => amountText(Number(amount), orderCurrency))
}

function describeRefundStatus({ status, problem, paid }: Refund, orderCurrency: string | undefined): string {
  if (problem === undefined) return status
  const text = `${status}: ${problemInWords(problem, orderCurrency)}`
  const namesPaidPart = problem === `the gateway has paid only ${paid}`
  return paid && !namesPaidPart ? `${text} (${amountText(paid, orderCurrency)} of it was paid)` : text
}

function refundRows({ refunds, failures = [], sale }: AfterSale): Row[] {
  const known = refunds.map(refund => ({
    ...refund,
    what: refund.isExternal ? `Refund ${refund.id}, made at the gateway` : `Refund ${refund.id}`,
    status: describeRefundStatus(refund, sale?.purchase?.currency),
  }))
  // A failure that matches none of these refunds, such as that of the cancellation's refund, gets a row of its own.
  const others = failures.filter(({ refundId }) => !refunds.some(({ id }) => id === refundId))
  return [
    ...known,
    ...others.map(one => ({ ...one, what: `Refund ${one.id}`, status: 'failed at the gateway' })),
  ]
}

function chargebackRows(afterSale: AfterSale): Row[] {
  const statusOf = (id: string): string => {
    if (afterSale.reversals.includes(id)) return 'reversed'
    return isLost(afterSale, id) ? 'lost' : 'stands'
  }
  return afterSale.chargebacks.map(one => ({
    ...one,
    what: `Chargeback ${one.id}`,
    status: statusOf(one.id),
  }))
}
