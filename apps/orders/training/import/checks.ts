/** Compares a file with what the service has, before an import sends anything. */

import { dayMs } from '../../actors/common/time.ts'
import type { ImportedFile, Period } from '../../actors/fraud/history-import.ts'
import { purchaseOf } from '../../actors/order/facts.ts'
import { fingerprintKey } from '../../service/intake/signals.ts'
import type { HistoryStatus } from '../../service/routes/history.ts'
import type { FiledOrder } from '../filed-orders.ts'
import { printable } from '../progress.ts'
import { count } from '../report.ts'
import type { ServiceOrder } from './client.ts'

export const formatTime = (at: number): string => new Date(at).toISOString().replace('.000', '')

export function checkSignalKey(key: string | undefined, { keyFingerprint }: HistoryStatus): void {
  if (!keyFingerprint) throw new Error('--signals needs a SIGNAL_KEY, but the service has none')
  if (!key || fingerprintKey(key) !== keyFingerprint)
    throw new Error(
      `--signals needs the service's SIGNAL_KEY, but ${key ? 'another one' : 'none'} is set here`,
    )
}

/** @param orders oldest first. @throws if they cannot be a shop's past */
export function summarizeFile(orders: readonly FiledOrder[]): ImportedFile {
  const [first, last] = [orders[0], orders.at(-1)]
  if (!first || !last) throw new Error('the file has no purchase')
  if (last.event.at > Date.now()) {
    const problem = `the order '${last.orderId}' is dated ${formatTime(last.event.at)}, which is in the future`
    if (last.event.at > Date.now() + dayMs) throw new Error(problem)
    console.warn(printable(`WARNING: ${problem}. Times are read as UTC unless they name a time zone.`))
  }
  const hasChargebacks = orders.some(({ reportedAt }) => reportedAt !== undefined)
  return { since: first.event.at, until: last.event.at, hasChargebacks }
}

/** @throws if the file would take a part of the last import away */
export function checkNothingIsLost(file: ImportedFile, last: ImportedFile): void {
  const losses = [
    file.since > last.since &&
      `begins later (${formatTime(file.since)} instead of ${formatTime(last.since)})`,
    file.until < last.until &&
      `ends earlier (${formatTime(file.until)} instead of ${formatTime(last.until)})`,
    last.hasChargebacks && !file.hasChargebacks && 'has lost its labels of fraud',
  ].filter(Boolean)
  if (losses.length > 0)
    throw new Error(
      `an import replaces the last one, and this file ${losses.join(' and ')}. Export the whole history, or give --replace`,
    )
}

/** Returns the file's orders that the service has, and warns if it has them under other customers. */
export function matchOrders(
  orders: readonly FiledOrder[],
  inService: ReadonlyMap<string, ServiceOrder>,
): FiledOrder[] {
  const matched = orders.filter(({ orderId, event }) => {
    const other = inService.get(orderId)
    if (!other) return false
    // A new shop system may use old numbers again, so something besides the id must agree.
    const isSameDay = Math.abs(other.at - event.at) < dayMs
    return isSameDay || other.customer === event.customer || other.amount === purchaseOf(event).amount
  })
  const renamed = matched.filter(
    ({ orderId, event }) => !event.intake?.isGuest && inService.get(orderId)!.customer !== event.customer,
  )
  if (renamed[0]) {
    const { orderId, event } = renamed[0]
    console.warn(
      printable(
        `WARNING: in ${count(renamed.length)} of ${count(matched.length)} orders, the customer's id differs from the service's. ` +
          `The order '${orderId}' has '${event.customer}' in the file, and '${inService.get(orderId)!.customer}' in the service. ` +
          'A history counts only under the same id: repeat the import with --columns customer=COLUMN --replace',
      ),
    )
  }
  return matched
}

/**
 * Finds the service's orders that the file may have under other ids, and returns the file's id for each. The times may
 * differ by up to a day, since an export may have local times, or only dates.
 */
export function findLookalikes(
  counted: readonly FiledOrder[],
  unmatched: ReadonlyMap<string, ServiceOrder>,
): Map<string, string> {
  const byCustomer = new Map(Array.from(unmatched.values(), ({ customer }) => [customer, [] as FiledOrder[]]))
  const since = [...unmatched.values()].reduce((min, { at }) => Math.min(min, at), Number.POSITIVE_INFINITY)
  for (const order of counted)
    if (order.event.at > since - dayMs) byCustomer.get(order.event.customer)?.push(order)
  const lookalikes = new Map<string, string>()
  for (const [id, { customer, amount, at }] of unmatched) {
    const found = byCustomer
      .get(customer)!
      .find(({ event }) => Math.abs(event.at - at) < dayMs && purchaseOf(event).amount === amount)
    if (found) lookalikes.set(id, found.orderId)
  }
  return lookalikes
}

/**
 * Warns of orders that may count twice. The import goes on, since a customer may really have ordered the same thing
 * twice.
 */
export function warnOfLookalikes(lookalikes: ReadonlyMap<string, string>): void {
  const [first] = lookalikes
  if (!first) return
  const [inService, inFile] = first
  console.warn(
    printable(
      `WARNING: ${count(lookalikes.size)} of the service's orders may count twice. The file's '${inFile}' has the customer and amount of '${inService}', within a day. ` +
        'If they are the same order, repeat the import with --before, and the time that the file gives for the first such order.',
    ),
  )
}

/**
 * Checks that the ids are enough to tell which of the file's orders the service counts itself. They are not if the
 * service may have deleted orders, or if the file lacks the ids of most of the service's orders from its period.
 * @param matched the file's orders that the service has under the same id
 * @param unmatched the service's other orders, by id
 * @throws if orders of the service may be in the file without being recognized
 */
export function checkIdsSuffice(
  { since, until }: Period,
  matched: readonly FiledOrder[],
  unmatched: ReadonlyMap<string, ServiceOrder>,
  lookalikes: ReadonlyMap<string, string>,
  { mayLackOrders }: HistoryStatus,
): void {
  // The service's orders that the file should have. An export may leave out the seconds, so its period gets a minute
  // more.
  const missing = [...unmatched].filter(
    ([id, { at }]) => lookalikes.has(id) || (at >= since && at < until + 60_000),
  )
  // An export may also lack a few orders, such as tests or rejected ones.
  if (!mayLackOrders && missing.length <= matched.length) return
  const cause = mayLackOrders
    ? "RETAIN_DAYS may have deleted some of the service's orders"
    : `the file lacks the ids of ${count(missing.length)} of the service's orders from its period, such as '${missing[0]![0]}'`
  throw new Error(
    `orders could count twice, since ${cause}. Give --before DATE, with the time at which the service got or will get its first real order`,
  )
}
