/** Lets the order and its after-sale actor read each other's state. Unlike an ask, a read creates no actor. */
import type { Client } from 'perdure'
import { isChargedBack } from './after-sale/context.ts'
import { allocateExternalRefunds, countedParts } from './after-sale/money.ts'
import type { LookUps, OrderFollowUp } from './common/messages.ts'
import { sumAmounts } from './common/money.ts'
import { afterSale, order } from './definitions.ts'
import { feed, releasesFeed } from './feed.ts'
import { planFollowUp, readEnd } from './order/follow-up.ts'
import { saleOf } from './order/sale.ts'

/**
 * Creates the service `lookUps`. It takes the runtime as a function, since the services are made before the runtime.
 */
export function lookUpsIn(runtime: () => Client | Promise<Client>): LookUps {
  return {
    hasOrder: async orderId => (await (await runtime()).actor(order, orderId).getSnapshot()) !== undefined,
    async findClaims(orderId) {
      const client = await runtime()
      const afterSaleState = (await client.actor(afterSale, orderId).getSnapshot())?.context
      // An order without an after-sale actor has no refund and no chargeback.
      if (afterSaleState === undefined) return false
      // Usually the order only needs to know whether a chargeback stands. If a refund was external, has failed or was
      // refused, the order's own summary may be out of date, so it gets the full status.
      if (!afterSaleState.refunds.some(one => one.isExternal || one.problem))
        return isChargedBack(afterSaleState)
      const orderSnapshot = await client.actor(order, orderId).getSnapshot()
      // An external refund has no parts until the after-sale actor has had the order's answer, so they are found here.
      const taken = countedParts(
        orderSnapshot
          ? allocateExternalRefunds(afterSaleState, saleOf(orderSnapshot))
          : afterSaleState.refunds,
      )
      return { isChargedBack: isChargedBack(afterSaleState), taken, otherRefunds: sumAmounts(taken) }
    },
    findEnding: async orderId => await readFollowUp(await runtime(), orderId),
  }
}

/** Reads what an ended order leaves to do. The result is empty unless the order was cancelled or rejected. */
export async function readFollowUp(client: Client, orderId: string): Promise<OrderFollowUp> {
  const actor = client.actor(order, orderId)
  const snapshot = await actor.getSnapshot()
  if (snapshot?.value !== 'cancelled' && snapshot?.value !== 'rejected')
    return { holds: [], lateShipments: [], mayChange: false }
  // This actor remembers since when the service has been releasing uncharged payments.
  const releases = await client.actor(feed, releasesFeed).getSnapshot()
  return planFollowUp(snapshot, await readEnd(actor.history()), releases?.context.since)
}
