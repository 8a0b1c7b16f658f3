/**
 * The gateway's ledger: one JSON object in each line, appended before the answer is sent and never changed. It contains
 * every request, its effect and its answer, so that double charges can be counted independently of the runtime.
 */
import { closeSync, createReadStream, openSync, writeSync } from 'node:fs'
import { createInterface } from 'node:readline'

/** `late`: after the client's time-out. `never`: not at all. `dropped`: the connection broke. `error`: 503. */
export type AnswerKind = 'prompt' | 'late' | 'never' | 'dropped' | 'error' | 'declined'

export interface LedgerLine {
  readonly request: 'charge' | 'refund'
  /** The idempotency key; a refund has that of its charge. */
  readonly key: string
  readonly orderId?: string
  readonly amount?: number
  /** `moved` when money was moved; otherwise the request was a repetition, or was not carried out. */
  readonly outcome: 'moved' | 'repeated' | 'nothing'
  readonly answer: AnswerKind
}

export class LedgerFile {
  readonly #file: number

  constructor(path: string) {
    this.#file = openSync(path, 'a')
  }

  append(line: LedgerLine): void {
    writeSync(this.#file, `${JSON.stringify(line)}\n`)
  }

  close(): void {
    closeSync(this.#file)
  }
}

export interface LedgerCount {
  readonly requests: number
  /** Number of requests for charges. */
  readonly chargesAsked: number
  /** Number of charges. */
  readonly charges: number
  /** Charges after the first one with the same key. Each payment instrument of an order has its own key. */
  readonly duplicateCharges: number
  /** Number of refunds. */
  readonly refunds: number
  /** Requests that were carried out, now or earlier, but answered too late or not at all. */
  readonly unanswered: number
  /** Requests that were not carried out: 503, no answer, or a broken connection. */
  readonly failed: number
  /** Declined charges, each key counted once. */
  readonly declined: number
  /** Charges minus refunds by order, where this is not zero. */
  readonly kept: ReadonlyMap<string, number>
}

/** Computes the totals from the lines of a ledger. */
export async function countLedger(path: string): Promise<LedgerCount> {
  const count = { requests: 0, chargesAsked: 0, charges: 0, refunds: 0, unanswered: 0, failed: 0 }
  const timesCharged = new Map<string, number>()
  const orderOf = new Map<string, string>()
  const declined = new Set<string>()
  const cents = new Map<string, number>()
  const move = (orderId: string, amount: number) =>
    cents.set(orderId, (cents.get(orderId) ?? 0) + Math.round(amount * 100))
  for await (const text of createInterface({ input: createReadStream(path) })) {
    const { request, key, orderId = '', amount = 0, outcome, answer } = JSON.parse(text) as LedgerLine
    count.requests++
    if (request === 'charge') count.chargesAsked++
    if (answer === 'declined') declined.add(key)
    else if (answer !== 'prompt') count[outcome === 'nothing' ? 'failed' : 'unanswered']++
    if (outcome !== 'moved') continue
    if (request === 'charge') {
      count.charges++
      timesCharged.set(key, (timesCharged.get(key) ?? 0) + 1)
      orderOf.set(key, orderId)
      move(orderId, amount)
    } else {
      count.refunds++
      move(orderOf.get(key) ?? '', -amount)
    }
  }
  return {
    ...count,
    duplicateCharges: count.charges - timesCharged.size,
    declined: declined.size,
    kept: new Map([...cents].filter(([, sum]) => sum !== 0).map(([orderId, sum]) => [orderId, sum / 100])),
  }
}
