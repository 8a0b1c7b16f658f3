/** Amounts of money in the shop's currency, and how they are added up and divided among an order's charges. */

/** Rounds a sum of decimals to cents, which removes the errors of binary fractions. */
export function roundToCents(amount: number): number {
  return Math.round(amount * 100) / 100
}

/** An amount that belongs to the charge with this key. */
export interface Amount {
  readonly key: string
  readonly amount: number
}

/** A payment, with the key of its charge. */
export interface Payment extends Amount {
  readonly instrument: string
  readonly reference?: string
}

/** A charge that was made. */
export interface Charge extends Payment {
  readonly receiptId: string
}

/** The sum, rounded to cents. */
export function sumAmounts(charges: readonly Amount[]): number {
  return roundToCents(charges.reduce((sum, charge) => sum + charge.amount, 0))
}

/** The parts in which `amount` is taken from the charges, latest charge first. */
export function allocateNewestFirst<Part extends Amount>(charges: readonly Part[], amount: number): Part[] {
  let open = amount
  return charges.toReversed().flatMap(charge => {
    const part = Math.min(open, charge.amount)
    open = roundToCents(open - part)
    return part > 0 ? { ...charge, amount: part } : []
  })
}

/** Subtracts from each charge the parts that have its key. No result is below 0. */
export function subtractAmounts<Left extends Amount>(
  charges: readonly Left[],
  parts: readonly Amount[],
): Left[] {
  return charges.map(charge => ({
    ...charge,
    amount: Math.max(
      0,
      roundToCents(charge.amount - sumAmounts(parts.filter(({ key }) => key === charge.key))),
    ),
  }))
}
