/** Notices of the gateway that change no balance, such as fraud warnings, and when they need the staff. */

import { dayMs } from '../common/time.js'
import { type AfterSale, alertCauses, type GatewayNotice, isReturned, type StoredNotice } from './context.js'

const casePrefix = 'gatewayNotice:'

export const caseIdOf = ({ cause, id }: GatewayNotice): string => `${casePrefix}${cause}:${id}`

export const isAlert = ({ cause }: GatewayNotice): boolean => alertCauses.some(one => one === cause)

export const isNewNotice = (notice: GatewayNotice, known: readonly GatewayNotice[] = []): boolean =>
  !known.some(one => caseIdOf(one) === caseIdOf(notice) && one.revision >= notice.revision)

function needsStaff({ cause, id, reference, isOver }: GatewayNotice, context: AfterSale): boolean {
  if (isOver || cause === 'dispute' || cause === 'returned') return false
  if (cause === 'missedCancellation' || cause === 'unnamedDispute') return true
  if (cause === 'finalDispute' || cause === 'appeal') return !context.reversals.includes(id)
  const { notices = [], sale, releases = [] } = context
  const disputes = notices.filter(one => one.cause === 'dispute' && one.reference === reference)
  if (cause === 'inquiry') return !disputes.some(one => one.id === id)
  if (isReturned(context, reference)) return false
  if (cause === 'review' || cause === 'fraudWarning') return disputes.length === 0
  // The dispute's case takes the place of the payment's, until the shop has won.
  if (notices.some(one => one.cause === 'unnamedDispute' && one.reference === reference && !one.isOver))
    return false
  // If the purchase came after the order had ended, its references are known only from the releases.
  const named = [...(sale?.purchase?.instruments ?? []), ...releases]
  return cause !== 'unnamedPayment' || !named.some(one => one.reference === reference)
}

/** The notices whose cause is still there, unless the staff has closed their case. */
function openNotices(context: AfterSale): StoredNotice[] {
  const isClosed = (id: string) => context.cases.some(one => one.id === id && one.closed?.by)
  return (context.notices ?? []).filter(one => needsStaff(one, context) && !isClosed(caseIdOf(one)))
}

export const hasPurchase = ({ sale, releases }: AfterSale): boolean =>
  sale?.purchase !== undefined || releases !== undefined

/** The captured payments that a purchase may yet name. A checkout's payment often comes just before its purchase. */
export const earlyPayments = (context: AfterSale): StoredNotice[] =>
  hasPurchase(context) ? [] : openNotices(context).filter(({ cause }) => cause === 'unnamedPayment')

/** The cases of notices are stored as incidents, since a member of 1.1 would close a case whose cause it cannot see. */
export function incidentsWithNotices(context: AfterSale, now: number): string[] {
  const waiting = earlyPayments(context).filter(({ at }) => now - at < dayMs)
  const due = openNotices(context).filter(one => !waiting.includes(one))
  return [...(context.incidents ?? []).filter(id => !id.startsWith(casePrefix)), ...due.map(caseIdOf)]
}
