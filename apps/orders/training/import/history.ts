/** The course of an import: read the file, check it against the service, and send the profiles. */
import { noHistory, riskProfileType } from '../../actors/fraud/risk-profile.ts'
import { emptySignal, signalProfileType } from '../../actors/fraud/signal-features.ts'
import { EMAILS } from '../../input/plain-orders.ts'
import { key } from '../../service/intake/fields.ts'
import type { ImportOutcome } from '../../service/routes/history.ts'
import { isPersonal } from '../columns.ts'
import { readOrders } from '../filed-orders.ts'
import { printable, progress } from '../progress.ts'
import { count } from '../report.ts'
import {
  checkIdsSuffice,
  checkNothingIsLost,
  checkSignalKey,
  findLookalikes,
  formatTime,
  matchOrders,
  summarizeFile,
  warnOfLookalikes,
} from './checks.ts'
import { ImportClient } from './client.ts'
import type { ImportOptions } from './options.ts'
import { computeProfiles, type Profiles } from './profiles.ts'

/**
 * The profiles in one request. This many fit even if all are of the largest size. Only one request runs at a time, so
 * that the service's orders go on.
 */
const batchSize = 50
/** Stands for a time that is absent, as without `--before`. Every order is earlier. */
const never = Number.POSITIVE_INFINITY

/** Returns a summary for the terminal. */
export async function importHistory(options: ImportOptions): Promise<string> {
  const { before = never, replace } = options
  const service = new ImportClient(options.url, options.token)
  const status = await service.readStatus()
  if (options.signals.length > 0) checkSignalKey(options.signalKey, status)
  else if (status.keyFingerprint)
    console.warn('Without --signals, no history of cards, email addresses or other signals is imported.')
  const { orders, hasIds, customerColumn } = await readOrders(
    { ...options, mayLackLabels: true },
    progress('Reading orders'),
    console.warn,
  )
  if (customerColumn && isPersonal(customerColumn)) warnOfMissingIds(customerColumn)
  const file = summarizeFile(orders)
  if (before <= file.since)
    throw new Error(`--before leaves no order: the file begins at ${formatTime(file.since)}`)
  if (status.file && !replace) checkNothingIsLost(file, status.file)
  const inService = await service.readOrders(progress("Listing the service's orders"))
  // The service counts its own orders, so the import must leave them out: those with the same id (`matched`), and all
  // from `--before` on. `unmatched` are the service's other orders, which the file may have under other ids.
  const matched = hasIds ? matchOrders(orders, inService) : []
  const leftOut = new Set([...matched, ...orders.filter(({ event }) => event.at >= before)])
  const counted = orders.filter(order => !leftOut.has(order))
  const unmatched = new Map(inService)
  for (const { orderId } of matched) unmatched.delete(orderId)
  const lookalikes = findLookalikes(counted, unmatched)
  if (before === never) checkIdsSuffice(file, matched, unmatched, lookalikes, status)
  warnOfLookalikes(lookalikes)

  const { covered, erasedSince = never } = status
  // The service has had the shop's orders since `switchedAt`, and earlier imports have loaded the period `covered`. If
  // it lacks a customer who ordered in those times, that customer may have been erased.
  // A file that has dates without times covers its last day in full. If it was exported at noon, the next import takes
  // a customer who first ordered that afternoon for an erased one. So such a file should have only complete days.
  const switchedAt = options.before ?? Math.min(matched[0]?.event.at ?? never, erasedSince)
  const isKnown = (at: number): boolean =>
    !replace && (at >= switchedAt || (covered !== undefined && at >= covered.since && at <= covered.until))
  const exportedAt = options['as-of'] ?? file.until
  const profiles = computeProfiles(orders, { leftOut, exportedAt, isKnown }, progress('Computing profiles'))
  dropInvalidCustomers(profiles)
  // The service remembers this period as `covered` for the next import. A file with only guests covers no customers.
  const period = { since: file.since, until: Math.min(file.until, before - 1) }
  const completion = { type: 'COMPLETE', covered: profiles.customers.size > 0 ? period : undefined }
  if (replace) await addEmptyProfiles(service, profiles)

  await service.request('/history', { type: 'BEGIN', file })
  const customers = await sendProfiles(service, 'customers', [...profiles.customers.values()])
  const signals = await sendProfiles(
    service,
    'signals',
    Array.from(profiles.signals, ([key, imported]) => ({ key, imported })),
  )
  await service.request('/history', completion)

  const chargebacks = counted.filter(order => order.reportedAt !== undefined)
  return [
    `The file runs from ${formatTime(file.since)} to ${formatTime(file.until)}.`,
    `Orders: ${count(counted.length)} counted, ${count(chargebacks.length)} of them as fraud; ${count(leftOut.size)} left out as the service's own.`,
    `Profiles of customers: ${count(customers.written)} written, ${count(customers.unchanged)} unchanged.`,
    `Profiles of signals: ${count(signals.written)} written, ${count(signals.unchanged)} unchanged.`,
    customers.withheld > 0 &&
      `Customers left out, since they may have been erased: ${count(customers.withheld)}. The service lacks their orders ` +
        'from a period that it has imported or seen. If the file has no erased customer, give --replace.',
    'Import a whole new export each day, until the last chargebacks of these orders have come.',
  ]
    .filter(Boolean)
    .join('\n')
}

function warnOfMissingIds(column: string): void {
  console.warn(
    `The customers' ids are taken from the column '${column}'${EMAILS.includes(column) ? ', in lower case' : ''}. ` +
      "A history counts only if purchases have exactly that as their 'customer'. Otherwise, export their ids in a column 'customer_id'.",
  )
}

/** The service takes no order under such an id, so its history would never count. */
function dropInvalidCustomers({ customers }: Profiles): void {
  const invalid = [...customers.keys()].filter(id => !key.safeParse(id).success)
  for (const id of invalid) customers.delete(id)
  if (invalid[0] !== undefined)
    console.warn(
      printable(
        `Customers left out, since the service would refuse their ids: ${count(invalid.length)}, such as '${invalid[0].slice(0, 40)}'`,
      ),
    )
}

/** Gives an empty history to each profile of the service that the file does not name. */
async function addEmptyProfiles(service: ImportClient, { customers, signals }: Profiles): Promise<void> {
  for await (const { key } of service.list(riskProfileType))
    if (!customers.has(key)) customers.set(key, { customer: key, imported: noHistory })
  for await (const { key } of service.list(signalProfileType))
    if (!signals.has(key)) signals.set(key, emptySignal)
}

async function sendProfiles(
  service: ImportClient,
  kind: keyof Profiles,
  entries: readonly object[],
): Promise<Record<ImportOutcome, number>> {
  const step = progress(`Sending the profiles of ${count(entries.length)} ${kind}`)
  const counts = { written: 0, unchanged: 0, withheld: 0 }
  for (let from = 0; from < entries.length; from += batchSize) {
    const batch = entries.slice(from, from + batchSize)
    for (const outcome of await service.request<ImportOutcome[]>(`/history/${kind}`, batch)) {
      counts[outcome]++
      step()
    }
  }
  return counts
}
