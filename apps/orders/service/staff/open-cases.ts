/** Reads the open cases of an order and its after-sale actor, and what the staff needs to decide one. */
import type { Client, DurableSnapshot } from 'perdure'
import { type AfterSale, openCases } from '../../actors/after-sale/context.ts'
import { type CaseDetails, describeCase } from '../../actors/case-details.ts'
import type { Case } from '../../actors/common/cases.ts'
import type { Purchase } from '../../actors/common/purchase.ts'
import { casesOfOrder } from '../../actors/order/cases.ts'
import { reviewTimerId } from '../../actors/order/review-deadline.ts'
import { afterSale, order } from '../definitions.ts'
import { callApi } from '../http/api.ts'
import { stakeAfterSale, stakeOfOrder, stakeToShow } from './case-amounts.ts'
import { isGuestPurchase } from './marks.ts'

export type Order = DurableSnapshot<typeof order.machine>

/** The case's text is left to the order's page. It depends on what was delivered, which only the history tells. */
export interface OpenCase extends Case, Omit<CaseDetails, 'text'> {
  readonly orderId: string
  /** The type of the actor that takes the answer. */
  readonly heldBy: string
}

/** An order together with its after-sale actor. A refund or chargeback may have come without an order. */
export interface OrderFile {
  readonly orderId: string
  readonly order: Order | undefined
  readonly afterSale: AfterSale | undefined
  readonly purchase: Purchase | undefined
  /** Oldest first. */
  readonly cases: readonly OpenCase[]
}

const recentOrdersMax = 10

const bySince = (a: { since: number }, b: { since: number }): number => a.since - b.since

export async function readOrderFile(client: Client, orderId: string): Promise<OrderFile> {
  const [orderSnapshot, afterSaleSnapshot] = await Promise.all([
    client.actor(order, orderId).getSnapshot(),
    client.actor(afterSale, orderId).getSnapshot(),
  ])
  const reviewDueAt = orderSnapshot?.hasTag('review') ? await readReviewDeadline(client, orderId) : undefined
  const purchase = orderSnapshot?.context.purchase ?? afterSaleSnapshot?.context.sale?.purchase
  const heldBy =
    (type: string) =>
    (one: Case): OpenCase => {
      const details = describeCase(one, afterSaleSnapshot?.context)
      const ownStake =
        type === order.type
          ? stakeOfOrder(one, orderSnapshot!.context, afterSaleSnapshot?.context)
          : stakeAfterSale(one, afterSaleSnapshot!.context)
      const stake = stakeToShow(details, ownStake, { purchase, afterSale: afterSaleSnapshot?.context })
      return {
        ...one,
        ...details,
        ...(one.kind === 'review' && { dueAt: reviewDueAt }),
        amount: stake.amount,
        currency: stake.currency,
        orderId,
        heldBy: type,
      }
    }
  const cases = [
    ...(orderSnapshot ? casesOfOrder(orderSnapshot) : []).map(heldBy(order.type)),
    ...(afterSaleSnapshot?.status === 'active' ? openCases(afterSaleSnapshot.context) : []).map(
      heldBy(afterSale.type),
    ),
  ]
  return {
    orderId,
    order: orderSnapshot,
    afterSale: afterSaleSnapshot?.context,
    purchase,
    cases: cases.sort(bySince),
  }
}

/**
 * Reads a review's deadline from its timer, since the times in the order's context follow the shop's clock. Returns
 * undefined after an error, because a page can do without the deadline.
 */
async function readReviewDeadline(client: Client, orderId: string): Promise<number | undefined> {
  type Reply = { actor?: { timers?: { id: string; dueAt?: number }[] } }
  const reply = await callApi<Reply>(client, 'staff', [order.type, orderId]).catch(() => undefined)
  return reply?.actor?.timers?.find(({ id }) => id === reviewTimerId)?.dueAt
}

/** The customer's other orders, newest first. */
export async function recentOrders(client: Client, { orderId, purchase }: OrderFile): Promise<OrderFile[]> {
  if (purchase === undefined || isGuestPurchase(purchase)) return []
  const query = {
    where: { customer: purchase.customer },
    order: 'newest',
    limit: recentOrdersMax + 1,
  } as const
  const ids: string[] = []
  for await (const { key } of client.list(order, query)) if (key !== orderId) ids.push(key)
  return await Promise.all(ids.slice(0, recentOrdersMax).map(id => readOrderFile(client, id)))
}
