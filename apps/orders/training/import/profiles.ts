/** Computes the imported part of each profile, with the functions that the service uses for its own orders. */
import { filePurchase, unitOf } from '../../actors/fraud/risk-features.ts'
import { afterReport, type CustomerImport, noHistory } from '../../actors/fraud/risk-profile.ts'
import {
  afterUse,
  emptySignal,
  idleMs,
  profileKeysOf,
  type SignalProfile,
  useBy,
} from '../../actors/fraud/signal-features.ts'
import { purchaseOf } from '../../actors/order/facts.ts'
import type { FiledOrder } from '../filed-orders.ts'

export interface Profiles {
  readonly customers: Map<string, CustomerImport>
  readonly signals: Map<string, SignalProfile>
}

export interface Selection {
  /** The orders that the service counts itself. */
  readonly leftOut: ReadonlySet<FiledOrder>
  readonly exportedAt: number
  /** Whether the service should already know the customers who ordered at this time. */
  isKnown(at: number): boolean
}

/** @param orders oldest first */
export function computeProfiles(
  orders: readonly FiledOrder[],
  { leftOut, exportedAt, isKnown }: Selection,
  step: () => void,
): Profiles {
  const { customers, signals }: Profiles = { customers: new Map(), signals: new Map() }
  for (const order of orders) {
    step()
    const purchase = purchaseOf(order.event)
    const { customer, at, amount, intake } = purchase
    const keys = profileKeysOf(purchase)
    // Even an order that is left out names its profiles, since an earlier import may have counted it there.
    if (!intake?.isGuest && !customers.has(customer))
      customers.set(customer, { customer, imported: noHistory })
    for (const key of keys) if (!signals.has(key)) signals.set(key, emptySignal)
    if (leftOut.has(order)) continue

    const reportedAt = findReportTime(order, exportedAt)
    const addChargeback = <Profile extends object>(profile: Profile): Profile =>
      reportedAt === undefined ? profile : afterReport(profile, { at: reportedAt, count: 1 })
    for (const key of keys) signals.set(key, addChargeback(afterUse(signals.get(key)!, useBy(purchase))))
    if (intake?.isGuest) continue
    const unit = unitOf(order.event)
    const { imported, knownAt } = customers.get(customer)!
    customers.set(customer, {
      customer,
      imported: addChargeback({
        // The orders come oldest first, so a `firstAt` in `imported` is earlier, and replaces this one.
        firstAt: at,
        ...imported,
        purchases: filePurchase(imported.purchases, unit ? [at, amount, unit] : [at, amount]),
        ...(reportedAt !== undefined && { frauds: (imported.frauds ?? 0) + 1 }),
      }),
      knownAt: knownAt ?? (isKnown(at) ? at : undefined),
    })
  }
  // The service deletes a signal's profile `idleMs` after its last use, so a profile that was idle for so long at the
  // file's end is not sent. A profile that is still `emptySignal` is sent, to clear what an earlier import has counted.
  const idleBefore = orders.at(-1)!.event.at - idleMs
  for (const [key, profile] of signals)
    if (profile !== emptySignal && Math.max(profile.orders.at, profile.chargebacks.at) < idleBefore)
      signals.delete(key)
  return { customers, signals }
}

/** A chargeback that is in the file had come by the time of the export, whatever `--label-delay` says. */
function findReportTime(
  { event, reportedAt, isAssumed }: FiledOrder,
  exportedAt: number,
): number | undefined {
  if (reportedAt === undefined) return undefined
  return Math.max(event.at, Math.min(reportedAt, Date.now(), isAssumed ? exportedAt : reportedAt))
}
