/**
 * A customer's risk profile, as an @xstate/store. Each order of the customer asks it (`asks` in ../order/setup.ts): the
 * event contains the new purchase, and the answer is the profile before it.
 *
 * It stores purchases, chargebacks for fraud, and the staff's mark. The outcomes of other orders would make the score
 * depend on the speed of their activities.
 */
import { createStore } from '@xstate/store'
import { addCounts, counted, type FadingCount, noCount, rounded } from './fading-count.ts'
import { addMark, type Marked, type MarkRequest, markAfter, type ProfileAnswers } from './marks.ts'
import {
  convertPurchases,
  featuresAt,
  filePurchase,
  type KeptPurchase,
  purchasesMax,
  type RiskFeatures,
  type Unit,
} from './risk-features.ts'

/** The actor type and the selector that orders use. */
export const riskProfileType = 'risk-profile'
export const riskQuestion = 'features'

export interface RiskProfile extends Marked {
  readonly purchases: readonly KeptPurchase[]
  /** The orders that are being erased, so that an interrupted erasure can be finished. The profile is erased last. */
  readonly erasing?: readonly string[]
  /** Time of the customer's first purchase, in milliseconds since 1970. */
  readonly firstAt: number | undefined
  /** The features at the last purchase that was added. */
  readonly features: RiskFeatures | undefined
  /** Absent until the first chargeback for fraud, so that stored profiles replay to the same state. */
  readonly chargebacks?: FadingCount
  /** The profile's key, stored as an attribute to search by. Orders before version 4 do not send it. */
  readonly customer?: string
  /** From the shop's file. It is kept apart from the service's own orders, so that the next import can replace it. */
  readonly imported?: CustomerHistory
}

export interface CustomerHistory extends Pick<RiskProfile, 'purchases' | 'chargebacks'> {
  readonly firstAt?: number
  /** How many of the customer's orders the file marks as fraud. Absent if none, and in imports before 1.4. */
  readonly frauds?: number
}

export const noHistory: CustomerHistory = { purchases: [] }

/** Replaces the imported part of a profile. */
export interface CustomerImport {
  readonly customer: string
  readonly imported: CustomerHistory
  /** The time of the first of these orders that the service should know already, from an import or from the shop. */
  readonly knownAt?: number
}

/**
 * Whether the customer may have been erased, so that an import must not bring their history back. An erasure leaves no
 * trace. It shows only in that the profile lacks an order that the service should already know.
 */
export function mayBeErased({ imported, firstAt }: RiskProfile, { knownAt }: CustomerImport): boolean {
  return imported === undefined && knownAt !== undefined && (firstAt === undefined || firstAt > knownAt)
}

/** Adds a purchase. `amount` is in `unit`, or else in the shop's only currency. `at` is in milliseconds since 1970. */
export interface RiskProfileEvent {
  readonly type: 'PURCHASE'
  readonly orderId: string
  readonly customer?: string
  readonly amount: number
  readonly unit?: Unit
  readonly at: number
}

/** A chargeback for fraud that was reported at `at`. When the shop wins it, it is taken back with a `count` of -1. */
export interface FraudReport {
  readonly type: 'CHARGEBACK'
  readonly at: number
  readonly count: number
}

export const emptyProfile: RiskProfile = { purchases: [], firstAt: undefined, features: undefined }

export function afterPurchase(
  profile: RiskProfile,
  { at, amount, unit, customer }: Pick<RiskProfileEvent, 'at' | 'amount' | 'unit' | 'customer'>,
): RiskProfile {
  const { purchases, firstAt = at, chargebacks } = mergeImported(profile)
  const features = featuresAt(convertPurchases(purchases, unit), at, firstAt)
  return {
    ...profile,
    ...(customer !== undefined && { customer }),
    purchases: filePurchase(profile.purchases, unit ? [at, amount, unit] : [at, amount]),
    firstAt: Math.min(profile.firstAt ?? at, at),
    // Counting 0 events only fades the chargebacks to the time of this purchase.
    features: chargebacks
      ? { ...features, chargebacksMonth: rounded(counted(chargebacks, at, 0).month) }
      : features,
  }
}

/** Returns the customer's whole history: the service's own purchases and chargebacks, and the imported ones. */
function mergeImported(own: RiskProfile): CustomerHistory {
  // An imported history without `firstAt` is empty, as `noHistory` is.
  if (own.imported?.firstAt === undefined) return own
  const { purchases, firstAt, chargebacks } = own.imported
  return {
    purchases: [...purchases, ...own.purchases].sort((a, b) => a[0] - b[0]).slice(-purchasesMax),
    firstAt: Math.min(firstAt, own.firstAt ?? firstAt),
    chargebacks: chargebacks ? addCounts(chargebacks, own.chargebacks ?? noCount) : own.chargebacks,
  }
}

/** Adds a report of fraud to the profile of a customer or of a signal. */
export function afterReport<Profile extends { readonly chargebacks?: FadingCount }>(
  profile: Profile,
  { at, count }: Omit<FraudReport, 'type'>,
): Profile {
  return { ...profile, chargebacks: counted(profile.chargebacks ?? noCount, at, count) }
}

/**
 * Returns the profile's answer to an order: the features at its last purchase, and the staff's mark.
 * @param asksForFraud adds `hasFraud`. Orders must ask for it, because the answers to stored orders must replay without
 * it.
 */
export function answerOrder(
  profile: RiskProfile,
  now: number,
  asksForFraud?: boolean,
): ProfileAnswers | undefined {
  const answer = profile.features && addMark(profile.features, profile, now)
  // The feature `chargebacksMonth` fades with time. The stored counts have faded only up to their last report, so they
  // still show an old chargeback.
  const hasFraud =
    asksForFraud && [profile, profile.imported].some(part => rounded(part?.chargebacks?.month ?? 0) > 0)
  return answer && hasFraud ? { ...answer, hasFraud } : answer
}

const removeMark = ({ mark: _, ...profile }: RiskProfile): RiskProfile => profile

/**
 * Removes the staff's allowance of the customer, if it was given before a chargeback for fraud became known. With a
 * `knownAt` of infinity, any allowance ends. Without `knownAt` there is no chargeback, and the allowance stays.
 */
function endAllowance(profile: RiskProfile, knownAt = 0): RiskProfile {
  return profile.mark?.kind === 'allow' && profile.mark.at <= knownAt ? removeMark(profile) : profile
}

/**
 * Ends an allowance if an import has more frauds than the one before it. The time of a fraud cannot tell whether it is
 * new: without `reported_at`, a recent fraud counts from the time of the export, which is later each day.
 */
function endAllowanceAtNewFraud(profile: RiskProfile, { frauds, chargebacks }: CustomerHistory): RiskProfile {
  // Imports of 1.3 have no number of frauds. They went by the time, and must replay to the same state.
  if (frauds === undefined) return endAllowance(profile, chargebacks?.at)

  const previous = profile.imported ?? noHistory
  if (previous.chargebacks && previous.frauds === undefined) {
    // The previous import was made by 1.3, and its faded count tells only how many frauds it had at least.
    const mayBeNew = frauds > Math.ceil(previous.chargebacks.month)
    return mayBeNew ? endAllowance(profile, chargebacks?.at) : profile
  }
  return frauds > (previous.frauds ?? 0) ? endAllowance(profile, Number.POSITIVE_INFINITY) : profile
}

export const riskProfileStore = createStore({
  context: emptyProfile,
  on: {
    PURCHASE: (profile: RiskProfile, event: Omit<RiskProfileEvent, 'type'>) => afterPurchase(profile, event),
    // A new chargeback ends any allowance. A negative `count` takes a chargeback back, and leaves the mark alone.
    CHARGEBACK: (profile: RiskProfile, event: Omit<FraudReport, 'type'>) =>
      afterReport(event.count > 0 ? endAllowance(profile, Number.POSITIVE_INFINITY) : profile, event),
    IMPORT: (profile: RiskProfile, event: CustomerImport): RiskProfile => ({
      ...endAllowanceAtNewFraud(profile, event.imported),
      customer: event.customer,
      ...(!mayBeErased(profile, event) && { imported: event.imported }),
    }),
    MARK: (profile: RiskProfile, event: MarkRequest): RiskProfile => ({
      ...profile,
      mark: markAfter(profile, event),
    }),
    UNMARK: removeMark,
    ERASING: (profile: RiskProfile, { orderIds }: { orderIds: readonly string[] }): RiskProfile => ({
      ...profile,
      erasing: orderIds,
    }),
  },
})
