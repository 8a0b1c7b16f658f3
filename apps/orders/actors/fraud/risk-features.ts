/**
 * Sliding windows over a customer's purchases, by the times of the purchases and not of their arrival. The orders of a
 * burst overtake each other, so a window reaches both ways: of two purchases within an hour, the one that arrives
 * second counts the other.
 *
 * Memory is bounded: at most `purchasesMax` purchases are kept, none older than the longest window plus the permitted
 * delay. Within these limits, the windows are exact for any order of arrival.
 */
import type { Purchase } from '../common/purchase.ts'

const hourMs = 3600_000
const dayMs = 24 * hourMs

export const windows = { hourMs, dayMs, monthMs: 30 * dayMs } as const

/** Maximum delay of a purchase for which the window of a month is still complete. */
export const latenessMsMax = 30 * dayMs

/**
 * For customers with more purchases in two months, the counts stop at this number, which is far above any threshold.
 */
export const purchasesMax = 128

/** A currency, and how many of its units are worth about a euro. */
export type Unit = readonly [currency: string, scale: number]

/** The time and amount of a purchase. It has a unit only in a shop that takes several currencies. */
export type KeptPurchase = readonly [at: number, amount: number, unit?: Unit]

export function unitOf({ currency, intake }: Pick<Purchase, 'currency' | 'intake'>): Unit | undefined {
  return currency === undefined || intake?.currencyScale === undefined
    ? undefined
    : [currency, intake.currencyScale]
}

/** Returns the purchases with their amounts in this unit. A purchase without a unit counts as having it already. */
export function convertPurchases(
  kept: readonly KeptPurchase[],
  unit: Unit | undefined,
): readonly KeptPurchase[] {
  if (unit === undefined) return kept
  return kept.map(([at, amount, own = unit]) => [
    at,
    own[0] === unit[0] ? amount : (amount * unit[1]) / own[1],
  ])
}

/**
 * A customer's features at a purchase, in its currency. Counts and amounts include only the purchases that arrived
 * before it.
 */
export interface RiskFeatures {
  readonly ordersHour: number
  readonly ordersDay: number
  readonly ordersMonth: number
  readonly amountHour: number
  readonly amountDay: number
  readonly amountMonth: number
  /** Time between this purchase and the oldest of the others; 0 without any. */
  readonly tenureMs: number
  /** The customer's chargebacks for fraud, which fade over a month; absent if there never was one. */
  readonly chargebacksMonth?: number
  /** By the name of the signal; absent if the purchase has none. */
  readonly signals?: Readonly<Record<string, SignalFeatures>>
}

/** The features of one card, address or device. The counts fade (fading-count.ts), and include this purchase. */
export interface SignalFeatures {
  readonly ordersHour: number
  readonly ordersDay: number
  readonly ordersMonth: number
  /** Distinct customers, up to 16. */
  readonly customersDay: number
  readonly customersMonth: number
  /** Chargebacks for fraud, each from when it was reported. */
  readonly chargebacksMonth: number
  /** Those chargebacks for each order. */
  readonly fraudShareDay: number
  readonly fraudShareWeek: number
  readonly fraudShareMonth: number
}

/** Inserts a purchase by time, after those with the same time. Returns a new list, oldest first. */
export function filePurchase(kept: readonly KeptPurchase[], purchase: KeptPurchase): KeptPurchase[] {
  let index = kept.length
  while (index > 0 && kept[index - 1]![0] > purchase[0]) index--
  const filed = kept.toSpliced(index, 0, purchase)
  // Drop the purchases that even a purchase with the greatest permitted delay would no longer have in its window.
  const oldest = filed.at(-1)![0] - windows.monthMs - latenessMsMax
  const recent = filed[0]![0] < oldest ? filed.filter(([at]) => at >= oldest) : filed
  return recent.length > purchasesMax ? recent.slice(-purchasesMax) : recent
}

/** The features for a purchase at time `at`, from those that arrived before it. */
export function featuresAt(kept: readonly KeptPurchase[], at: number, firstAt: number): RiskFeatures {
  let [ordersHour, ordersDay, ordersMonth] = [0, 0, 0]
  let [amountHour, amountDay, amountMonth] = [0, 0, 0]
  for (let index = kept.length - 1; index >= 0; index--) {
    const [other, amount] = kept[index]!
    const age = Math.abs(at - other)
    if (age >= windows.monthMs) continue
    ordersMonth++
    amountMonth += amount
    if (age < windows.dayMs) {
      ordersDay++
      amountDay += amount
    }
    if (age < windows.hourMs) {
      ordersHour++
      amountHour += amount
    }
  }
  return {
    ordersHour,
    ordersDay,
    ordersMonth,
    amountHour: cents(amountHour),
    amountDay: cents(amountDay),
    amountMonth: cents(amountMonth),
    tenureMs: Math.abs(at - firstAt),
  }
}

function cents(amount: number): number {
  return Math.round(amount * 100) / 100
}
