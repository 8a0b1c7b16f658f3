/** Converts between the service's amounts and Stripe's. */
import { roundToCents } from '../../actors/common/money.ts'
import { hasFractions, minorUnitsOf } from '../../input/currencies.ts'

/** Drops a fraction that the currency does not have. */
export function toMinorUnits(amount: number, currency: string): number {
  return Math.round((hasFractions(currency) ? amount : Math.floor(amount)) * minorUnitsOf(currency))
}

export const fromMinorUnits = (amount: number, currency: string): number =>
  roundToCents(amount / minorUnitsOf(currency))
