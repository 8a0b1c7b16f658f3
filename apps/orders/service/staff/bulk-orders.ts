/**
 * Finds the orders that wait for a review and share an IP address, a card or an email address, as a bot's orders do.
 */
import type { Client } from 'perdure'
import { isChargedBack, totalRefunded } from '../../actors/after-sale/context.js'
import type { Purchase } from '../../actors/common/purchase.js'
import { dayMs } from '../../actors/common/time.js'
import type { FraudVerdict } from '../../actors/fraud/scoring.js'
import { type orderAttributes, signalPrefix } from '../../actors/order/options.js'
import { afterSale, order, riskProfile } from '../definitions.js'
import { isOfOnePerson, type ListedMark, mapInChunks, readMarks, type SignalSubject } from './marks.js'
import type { Order, OrderFile } from './open-cases.js'
import { cursorAfter, listRows } from './paging.js'

/** A form with this many of the longest ids and the longest note is still smaller than `messageBytesMax`. */
export const ordersPerFormMax = 250

const bulkSignals = ['ip', 'card', 'email']

/** An amount is large if it is more than this many times the bot's typical amount. */
const largeFactor = 3

/**
 * How many of an address's rejected orders count toward the typical amount. A few keep a new attack in the majority.
 */
const rejectedOrdersMax = 20

/** How many of a customer's orders are searched for one that has passed the fraud check. */
const customerOrdersMax = 20

export interface WaitingCount {
  readonly subject: SignalSubject
  readonly count: number
}

export interface WaitingOrder {
  readonly orderId: string
  readonly purchase: Purchase
  readonly verdict: FraudVerdict | undefined
  /** Why the order may be a stranger's, and so begins unselected. */
  readonly caution?: 'returningCustomer' | 'largeAmount' | undefined
  /** Its rejection opens the case `platformRefund`. */
  readonly needsPlatformRefund: boolean
}

/** What one form shows. */
export interface WaitingPage {
  readonly subject: SignalSubject
  /** The number of waiting orders on all pages. */
  readonly total: number
  /** Oldest first, since those are nearest to their deadline. */
  readonly orders: readonly WaitingOrder[]
  /** The cursor behind the last order of this page; undefined if the page is empty. */
  readonly end: string | undefined
  readonly hasMore: boolean
  readonly block: ListedMark | undefined
}

/** The signals of a purchase by which orders can be rejected together. */
export function bulkSubjectsOf(purchase: Purchase | undefined): SignalSubject[] {
  return bulkSignals.flatMap(signal => {
    const hash = purchase?.intake?.signals?.[signal]
    return hash === undefined ? [] : { signal, hash }
  })
}

/**
 * An order acts on an answer or a cancellation only after its request for a review is sent, and keeps the tag so long.
 */
export function waitsForReview(snapshot: Order): boolean {
  const { review, facts } = snapshot.context
  const isInReview = snapshot.status === 'active' && snapshot.hasTag('review')
  return isInReview && review?.answer === undefined && facts.CANCEL === undefined
}

const inReviewWith = ({ signal, hash }: SignalSubject) =>
  ({ tag: 'review', where: { [signalPrefix + signal]: hash } }) as const

function countInReview(client: Client, subject: SignalSubject): Promise<number> {
  return client.count(order, { status: 'active', ...inReviewWith(subject) })
}

/** Counts the other orders that wait for a review, for each signal that this order shares with any. */
export async function countOthersWaiting(client: Client, file: OrderFile): Promise<WaitingCount[]> {
  const own = file.order?.hasTag('review') ? 1 : 0
  const counts = await Promise.all(
    bulkSubjectsOf(file.purchase).map(async subject => ({
      subject,
      count: (await countInReview(client, subject)) - own,
    })),
  )
  return counts.filter(({ count }) => count > 0)
}

export async function readWaitingPage(
  client: Client,
  subject: SignalSubject,
  after: string | undefined,
): Promise<WaitingPage> {
  // The extra row tells whether there is a next page.
  const query = {
    ...inReviewWith(subject),
    orderBy: 'caseSince',
    after,
    limit: ordersPerFormMax + 1,
  } as const
  const [found, total, [block]] = await Promise.all([
    listRows(client, { type: order.type, ...query }),
    countInReview(client, subject),
    readMarks(client, [subject]),
  ])
  const rows = found.slice(0, ordersPerFormMax)
  const read = await mapInChunks(rows, ({ key }) => readWaitingOrder(client, key))
  const orders = read.filter(one => one !== undefined)
  const lastRow = rows.at(-1)
  return {
    subject,
    total,
    orders: isOfOnePerson(subject) ? orders : await addCautions(client, subject, orders),
    end: lastRow && cursorAfter(lastRow, query.orderBy),
    hasMore: found.length > ordersPerFormMax,
    block,
  }
}

async function readWaitingOrder(client: Client, orderId: string): Promise<WaitingOrder | undefined> {
  const snapshot = await client.actor(order, orderId).getSnapshot()
  if (snapshot === undefined || !waitsForReview(snapshot)) return undefined
  const { purchase, verdict } = snapshot.context
  const needsPlatformRefund = await isPaymentAtPlatform(client, snapshot)
  return { orderId, purchase: purchase!, verdict, needsPlatformRefund }
}

/** Whether the shop's platform has been paid for this order, and still has some of that money. */
async function isPaymentAtPlatform(client: Client, { context }: Order): Promise<boolean> {
  const { orderId, purchase, facts } = context
  if (!purchase?.intake?.isPaidElsewhere || facts.PAYMENT_APPROVED === undefined) return false
  const later = (await client.actor(afterSale, orderId).getSnapshot())?.context
  return later === undefined || (!isChargedBack(later) && totalRefunded(0, later) < purchase.amount)
}

/** Strangers can share an IP address, so this marks the orders that do not look like a bot's. */
async function addCautions(
  client: Client,
  subject: SignalSubject,
  orders: readonly WaitingOrder[],
): Promise<WaitingOrder[]> {
  const typicalAmount = await readTypicalAmount(client, subject, orders)
  return await mapInChunks(orders, async (one): Promise<WaitingOrder> => {
    const { amount, intake } = one.purchase
    if (await isReturningCustomer(client, one.purchase)) return { ...one, caution: 'returningCustomer' }
    return intake?.isLarge || amount > largeFactor * typicalAmount ? { ...one, caution: 'largeAmount' } : one
  })
}

/**
 * Returns the median amount of the form's orders and the address's latest rejected orders. Once the bot's orders are
 * rejected, the form has only strangers' orders, which would not look large beside each other. Rejected orders
 * may only lower the result, since an earlier attack with large amounts says nothing about this one.
 */
async function readTypicalAmount(
  client: Client,
  { signal, hash }: SignalSubject,
  orders: readonly WaitingOrder[],
): Promise<number> {
  const waiting = orders.map(({ purchase }) => purchase.amount)
  const rejected: number[] = []
  const where = { [signalPrefix + signal]: hash }
  const query = { state: 'rejected', where, order: 'newest', limit: rejectedOrdersMax } as const
  for await (const { attributes } of client.list<ReturnType<typeof orderAttributes>>(order, query))
    rejected.push(attributes.amount!)
  return Math.min(medianOf(waiting), medianOf([...waiting, ...rejected]))
}

function medianOf(amounts: readonly number[]): number {
  return amounts.toSorted((a, b) => a - b)[Math.floor((amounts.length - 1) / 2)] ?? 0
}

/**
 * Whether the customer has bought more than a day earlier, or has an order that has passed the fraud check. Other
 * orders do not count, since a bot may use each of its accounts several times.
 */
async function isReturningCustomer(client: Client, { customer, at, intake }: Purchase): Promise<boolean> {
  if (intake?.isGuest) return false
  // Only the profile knows of imported orders, and of those that retention has deleted.
  const profile = (await client.actor(riskProfile, customer).getSnapshot())?.context
  const firstAt = Math.min(profile?.firstAt ?? at, profile?.imported?.firstAt ?? at)
  if (at - firstAt > dayMs) return true

  const query = { where: { customer }, order: 'oldest', limit: customerOrdersMax } as const
  for await (const { value, attributes } of client.list<ReturnType<typeof orderAttributes>>(order, query))
    if (value !== 'rejected' && attributes.case !== 'review') return true
  return false
}
