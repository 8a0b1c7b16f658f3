/**
 * Signals of fraud in a purchase and its customer's features. Each is a pure number, near 0 for ordinary orders. Models
 * weight them (models.ts).
 */
import type { Purchase } from '../common/purchase.ts'
import { type RiskFeatures, windows } from './risk-features.ts'

export interface FraudCase {
  readonly purchase: Purchase
  readonly features: RiskFeatures
}

export type SignalName = keyof typeof signals

export const signals = {
  /** Logarithm of the orders in the last hour: 0, 1, 1.6, 2, 2.3 … for 0, 1, 2, 3, 4 earlier ones. */
  ordersLastHour: ({ features }: FraudCase) => Math.log2(1 + features.ordersHour),
  /** Logarithm of the orders in the last day; a weaker signal. */
  ordersLastDay: ({ features }: FraudCase) => Math.log2(1 + features.ordersDay),
  /** Decimal logarithm of the amount spent within a day, relative to 100 euros and including this order. */
  spentLastDay: ({ features, purchase }: FraudCase) =>
    Math.log10(1 + inEuros(features.amountDay + purchase.amount, purchase) / 100),
  /** How far the amount exceeds 300 euros: 1 at 800, 2 at 2,200, at most 3. */
  dear: ({ purchase }: FraudCase) => between(0, Math.log(inEuros(purchase.amount, purchase) / 300), 3),
  /** How far the amount exceeds the customer's average of this month. */
  unlikeBefore: ({ features, purchase }: FraudCase) =>
    features.amountMonth === 0
      ? 0
      : between(0, Math.log((purchase.amount * features.ordersMonth) / features.amountMonth), 3),
  /** A second purchase less than a day after the first. */
  hastyNewcomer: ({ features }: FraudCase) =>
    features.ordersMonth > 0 && features.tenureMs < windows.dayMs ? 1 : 0,
  /** 0.2 for each further payment instrument, at most 1. Honest customers too may pay with several vouchers. */
  instruments: ({ purchase }: FraudCase) => between(0, (purchase.instruments.length - 1) / 5, 1),
  /** The payments are less than the price of the items. */
  underpaid: ({ purchase }: FraudCase) =>
    purchase.listed !== undefined && purchase.amount < purchase.listed * 0.99 ? 1 : 0,
  /** Purchased between midnight and six, UTC. */
  night: ({ purchase }: FraudCase) => (hourOf(purchase.at) < 6 ? 1 : 0),
  /** Purchases from several sellers at once are typical for stolen cards. 0, 1, 1.6, 2 … for 1, 2, 3, 4 sellers. */
  sellers: ({ purchase }: FraudCase) => Math.log2(purchase.shipments.length),
} as const satisfies Record<string, (facts: FraudCase) => number>

function between(low: number, value: number, high: number): number {
  return Math.min(high, Math.max(low, value))
}

/** `amountScale` is the number of units of the order's currency that are worth about a euro. */
export function inEuros(amount: number, { intake }: Purchase): number {
  return amount / (intake?.amountScale ?? 1)
}

function hourOf(at: number): number {
  return Math.floor(at / windows.hourMs) % 24
}
