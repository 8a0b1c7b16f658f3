/** The service's side of `npm run import`: it stores the profiles that the command has computed. */
import { isDeepStrictEqual } from 'node:util'
import { Hono } from 'hono'
import type { Client } from 'perdure'
import { z } from 'zod'
import { erasedOrdersFeed, historyImport, type ImportRecord } from '../../actors/fraud/history-import.ts'
import { purchasesMax } from '../../actors/fraud/risk-features.ts'
import { type CustomerImport, emptyProfile, mayBeErased, noHistory } from '../../actors/fraud/risk-profile.ts'
import { customersMax, emptySignal, type SignalProfile } from '../../actors/fraud/signal-features.ts'
import { feed, riskProfile, signalProfile } from '../definitions.ts'
import { parseBody } from '../http/body.ts'
import { needs } from '../http/tokens.ts'
import { isKey } from '../intake/fields.ts'
import { fingerprintKey } from '../intake/signals.ts'
import { readModel } from '../providers/trained-model.ts'
import type { Settings } from '../settings.ts'

export interface HistoryStatus extends ImportRecord {
  /** Absent without a SIGNAL_KEY. */
  readonly keyFingerprint?: string
  /** The time of the earliest order that was erased. */
  readonly erasedSince?: number
  /** Whether the retention may have deleted orders, which the profiles still count. */
  readonly mayLackOrders: boolean
}

export interface SignalEntry {
  readonly key: string
  readonly imported: SignalProfile
}

/** What became of a profile. One that is `withheld` may belong to an erased customer. */
export type ImportOutcome = 'written' | 'unchanged' | 'withheld'

const number = z.number()
const key = z.string().refine(isKey, 'expected the key of a profile')
/** The `[time, amount]` of a customer's purchases. In a shop with several currencies, each also has its unit. */
const Purchases = z.array(
  z.tuple([number, number, z.tuple([z.string().max(200), number.positive()]).optional()]),
)
/** The `[tag, time]` of a signal's latest customers. */
const Pairs = z.array(z.tuple([number, number]))
/** A count that fades over an hour, a day, a week and a month, as it stood at the time `at`. */
const Count = z.object({ at: number, hour: number, day: number, week: number, month: number })
const Period = z.object({ since: number, until: number })
const Step = z.discriminatedUnion('type', [
  z.object({ type: z.literal('BEGIN'), file: Period.extend({ hasChargebacks: z.boolean() }) }),
  z.object({ type: z.literal('COMPLETE'), covered: Period.optional() }),
])
const Customers = z.array(
  z.object({
    customer: key,
    imported: z.object({
      purchases: Purchases.max(purchasesMax),
      firstAt: number.optional(),
      chargebacks: Count.optional(),
      frauds: z.int().min(0).optional(),
    }),
    knownAt: number.optional(),
  }),
)
const Signals = z.array(
  z.object({
    key,
    imported: z.object({ orders: Count, chargebacks: Count, customers: Pairs.max(customersMax) }),
  }),
)

/** The key of the only `historyImport` actor, which remembers what has been imported. */
const recordKey = 'shop'

/** Each write is a PUT: it can be repeated, and a page of another site cannot send it. */
export function historyRoutes(client: Client, settings: Settings): Hono {
  const app = new Hono().basePath('/history')
  app.use(needs('STAFF_TOKEN', settings.STAFF_TOKEN))
  app.get('/', async c => c.json(await readStatus(client, settings)))
  app.put('/', async c => {
    await client.actor(historyImport, recordKey).ask(await parseBody(c, Step))
    return c.json({})
  })
  app.put('/customers', async c => {
    const entries = await parseBody(c, Customers)
    return c.json(await Promise.all(entries.map(entry => importCustomer(client, entry))))
  })
  app.put('/signals', async c => {
    const entries = await parseBody(c, Signals)
    return c.json(await Promise.all(entries.map(entry => importSignal(client, entry))))
  })
  return app
}

async function readStatus(client: Client, { SIGNAL_KEY, RETAIN_DAYS }: Settings): Promise<HistoryStatus> {
  // Profiles outlive their orders. If a profile is older than the retention, its first orders may have been deleted.
  const hasOlderProfiles = async (days: number): Promise<boolean> => {
    const query = { olderThanMs: `${days}d` } as const
    return (await client.count(riskProfile, query)) + (await client.count(signalProfile, query)) > 0
  }
  return {
    ...(await client.actor(historyImport, recordKey).getSnapshot())?.context,
    keyFingerprint: SIGNAL_KEY && fingerprintKey(SIGNAL_KEY),
    erasedSince: (await client.actor(feed, erasedOrdersFeed).getSnapshot())?.context.since,
    mayLackOrders: RETAIN_DAYS !== undefined && (await hasOlderProfiles(RETAIN_DAYS)),
  }
}

async function importCustomer(client: Client, entry: CustomerImport): Promise<ImportOutcome> {
  const actor = client.actor(riskProfile, entry.customer)
  const before = await actor.getSnapshot()
  if (isDeepStrictEqual(before?.context.imported ?? noHistory, entry.imported)) return 'unchanged'
  // The profile lacks an order that the service should know already, which is the only trace that an erasure leaves.
  if (mayBeErased(before?.context ?? emptyProfile, entry)) return 'withheld'
  // Version 1 of the profile does not handle IMPORT.
  if (before?.version === '1') await actor.upgrade()
  const { snapshot } = await actor.ask({ type: 'IMPORT', ...entry })
  if (snapshot.context.imported) return 'written'
  // The customer was erased after the read above, and the event has put their purchases into a new actor's history.
  await actor.erase({ wait: true })
  return 'withheld'
}

async function importSignal(client: Client, { key, imported }: SignalEntry): Promise<ImportOutcome> {
  const actor = client.actor(signalProfile, key)
  if (isDeepStrictEqual((await actor.getSnapshot())?.context.imported ?? emptySignal, imported))
    return 'unchanged'
  await actor.ask({ type: 'IMPORT', imported })
  return 'written'
}

/** It never rejects, since a shard that is away must not stop the service's start. */
export async function warnOfMissingImport(client: Client, { FRAUD_MODEL }: Settings): Promise<void> {
  try {
    if (!FRAUD_MODEL || readModel(FRAUD_MODEL).trainedOn !== 'file') return
    if ((await client.actor(historyImport, recordKey).getSnapshot())?.context.hasCompleted) return
    console.warn(
      'FRAUD_MODEL was trained on a file, but no history was imported. Regular customers may look new to it, ' +
        'and be rejected. Load the file with: npm run import -- FILE --url URL',
    )
  } catch (error) {
    console.warn(`Could not check whether the history for FRAUD_MODEL was imported: ${error}`)
  }
}
