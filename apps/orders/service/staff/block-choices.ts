/**
 * Finds out whether a block of an order's signals would hit other customers. A reviewer never sees a signal's value,
 * and so cannot tell that the thief has typed a junk phone number.
 */
import type { Client } from 'perdure'
import type { Purchase } from '../../actors/common/purchase.ts'
import { useBy } from '../../actors/fraud/signal-features.ts'
import type { OrderContext } from '../../actors/order/context.ts'
import { type orderAttributes, signalPrefix } from '../../actors/order/options.ts'
import { order, signalProfile } from '../definitions.ts'
import { findKnownBuyers, mayBeAccepted, wasAccepted } from './cautions.ts'
import {
  isCustomerAllowed,
  isGuestPurchase,
  isOfOnePerson,
  mapInChunks,
  profileOf,
  type SignalSubject,
  type Subject,
  subjectsOf,
} from './marks.ts'
import type { OrderFile } from './open-cases.ts'

/**
 * How many of a signal's oldest orders are listed, and how many of its newest. Both ends are searched, since a bot's
 * orders may fill either.
 */
const listedMax = 250

/** How many accepted orders are read from each of those two lists. */
const readMax = 10

/** A buyer types these signals, and so can type a value that strangers have typed too. */
const typedSignals = ['email', 'phone']

export interface BlockChoice {
  readonly subject: Subject
  /** Other customers may have this personal signal: in accepted or imported orders, or as trusted buyers who wait. */
  readonly hitsOthers: boolean
  /** Whether its checkbox begins selected, which means that the value seems to be this buyer's alone. */
  readonly isSelected: boolean
}

interface JudgedOrder {
  readonly orderId: string
  readonly purchase: Purchase
}

/** Returns what can be blocked on an order's page. */
export function readBlockChoices(
  client: Client,
  { orderId, purchase }: OrderFile,
  subjects: readonly Subject[] = subjectsOf(purchase),
): Promise<BlockChoice[]> {
  return mapInChunks(subjects, subject => readBlockChoice(client, subject, { orderId, purchase: purchase! }))
}

/** Decides whether other buyers share a value of this order. All forms that block or preselect follow the result. */
export async function readBlockChoice(
  client: Client,
  subject: Subject,
  judged: JudgedOrder,
): Promise<BlockChoice> {
  if ('customer' in subject || !isOfOnePerson(subject))
    return { subject, hitsOthers: false, isSelected: isOfOnePerson(subject) }
  const isTyped = typedSignals.includes(subject.signal)
  try {
    const others = await findOtherBuyers(client, subject, judged)
    const hasImportedOthers = await hasOtherImportedBuyers(client, subject, judged.purchase)
    const hasStrangers =
      hasImportedOthers || others.some(other => isStranger(other, judged.purchase, subject))
    return {
      subject,
      hitsOthers: hasImportedOthers || others.length > 0,
      isSelected: !(isTyped && hasStrangers),
    }
  } catch (error) {
    // Orders that cannot be searched must not keep a reviewer from answering a case.
    console.warn(`Could not find out whether a block would hit other customers: ${error}`)
    return { subject, hitsOthers: false, isSelected: !isTyped }
  }
}

/** Returns other buyers' purchases with this signal: the accepted ones, and those of known or allowed customers. */
async function findOtherBuyers(
  client: Client,
  subject: SignalSubject,
  { orderId, purchase }: JudgedOrder,
): Promise<Purchase[]> {
  const where = { [signalPrefix + subject.signal]: subject.hash }
  const ownAccount = isGuestPurchase(purchase) ? undefined : purchase.customer
  const maybeAccepted = new Set<string>()
  const waiting = new Set<string>()
  for (const end of ['oldest', 'newest'] as const) {
    let acceptedCount = 0
    const query = { where, order: end, limit: listedMax }
    for await (const row of client.list<ReturnType<typeof orderAttributes>>(order, query)) {
      if (row.key === orderId || row.attributes.customer === ownAccount) continue
      if (row.attributes.case === 'review') waiting.add(row.key)
      if (!mayBeAccepted(row)) continue
      maybeAccepted.add(row.key)
      if (++acceptedCount === readMax) break
    }
  }

  async function readOthers(ids: ReadonlySet<string>): Promise<OrderContext[]> {
    const snapshots = await mapInChunks([...ids], id => client.actor(order, id).getSnapshot())
    return snapshots
      .flatMap(snapshot => (snapshot?.context.purchase ? snapshot.context : []))
      .filter(other => !isSameGuest(other.purchase!, purchase, ['card', 'device'], subject))
  }
  const accepted = (await readOthers(maybeAccepted)).filter(wasAccepted).map(other => other.purchase!)
  // A bot may have hundreds of waiting orders, so they are read only if they could change the result.
  const isTyped = typedSignals.includes(subject.signal)
  if (accepted.some(other => !isTyped || isStranger(other, purchase, subject))) return accepted
  const ofWaiting = (await readOthers(waiting)).map(other => other.purchase!)
  const known = await findKnownBuyers(client, ofWaiting)
  // A block is stronger than an allowance, so it would also reject the orders of an allowed customer.
  const trusted = await mapInChunks(ofWaiting, async other =>
    known.has(other) || (await isCustomerAllowed(client, other)) ? [other] : [],
  )
  return [...accepted, ...trusted.flat()]
}

/** An import creates no orders, so only the signal's profile knows of the imported buyers. It lacks their cards. */
async function hasOtherImportedBuyers(
  client: Client,
  subject: SignalSubject,
  purchase: Purchase,
): Promise<boolean> {
  const [, key] = profileOf(subject)
  const imported = (await client.actor(signalProfile, key).getSnapshot())?.context.imported
  const ownTag = useBy(purchase).tag
  return imported?.customers.some(([tag]) => tag !== ownTag) ?? false
}

/** Accounts that share a card are probably one fraudster's. So are guests with the same email address and phone. */
function isStranger(other: Purchase, purchase: Purchase, subject: SignalSubject): boolean {
  return !haveSame('card', other, purchase) && !isSameGuest(other, purchase, typedSignals, subject)
}

/** A guest has no account, and so is recognized by one of these signals, other than the signal in question. */
function isSameGuest(
  other: Purchase,
  purchase: Purchase,
  signals: readonly string[],
  subject: SignalSubject,
): boolean {
  if (!isGuestPurchase(other) && !isGuestPurchase(purchase)) return false
  return signals.some(signal => signal !== subject.signal && haveSame(signal, other, purchase))
}

function haveSame(signal: string, one: Purchase, other: Purchase): boolean {
  const hash = one.intake?.signals?.[signal]
  return hash !== undefined && hash === other.intake?.signals?.[signal]
}
