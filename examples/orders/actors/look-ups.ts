/** Lets the order and its after-sale actor read each other's state. Unlike an ask, a read creates no actor. */
import type { Client } from 'perdure'
import type { LookUps } from './after-sale/activities.js'
import { isChargedBack } from './after-sale/context.js'
import { placeExternal, takenBy } from './after-sale/money.js'
import { afterSale, order } from './definitions.js'
import { feed, releasesFeed } from './feed.js'
import { type Ending, endingOf, readEnd } from './order/follow-up.js'
import { charged } from './order/money.js'
import { saleOf } from './order/sale.js'

/** The service `lookUps`. It takes a function, since a runtime's services are made before the runtime. */
export function lookUpsIn(runtime: () => Client | Promise<Client>): LookUps {
  return {
    hasOrder: async orderId => (await (await runtime()).actor(order, orderId).getSnapshot()) !== undefined,
    async findClaims(orderId) {
      const client = await runtime()
      const later = (await client.actor(afterSale, orderId).getSnapshot())?.context
      if (later === undefined) return false
      if (!later.refunds.some(one => one.isExternal || one.problem)) return isChargedBack(later)
      const placed = await client.actor(order, orderId).getSnapshot()
      const taken = takenBy(placed ? placeExternal(later, saleOf(placed)) : later.refunds)
      return { isChargedBack: isChargedBack(later), taken, otherRefunds: charged(taken) }
    },
    findEnding: async orderId => await readEnding(await runtime(), orderId),
  }
}

/** An order that is open, was delivered or is gone leaves nothing. */
export async function readEnding(client: Client, orderId: string): Promise<Ending> {
  const actor = client.actor(order, orderId)
  const snapshot = await actor.getSnapshot()
  if (snapshot?.value !== 'cancelled' && snapshot?.value !== 'rejected')
    return { holds: [], lateShipments: [], mayChange: false }
  const releases = await client.actor(feed, releasesFeed).getSnapshot()
  return endingOf(snapshot, await readEnd(actor.history()), releases?.context.since)
}
