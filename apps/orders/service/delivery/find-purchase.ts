/** Looks up the purchase that an order was recorded with. */
import type { Client } from 'perdure'
import type { Purchase } from '../../actors/common/purchase.ts'
import { latePurchases, readEnd } from '../../actors/order/follow-up.ts'
import { afterSale, order } from '../definitions.ts'

/**
 * Returns an order's purchase, even if it came after the order's end. If the order was deleted, its after-sale actor
 * may still have the purchase.
 */
export async function findPurchase(client: Client, orderId: string): Promise<Purchase | undefined> {
  const actor = client.actor(order, orderId)
  const { purchase, outcome } = (await actor.getSnapshot())?.context ?? {}
  if (purchase) return purchase
  // An order whose CANCEL came first has ended without a purchase. A purchase that came later is only in its history.
  const [late] = outcome ? latePurchases(await readEnd(actor.history())) : []
  return late ?? (await client.actor(afterSale, orderId).getSnapshot())?.context.sale?.purchase
}
