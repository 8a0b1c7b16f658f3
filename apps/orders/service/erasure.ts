/** Erases a customer on request, and the after-sale actors of orders that the retention has deleted. */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, type DurableSnapshot, PerdureError } from 'perdure'
import type { afterSaleMachine } from '../actors/after-sale/after-sale.ts'
import { hasOpenWork } from '../actors/after-sale/context.ts'
import { rereadMs } from '../actors/after-sale/polling.ts'
import type { Sale } from '../actors/common/messages.ts'
import type { Purchase } from '../actors/common/purchase.ts'
import { dayMs } from '../actors/common/time.ts'
import { erasedOrdersFeed } from '../actors/fraud/history-import.ts'
import { latePurchases, readEnd } from '../actors/order/follow-up.ts'
import { saleOf } from '../actors/order/sale.ts'
import { afterSale, feed, order, riskProfile } from './definitions.ts'
import { sendFollowUp } from './delivery/follow-up.ts'
import { callApi } from './http/api.ts'
import { type IgnoredValues, isSharedCustomerId } from './intake/ignored-values.ts'
import { readOrderFile } from './staff/open-cases.ts'

export interface Erasure {
  /**
   * The orders that are open, or have an open refund, release or case. If there was such an order at the start, nothing
   * was erased.
   */
  readonly open: readonly string[]
  readonly erased: readonly string[]
}

interface EndedOrder {
  readonly id: string
  readonly hasReview: boolean
  /**
   * What the order would tell its after-sale actor about its money. It is set only if that actor has not got it yet: a
   * refund may start the actor during the erasure, when the order can no longer be asked.
   */
  readonly sale: Sale | undefined
}

/** Orders that are erased together. It bounds the requests that wait in the runtime. */
const ordersMax = 500

/** The customer's profile is erased last, and only that erasure rewrites the journal's file, for all of them. */
const beforeLast = { wait: true, compact: false }

/**
 * Erases a customer's orders, their after-sale actors and the risk profile. After an error the call can be repeated,
 * since what is left can still be found.
 */
export async function eraseCustomer(
  client: Client,
  customer: string,
  ignored?: IgnoredValues,
): Promise<Erasure> {
  const ids = new Set<string>()
  for (const list of [
    client.list(order, { where: { customer } }),
    client.list(afterSale, { where: { customer } }),
  ])
    for await (const { key } of list) ids.add(key)
  // The staff names a guest as `guest:<order id>`. Some shops send every guest with one customer id, such as 0, and the
  // queries above do not find such an order under the guest's name. So the order is read by its id.
  const guestOrder = /^guest:(.+)/.exec(customer)?.[1]
  // A shop may also number its guests itself. Its `guest:17` need not be the buyer of the order 17, so an order whose
  // customer has such an id is found only by that id.
  const isOfGuest = (purchase: Purchase): boolean =>
    !purchase.customer.startsWith('guest:') &&
    (purchase.intake?.isGuest === true || isSharedCustomerId(purchase.customer, ignored))
  const guestPurchase = guestOrder ? (await readOrderFile(client, guestOrder)).purchase : undefined
  if (guestPurchase && isOfGuest(guestPurchase)) ids.add(guestOrder!)
  // An order whose CANCEL came before its purchase has no attribute `customer`, so the queries have missed it too. Its
  // buyer, who may again be such a guest, is only in its history.
  for await (const { key, attributes } of client.list(order, { state: 'cancelled' })) {
    if (attributes.customer) continue
    const purchases = latePurchases(await readEnd(client.actor(order, key).history()))
    if (purchases.some(one => one.customer === customer || (key === guestOrder && isOfGuest(one))))
      ids.add(key)
  }
  // A consumer group skips the entries of an erased order. The group that releases holds may not have reached these
  // orders yet, so their releases are started here.
  for (const id of ids) await sendFollowUp(client, id, 'holds')
  const found = await Promise.all(
    [...ids].map(async id => ({
      id,
      afterSaleSnapshot: await client.actor(afterSale, id).getSnapshot(),
      orderSnapshot: await client.actor(order, id).getSnapshot(),
    })),
  )
  // An order that has failed may be retried, so it counts as open.
  const open = found.filter(
    ({ orderSnapshot, afterSaleSnapshot }) =>
      orderSnapshot?.status === 'active' || orderSnapshot?.status === 'error' || isBusy(afterSaleSnapshot),
  )
  if (open.length > 0) return { open: open.map(({ id }) => id), erased: [] }

  await recordErasedPeriod(
    client,
    found.flatMap(({ orderSnapshot }) => orderSnapshot?.context.purchase?.at ?? []),
  )
  const ended = found.map(({ id, orderSnapshot, afterSaleSnapshot }) => ({
    id,
    hasReview: Boolean(orderSnapshot?.context.review),
    sale: orderSnapshot && !afterSaleSnapshot?.context.sale ? saleOf(orderSnapshot) : undefined,
  }))
  // The orders whose after-sale actors get new work during the erasure. Those actors stay, and are reported as open.
  const kept: string[] = []
  await finishInterrupted(client, customer)
  // An id such as `guest` may have counted as an account when the order came. Its profile then has this purchase too,
  // and no new order reads that profile. It is erased first, since only the order leads to it.
  if (guestPurchase && isOfGuest(guestPurchase) && !guestPurchase.intake?.isGuest)
    await client.actor(riskProfile, guestPurchase.customer).erase(beforeLast)
  while (ended.length > 0) {
    const orders = ended.splice(0, ordersMax)
    await recordErasing(client, customer, orders)
    kept.push(...(await eraseOrders(client, orders)))
  }
  await client.actor(riskProfile, customer).erase({ wait: true })
  return { open: kept.sort(), erased: [...ids].filter(id => !kept.includes(id)) }
}

/**
 * Records in the customer's profile which orders are about to be erased. A failed erasure may have removed an actor but
 * left its events in NATS, and no query would find that actor again.
 */
async function recordErasing(client: Client, customer: string, orders: readonly EndedOrder[]): Promise<void> {
  const profile = client.actor(riskProfile, customer)
  try {
    // Version 1 of the profile does not handle ERASING.
    if ((await profile.getSnapshot())?.version === '1') await profile.upgrade()
    await profile.send({ type: 'ERASING', orderIds: orders.map(({ id }) => id) })
  } catch (error) {
    ignoreBrokenProfile(error)
  }
}

/**
 * Finishes an interrupted erasure, by erasing again the recorded actors that no longer exist. An actor that still
 * exists is either found by its customer, or now belongs to another customer.
 */
async function finishInterrupted(client: Client, customer: string): Promise<void> {
  const profile = await client.actor(riskProfile, customer).getSnapshot().catch(ignoreBrokenProfile)
  const ids = profile?.context.erasing ?? []
  await Promise.all(
    ids
      .flatMap(id => [client.actor(order, id), client.actor(afterSale, id)])
      .map(async actor => (await actor.getSnapshot()) ?? (await actor.erase(beforeLast))),
  )
}

/** A profile that has ended or cannot be loaded must not keep its customer from being erased. */
function ignoreBrokenProfile(error: unknown): undefined {
  if (!(error instanceof PerdureError) || error.retryable) throw error
}

/**
 * Erases in phases. In a cluster, the erasures of one phase share their rewrites and checkpoints.
 * Returns the ids whose after-sale actors stay.
 */
async function eraseOrders(client: Client, orders: readonly EndedOrder[]): Promise<string[]> {
  // A language model's review can only be found through its order, so it is erased first. The API is used instead of a
  // handle, since the review's definition may not be loaded.
  const reviewed = orders.filter(({ hasReview }) => hasReview)
  await Promise.all(
    reviewed.map(({ id }) => callApi(client, 'staff', ['review', id, 'erase?wait=true&compact=false'])),
  )

  const afterSales: Record<Closing, string[]> = { absent: [], closed: [], busy: [] }
  const erasures = orders.map(async ({ id, sale }) => {
    await client.actor(order, id).erase(beforeLast)
    afterSales[await closeAfterSale(client, id, sale)].push(id)
  })
  // If one fails, the others are still finished, and its error follows.
  await Promise.allSettled(erasures)

  // An after-sale actor goes last: without it, its order could be refunded again.
  await Promise.all(afterSales.closed.map(id => client.actor(afterSale, id).erase(beforeLast)))
  await Promise.all(erasures)
  return afterSales.busy
}

/**
 * Records the time of the earliest purchase that was ever erased. `npm run import` must know since when the service has
 * had orders, even if the first of them are erased.
 */
async function recordErasedPeriod(client: Client, purchaseTimes: readonly number[]): Promise<void> {
  if (purchaseTimes.length === 0) return
  // Rounded down, since an export may leave out the seconds.
  const at = Math.floor(purchaseTimes.reduce((a, b) => Math.min(a, b)) / 60_000) * 60_000
  // This `feed` actor turns nothing on. It only stores a time: TURN_ON keeps the earliest `at` as `since`.
  const record = client.actor(feed, erasedOrdersFeed)
  const since = (await record.getSnapshot())?.context.since
  if (since === undefined || at < since) await record.send({ type: 'TURN_ON', at })
}

/** A `closed` actor may be erased. A `busy` one stays, since a refund or chargeback has just reached it. */
type Closing = 'absent' | 'closed' | 'busy'

/** Tells an after-sale actor that its order is gone, and returns whether the actor may be erased. */
async function closeAfterSale(client: Client, id: string, sale?: Sale): Promise<Closing> {
  const actor = client.actor(afterSale, id)
  const now = await actor.getSnapshot()
  if (now === undefined) return 'absent'
  if (now.status !== 'active') return 'closed'
  const { snapshot } = await actor.ask({ type: 'ORDER_ERASED', sale })
  return snapshot.context.isErasing && !isBusy(snapshot) ? 'closed' : 'busy'
}

/** Whether an after-sale actor has an open refund, release or case, or a message that may become one. */
function isBusy(afterSaleSnapshot: DurableSnapshot<typeof afterSaleMachine> | undefined): boolean {
  if (afterSaleSnapshot?.status !== 'active') return false
  return (
    // In these two states the actor is asking its order, whose answer may give it work.
    afterSaleSnapshot.matches({ order: 'finding' }) ||
    afterSaleSnapshot.matches({ order: 'asking' }) ||
    hasOpenWork(afterSaleSnapshot.context)
  )
}

/**
 * Erases the after-sale actors whose orders the retention has deleted. An after-sale actor never ends, since a
 * chargeback may come at any time, so no `retainMs` deletes it.
 */
export async function eraseOrphans(client: Client, retainDays: number): Promise<void> {
  const orphans: string[] = []
  const retainMs = retainDays * dayMs
  // After an order's end, its after-sale actor may poll the order's history for up to `rereadMs`. That does not delay
  // the order's deletion, so an orphan may have been idle for that much less than `retainMs`.
  for await (const { key } of client.list(afterSale, { olderThanMs: retainMs, idleMs: retainMs - rereadMs }))
    if ((await client.actor(order, key).getSnapshot()) === undefined) orphans.push(key)
  // Erasures that run at the same time share one compaction.
  await Promise.all(
    orphans.map(async id => {
      if ((await closeAfterSale(client, id)) === 'closed') await client.actor(afterSale, id).erase()
    }),
  )
}

/** Runs until the process ends. */
export async function eraseOrphansDaily(client: Client, retainDays: number): Promise<never> {
  for (let waitMs = 60_000; ; waitMs = dayMs) {
    await sleep(waitMs, undefined, { ref: false })
    await eraseOrphans(client, retainDays).catch(error =>
      console.warn(`The refunds of deleted orders stay for another day: ${error}`),
    )
  }
}
