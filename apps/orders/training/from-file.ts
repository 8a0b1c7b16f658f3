/** Reads past orders from a file, and computes their features as the service would have: in the order of time. */

import { dayMs } from '../actors/common/time.ts'
import { unitOf } from '../actors/fraud/risk-features.ts'
import { afterPurchase, afterReport, emptyProfile, type RiskProfile } from '../actors/fraud/risk-profile.ts'
import {
  afterUse,
  emptySignal,
  profileKeysOf,
  type SignalProfile,
  signalFeatures,
  useBy,
  withSignals,
} from '../actors/fraud/signal-features.ts'
import { purchaseOf } from '../actors/order/facts.ts'
import type { PastOrder } from './examples.ts'
import { type FiledOrder, readOrders } from './filed-orders.ts'
import type { Options } from './options.ts'
import type { Progress } from './progress.ts'

/** @param warn gets a warning about anything that would make the new model look better than it is */
export async function* ordersOfFile(
  options: Options,
  progress: Progress,
  warn: (text: string) => void,
): AsyncGenerator<PastOrder> {
  const orders = (await readOrders(options, progress('Reading orders'), warn)).orders.reverse()
  const reports = orders
    .filter(order => order.reportedAt !== undefined)
    .sort((a, b) => b.reportedAt! - a.reportedAt!)
  warnOfEarlyReports(reports, warn)
  const [customers, profiles] = [new Map<string, RiskProfile>(), new Map<string, SignalProfile>()]
  // Replaces the profile under `key` with the result of `by`, and returns the new profile.
  const change = <Profile>(
    all: Map<string, Profile>,
    key: string,
    empty: Profile,
    by: (profile: Profile) => Profile,
  ): Profile => all.set(key, by(all.get(key) ?? empty)).get(key)!

  // Both lists have their oldest last, so that an order's memory is free once it is used.
  for (let order = orders.pop(); order; order = orders.pop()) {
    const { orderId, isRejected } = order
    const purchase = { ...purchaseOf(order.event), currency: order.event.currency }
    // First add the chargebacks that were reported before this purchase to their profiles. The comparison is strict, so
    // that no order sees its own chargeback.
    while ((reports.at(-1)?.reportedAt ?? Number.POSITIVE_INFINITY) < purchase.at) {
      const { event, reportedAt: at } = reports.pop()!
      const [fraud, report] = [purchaseOf(event), { at: at!, count: 1 }]
      change(customers, fraud.customer, emptyProfile, profile => afterReport(profile, report))
      for (const key of profileKeysOf(fraud))
        change(profiles, key, emptySignal, profile => afterReport(profile, report))
    }
    const { features } = purchase.intake?.isGuest
      ? afterPurchase(emptyProfile, purchase)
      : change(customers, purchase.customer, emptyProfile, profile =>
          afterPurchase(profile, { ...purchase, unit: unitOf(purchase) }),
        )
    const answers = profileKeysOf(purchase).map(key =>
      signalFeatures(change(profiles, key, emptySignal, profile => afterUse(profile, useBy(purchase)))),
    )
    // An order counts as good only if the shop has kept its money. Otherwise no chargeback could have come, and the
    // order has no label.
    const isFraud =
      order.isFraud || (purchase.amount > 0 && !isRejected && !order.isUndone ? false : undefined)
    yield { orderId, purchase, features: withSignals(features!, purchase, answers), isFraud, isRejected }
  }
}

/**
 * Warns if chargebacks are dated within a day of their orders. A chargeback is an input of all later orders of its
 * customer and its signals, so the model would see the labels too early.
 */
function warnOfEarlyReports(reports: readonly FiledOrder[], warn: (text: string) => void): void {
  const early = reports.filter(
    ({ event: { at, intake }, reportedAt }) =>
      reportedAt! - at < dayMs && (!intake?.isGuest || intake.signals),
  )
  const effect =
    'the model sees labels within hours of their orders, so its figures are far too good if chargebacks take longer.'
  if (early.some(({ isAssumed }) => isAssumed))
    warn(`With this --label-delay, ${effect} For an old file with complete labels, give --as-of instead.`)
  else if (early.length > reports.length / 2) warn(`With the file's times in 'reported_at', ${effect}`)
}
