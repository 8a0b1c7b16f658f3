/** Passes the work that an ended order leaves to its after-sale actor. */
import type { Client } from 'perdure'
import type { OrderFollowUp } from '../../actors/common/messages.ts'
import { readFollowUp } from '../../actors/look-ups.ts'
import { afterSale } from '../definitions.ts'

/**
 * Reads what a cancelled or rejected order leaves to do, and sends that to its after-sale actor, unless there is
 * nothing. A repeat does no harm. The amount that the shop's platform must refund (`platformRefund`) is always sent.
 * @param parts what else to send: `holds` are the uncharged payments to release, `lateShipments` are refunded shipments
 * that a carrier has reported after the end, and `mayChange` makes the actor watch for further messages
 */
export async function sendFollowUp(
  client: Client,
  orderId: string,
  ...parts: (keyof OrderFollowUp)[]
): Promise<void> {
  const followUp = await readFollowUp(client, orderId)
  const holds = parts.includes('holds') ? followUp.holds : []
  const lateShipments = parts.includes('lateShipments') ? followUp.lateShipments : []
  const mayChange = parts.includes('mayChange') && followUp.mayChange
  const { platformRefund } = followUp
  if (holds.length > 0 || lateShipments.length > 0 || mayChange || platformRefund)
    await client.actor(afterSale, orderId).send({
      type: 'ORDER_ENDED',
      holds,
      lateShipments,
      mayChange,
      ...(platformRefund && { platformRefund }),
    })
}
