/** Applies the settings GATEWAY=off and SHADOW=on, with which the service runs beside the shop's platform. */
import type { Client, EventDelivery } from 'perdure'
import type { TrialMode } from '../../actors/common/purchase.ts'
import type { OrderEntry } from '../../actors/order/events.ts'
import { trialModeOf } from '../../actors/order/trial.ts'
import { order } from '../definitions.ts'
import type { Settings } from '../settings.ts'
import { findPurchase } from './find-purchase.ts'

/** Returns the trial mode of new orders, or undefined if the service charges them itself. */
export function trialModeIn({ GATEWAY, SHADOW }: Settings): TrialMode | undefined {
  if (GATEWAY !== 'off') return undefined
  return { isPaidElsewhere: true, ...(SHADOW === 'on' && { isShadow: true }) }
}

/** For the service's output and the staff's list of cases. */
export function describeTrial(settings: Settings): string | undefined {
  const mode = trialModeIn(settings)
  if (mode === undefined) return undefined
  return mode.isShadow
    ? 'New orders are only scored (SHADOW=on): all are accepted, and none opens a case.'
    : 'New orders are paid elsewhere (GATEWAY=off): the shop’s platform charges and refunds them.'
}

/** The mode that an order was recorded with. `fallback` is for one whose purchase has not come. */
export async function findTrialMode(
  client: Client,
  orderId: string,
  fallback?: TrialMode,
): Promise<TrialMode | undefined> {
  const purchase = await findPurchase(client, orderId)
  if (purchase) return trialModeOf({ purchase })
  // The purchase may have come since the read above. Or the order was cancelled in a shadow run before any purchase,
  // and then has `isShadow` in its context.
  const context = (await client.actor(order, orderId).getSnapshot())?.context
  return context?.purchase || context?.isShadow ? trialModeOf(context) : fallback
}

type Handler = (delivery: EventDelivery<OrderEntry<string>>) => Promise<void>

export function skipShadowOrders(handle: Handler): Handler {
  return async delivery => (delivery.event.isShadow ? undefined : await handle(delivery))
}

/**
 * Wraps a handler so that it skips the after-sale entries of shadow orders. An after-sale actor publishes a message
 * before it has asked its order, so the entry cannot have the mode, and the order is looked up.
 */
export function skipShadowAfterSales(
  handle: Handler,
  client: Client,
  current: TrialMode | undefined,
): Handler {
  return async delivery => {
    const mode = await findTrialMode(client, delivery.key, current)
    if (!mode?.isShadow) await handle(delivery)
  }
}
