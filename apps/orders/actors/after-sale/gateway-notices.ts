/**
 * Decides when a notice of the gateway needs the staff. A notice, such as a fraud warning, changes no balance.
 * `GatewayNotice` in context.ts lists the causes, and ../case-details.ts says what they mean.
 */

import { dayMs } from '../common/time.ts'
import { type AfterSale, alertCauses, type GatewayNotice, isReturned, type StoredNotice } from './context.ts'

const casePrefix = 'gatewayNotice:'

export const caseIdOf = ({ cause, id }: GatewayNotice): string => `${casePrefix}${cause}:${id}`

export const isAlert = ({ cause }: GatewayNotice): boolean => alertCauses.some(one => one === cause)

export const isNewNotice = (notice: GatewayNotice, known: readonly GatewayNotice[] = []): boolean =>
  !known.some(one => caseIdOf(one) === caseIdOf(notice) && one.revision >= notice.revision)

/** Whether a notice calls for a case, given the other notices and what is known of the order. */
function needsStaff({ cause, id, reference, isOver }: GatewayNotice, context: AfterSale): boolean {
  // A `dispute` or `returned` notice opens no case of its own. The tests below use such notices to settle others.
  if (isOver || cause === 'dispute' || cause === 'returned') return false
  if (cause === 'missedCancellation' || cause === 'unnamedDispute') return true
  // These two notices have the id of a dispute, and end when the shop wins that dispute.
  if (cause === 'finalDispute' || cause === 'appeal') return !context.reversals.includes(id)
  const { notices = [], sale, releases = [] } = context
  const disputes = notices.filter(one => one.cause === 'dispute' && one.reference === reference)
  // An inquiry ends when it becomes a dispute, which has the same id.
  if (cause === 'inquiry') return !disputes.some(one => one.id === id)
  // The remaining causes are settled once the customer has the whole payment back.
  if (isReturned(context, reference)) return false
  // A review or a warning is about a possible dispute. Once the payment is disputed, the dispute's case takes over.
  if (cause === 'review' || cause === 'fraudWarning') return disputes.length === 0
  // If the customer disputes a payment that the purchase does not name, the dispute's case takes the place of the
  // payment's case until the shop has won.
  if (notices.some(one => one.cause === 'unnamedDispute' && one.reference === reference && !one.isOver))
    return false
  // An `unnamedPayment` is settled when a purchase names the payment after all. If the purchase came after the order
  // had ended, its references are known only from the releases.
  const named = [...(sale?.purchase?.instruments ?? []), ...releases]
  return cause !== 'unnamedPayment' || !named.some(one => one.reference === reference)
}

/** The notices whose cause is still there, unless the staff has closed their case. */
function openNotices(context: AfterSale): StoredNotice[] {
  const isClosed = (id: string) => context.cases.some(one => one.id === id && one.closed?.by)
  return (context.notices ?? []).filter(one => needsStaff(one, context) && !isClosed(caseIdOf(one)))
}

/** Whether the order's purchase has come. A purchase that came after the order's end shows only in its releases. */
export const hasPurchase = ({ sale, releases }: AfterSale): boolean =>
  sale?.purchase !== undefined || releases !== undefined

/** The captured payments that a purchase may yet name. A checkout's payment often comes just before its purchase. */
export const earlyPayments = (context: AfterSale): StoredNotice[] =>
  hasPurchase(context) ? [] : openNotices(context).filter(({ cause }) => cause === 'unnamedPayment')

/**
 * Returns `incidents` with the ids of the notices that need a case now. A payment without a purchase gets its case only
 * after a day.
 */
export function incidentsWithNotices(context: AfterSale, now: number): string[] {
  const waiting = earlyPayments(context).filter(({ at }) => now - at < dayMs)
  const due = openNotices(context).filter(one => !waiting.includes(one))
  return [...(context.incidents ?? []).filter(id => !id.startsWith(casePrefix)), ...due.map(caseIdOf)]
}
