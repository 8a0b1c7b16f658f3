/**
 * Sends the check that follows a purchase, and takes the order's snapshot from the reply. If the caller waits for the
 * verdict, the order's owner delays that reply until the order is scored. In a cluster, that saves the requests to read
 * the order, or to follow and unfollow it.
 */
import type { Client, DurableSnapshot, PerdureError, Receipt } from 'perdure'
import type { PurchaseCheck } from '../../actors/order/events.ts'
import { order } from '../definitions.ts'
import { checkOptions } from '../intake/purchase.ts'

type PurchaseReceipt = Receipt & { readonly handled: boolean }

/**
 * How long the reply to the check may take after the purchase's receipt. Both usually come from the same commit. A
 * check that takes longer is probably held during a deploy, and `ask` would wait for that deploy's end.
 */
const replyMsMax = 200

/**
 * How long the reply to the check may take if it waits for the verdict. After 2 s the owner ends such a wait, and `ask`
 * then replays the order's history, which would add to an overload. So the caller gives up the reply before that, and
 * follows the order instead.
 */
const scoredReplyMsMax = 1_500

/**
 * The states of an order that has its verdict, or is cancelled. A tag would be shorter, but would change the machine's
 * structure, on which stored orders depend.
 */
const scoredStates = [
  'open.stage.reviewing',
  'open.stage.awaitingPayment',
  'open.stage.charging',
  'open.stage.notifying',
  'open.stage.booking',
  'open.stage.awaitingCarrier',
  'open.stage.partlyShipped',
  'open.stage.inTransit',
  'compensating',
  'done',
] as const

/** Resolves once the check is durable, or is refused because the order has another check. */
export async function sendCheck(client: Client, orderId: string, check: PurchaseCheck): Promise<undefined> {
  await client.actor(order, orderId).send(check, checkOptions).catch(unlessConflict)
}

/**
 * Like `sendCheck`, but also waits for the order's reply: briefly, or with `waitsForVerdict` until the order is scored.
 * @param purchase the receipt of the purchase, which must have been sent just before this call
 * @returns the order's snapshot from the reply, if that snapshot is new and has a purchase
 */
export async function askCheck(
  client: Client,
  orderId: string,
  check: PurchaseCheck,
  purchase: Promise<PurchaseReceipt>,
  waitsForVerdict = false,
): Promise<DurableSnapshot<typeof order.machine> | undefined> {
  const actor = client.actor(order, orderId)
  const waiting = new AbortController()
  const until = waitsForVerdict ? scoredStates : undefined
  const asked = actor.ask(check, { ...checkOptions, until, signal: waiting.signal }).catch(() => undefined)
  const receipt = await purchase.catch(error => {
    waiting.abort()
    throw error
  })
  if (!isReplyOfUse(receipt, waitsForVerdict)) waiting.abort()
  const timer = setTimeout(() => waiting.abort(), waitsForVerdict ? scoredReplyMsMax : replyMsMax)
  const reply = await asked
  clearTimeout(timer)

  // Unlike `ask`, `send` resolves as soon as its event is held, and makes a failed order keep the event for its retry.
  // Both use the same command id, so the order gets the check only once. `send` also succeeds if the order's owner
  // has refused `until`, as during an upgrade from 2.0, which knows no lists.
  if (reply === undefined || reply.snapshot.status === 'error') return await sendCheck(client, orderId, check)
  // The reply to a repeated check has the snapshot from the time of the first check.
  return reply.duplicate || reply.snapshot.context.purchase === undefined ? undefined : reply.snapshot
}

function isReplyOfUse({ held, handled }: PurchaseReceipt, waitsForVerdict: boolean): boolean {
  if (held) return false
  // An order ignores a repeated purchase. Its check is repeated too, so `until` would search the order's history.
  return handled || !waitsForVerdict
}

/** Ignores an IdConflict, and throws any other error. */
export function unlessConflict(error: PerdureError): void {
  if (error.code !== 'IdConflict') throw error
}
