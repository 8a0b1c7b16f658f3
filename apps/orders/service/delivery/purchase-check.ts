/**
 * Sends the check that follows a purchase, and takes the order's snapshot from the reply. In a cluster, that saves a
 * request to the order's owner. If the order and its customer's profile share a shard, the snapshot has the verdict
 * too.
 */
import type { Client, DurableSnapshot, PerdureError, Receipt } from 'perdure'
import type { PurchaseCheck } from '../../actors/order/events.ts'
import { order } from '../definitions.ts'
import { checkOptions } from '../intake/purchase.ts'

/**
 * How long the reply to the check may take after the purchase's receipt. Both usually come from the same commit. A
 * check that takes longer is probably held during a deploy, and `ask` would wait for that deploy's end.
 */
const replyMsMax = 200

/** Resolves once the check is durable, or is refused because the order has another check. */
export async function sendCheck(client: Client, orderId: string, check: PurchaseCheck): Promise<undefined> {
  await client.actor(order, orderId).send(check, checkOptions).catch(unlessConflict)
}

/**
 * Like `sendCheck`, but also waits briefly for the order's reply.
 * @param purchase the receipt of the purchase, which must have been sent just before this call
 * @returns the order's snapshot after the check, if that snapshot is new and has a purchase
 */
export async function askCheck(
  client: Client,
  orderId: string,
  check: PurchaseCheck,
  purchase: Promise<Receipt>,
): Promise<DurableSnapshot<typeof order.machine> | undefined> {
  const actor = client.actor(order, orderId)
  const waiting = new AbortController()
  const asked = actor.ask(check, { ...checkOptions, signal: waiting.signal }).catch(() => undefined)
  const { held } = await purchase
  const timer = setTimeout(() => waiting.abort(), held ? 0 : replyMsMax)
  const reply = await asked
  clearTimeout(timer)

  // Unlike `ask`, `send` resolves as soon as its event is held, and makes a failed order keep the event for its retry.
  // Both use the same command id, so the order gets the check only once.
  if (reply === undefined || reply.snapshot.status === 'error') return await sendCheck(client, orderId, check)
  // The reply to a repeated check has the snapshot from the time of the first check.
  return reply.duplicate || reply.snapshot.context.purchase === undefined ? undefined : reply.snapshot
}

/** Ignores an IdConflict, and throws any other error. */
export function unlessConflict(error: PerdureError): void {
  if (error.code !== 'IdConflict') throw error
}
