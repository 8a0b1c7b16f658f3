/**
 * Sliding windows over a customer's purchases, in event time: a window ends at the time of the given purchase, not at the
 * current time. A late purchase is inserted at its own time and gets only the features of earlier ones.
 *
 * Memory is bounded: at most `purchasesMax` purchases are kept, none older than the longest window plus the permitted
 * delay. Within these limits, the windows are exact for any order of arrival.
 */

const hourMs = 3600_000
const dayMs = 24 * hourMs

export const windows = { hourMs, dayMs, monthMs: 30 * dayMs } as const

/** Maximum delay of a purchase for which the window of a month is still complete. */
export const latenessMsMax = 30 * dayMs

/** For customers with more purchases in two months, the counts stop at this number, which is far above any threshold. */
export const purchasesMax = 128

/** The time and amount of a purchase. */
export type KeptPurchase = readonly [at: number, amount: number]

/** A customer's features at a purchase. Counts and amounts include only earlier purchases. */
export interface RiskFeatures {
  readonly ordersHour: number
  readonly ordersDay: number
  readonly ordersMonth: number
  readonly amountHour: number
  readonly amountDay: number
  readonly amountMonth: number
  /** Time since the customer's first purchase; 0 for the first. */
  readonly tenureMs: number
}

/** Inserts a purchase by time, after those with the same time. Returns a new list, oldest first. */
export function filePurchase(kept: readonly KeptPurchase[], purchase: KeptPurchase): KeptPurchase[] {
  let index = kept.length
  while (index > 0 && kept[index - 1]![0] > purchase[0]) index--
  const filed = kept.toSpliced(index, 0, purchase)
  const oldest = filed.at(-1)![0] - windows.monthMs - latenessMsMax
  const recent = filed[0]![0] < oldest ? filed.filter(([at]) => at >= oldest) : filed
  return recent.length > purchasesMax ? recent.slice(-purchasesMax) : recent
}

/** The features for a purchase at time `at`, from the earlier purchases. */
export function featuresAt(kept: readonly KeptPurchase[], at: number, firstAt: number): RiskFeatures {
  let [ordersHour, ordersDay, ordersMonth] = [0, 0, 0]
  let [amountHour, amountDay, amountMonth] = [0, 0, 0]
  for (let index = kept.length - 1; index >= 0; index--) {
    const [earlier, amount] = kept[index]!
    if (earlier > at) continue
    const age = at - earlier
    if (age >= windows.monthMs) break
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
    tenureMs: Math.max(0, at - firstAt),
  }
}

function cents(amount: number): number {
  return Math.round(amount * 100) / 100
}
