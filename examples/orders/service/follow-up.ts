/** Passes the work that an ended order leaves to its after-sale actor. */
import type { Client } from 'perdure'
import { readEnding } from '../actors/look-ups.js'
import type { Ending } from '../actors/order/follow-up.js'
import { afterSale } from './definitions.js'

/** Tells the after-sale actor these parts of what an order has left, if there are any. It may be repeated. */
export async function passOnEnding(
  client: Client,
  orderId: string,
  ...parts: (keyof Ending)[]
): Promise<void> {
  const ending = await readEnding(client, orderId)
  const holds = parts.includes('holds') ? ending.holds : []
  const lateShipments = parts.includes('lateShipments') ? ending.lateShipments : []
  const mayChange = parts.includes('mayChange') && ending.mayChange
  if (holds.length > 0 || lateShipments.length > 0 || mayChange)
    await client.actor(afterSale, orderId).send({ type: 'ORDER_ENDED', holds, lateShipments, mayChange })
}
