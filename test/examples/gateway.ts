/**
 * An in-memory payment gateway, as a user might write for development. It charges once per idempotency key and keeps a
 * ledger. Charges can be held back, and one amount is always declined.
 */
export interface Ledger {
  readonly charges: readonly { key: string; amount: number; receiptId: string }[]
  readonly refunds: readonly string[]
}

class CardDeclined extends Error {
  override readonly name = 'CardDeclined'
}

const charges = new Map<string, { key: string; amount: number; receiptId: string }>()
const refunds = new Set<string>()
const declinedAmount = 66_600
let open: Promise<void> = Promise.resolve()

export const gateway = {
  async charge(
    { amount }: { amount: number },
    { idempotencyKey: key, signal }: { idempotencyKey: string; signal: AbortSignal },
  ): Promise<{ receiptId: string }> {
    await open
    signal.throwIfAborted()
    if (amount === declinedAmount) throw new CardDeclined(`no funds for ${key}`)
    const charge = charges.get(key) ?? { key, amount, receiptId: `receipt-${key}` }
    charges.set(key, charge)
    return { receiptId: charge.receiptId }
  },

  /** Refunding a key that was never charged, or is already refunded, changes nothing. */
  async refund(key: string): Promise<void> {
    if (charges.has(key)) refunds.add(key)
  },

  /** The charges and refunds of one order. */
  ledger(orderId: string): Ledger {
    const mine = (key: string) => key.startsWith(`${orderId}:`)
    return {
      charges: [...charges.values()].filter(({ key }) => mine(key)),
      refunds: [...refunds].filter(mine),
    }
  },

  /** Blocks charges until the returned function is called. */
  hold(): () => void {
    const { promise, resolve } = deferred()
    open = promise
    return resolve
  },

  declinedAmount,
}

function deferred(): { promise: Promise<void>; resolve: () => void } {
  let resolve = () => {}
  const promise = new Promise<void>(done => {
    resolve = done
  })
  return { promise, resolve }
}
