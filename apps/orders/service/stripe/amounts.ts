/**
 * Converts between the service's amounts and Stripe's, by https://docs.stripe.com/currencies. The decimals of `Intl`
 * would be wrong for HUF, ISK and others.
 */
import { roundToCents } from '../../actors/common/money.js'

const zeroDecimal = /^(bif|clp|djf|gnf|jpy|kmf|krw|mga|pyg|rwf|vnd|vuv|xaf|xof|xpf)$/i
const threeDecimal = /^(bhd|jod|kwd|omr|tnd)$/i
/** Stripe writes these with two decimals, which must be 00. */
const wholeOnly = /^(isk|ugx)$/i

function minorUnitsOf(currency: string): number {
  if (zeroDecimal.test(currency)) return 1
  return threeDecimal.test(currency) ? 1_000 : 100
}

export const hasFractions = (currency: string): boolean =>
  !zeroDecimal.test(currency) && !wholeOnly.test(currency)

/** Drops a fraction that the currency does not have. */
export function toMinorUnits(amount: number, currency: string): number {
  return Math.round((hasFractions(currency) ? amount : Math.floor(amount)) * minorUnitsOf(currency))
}

export const fromMinorUnits = (amount: number, currency: string): number =>
  roundToCents(amount / minorUnitsOf(currency))
