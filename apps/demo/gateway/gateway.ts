/**
 * A payment gateway that behaves like real ones: it charges an amount under an idempotency key, returns the same
 * receipt for the same key, refuses a key that is reused with another amount, and refunds a charge, or part of it,
 * once. Its state is in memory, and its actions are in the ledger. The caller tells it how each request is answered,
 * for the ledger, since the gateway cannot know whether an answer arrives.
 */
import { hash } from 'node:crypto'
import type { AnswerKind, LedgerLine } from './ledger.ts'

export interface Charge {
  readonly key: string
  readonly orderId: string
  readonly amount: number
}

/** `key` is that of the charge. */
export interface Refund {
  readonly key: string
  readonly amount: number
}

export interface GatewayAnswer {
  readonly status: number
  readonly body: object
}

export class Gateway {
  readonly #ledger: { append(line: LedgerLine): void }
  readonly #charged = new Map<string, number>()
  readonly #refunded = new Map<string, number>()

  constructor(ledger: { append(line: LedgerLine): void }) {
    this.#ledger = ledger
  }

  charge({ key, orderId, amount }: Charge, answer: AnswerKind): GatewayAnswer {
    const before = this.#charged.get(key)
    if (before !== undefined && before !== amount)
      return refused(`key '${key}' was charged with ${before}, found ${amount}`)
    this.#charged.set(key, amount)
    const outcome = before === undefined ? 'moved' : 'repeated'
    this.#ledger.append({ request: 'charge', key, orderId, amount, outcome, answer })
    return { status: 200, body: { receiptId: receiptOf(key) } }
  }

  /**
   * Refunds a charge. A key that was never charged is not an error, and is answered with `refunded: false`. A refund is
   * refused if it exceeds the charge, or repeats an earlier refund with another amount.
   */
  refund({ key, amount }: Refund, answer: AnswerKind): GatewayAnswer {
    const charged = this.#charged.get(key)
    const before = this.#refunded.get(key)
    if (charged !== undefined && (amount > charged || (before !== undefined && before !== amount)))
      return refused(`of key '${key}', charged with ${charged}, ${before ?? 0} went back: found ${amount}`)
    const outcome = charged === undefined ? 'nothing' : before === undefined ? 'moved' : 'repeated'
    if (charged !== undefined) this.#refunded.set(key, amount)
    this.#ledger.append({ request: 'refund', key, amount, outcome, answer })
    return { status: 200, body: { refunded: charged !== undefined } }
  }

  /** Records a request that is not carried out. */
  turnAway(
    request: LedgerLine['request'],
    { key }: { readonly key: string },
    answer: AnswerKind,
  ): GatewayAnswer {
    this.#ledger.append({ request, key, outcome: 'nothing', answer })
    return answer === 'declined'
      ? { status: 402, body: { error: `the card behind '${key}' was declined` } }
      : { status: 503, body: { error: 'out of order' } }
  }
}

function refused(error: string): GatewayAnswer {
  return { status: 409, body: { error } }
}

/** Derived from the key, so that two runs over the same orders have the same receipts. */
function receiptOf(key: string): string {
  return `r-${hash('sha256', key).slice(0, 16)}`
}
