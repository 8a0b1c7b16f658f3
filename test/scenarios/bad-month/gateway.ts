/**
 * A payment gateway with the habits of real ones. It stores each response under its idempotency key, also an error, and forgets the key
 * after 24 hours. A decline is an error like any other, and some replies are lost.
 */
import type { Call } from './checkout.ts'
import type { Response } from './shop-child.ts'

const KEY_MS = 24 * 3_600_000
export const DECLINED = 'Your card was declined'
export const REFUNDED = 'The charge has already been refunded'
export const UNREACHABLE = 'fetch failed'

/** What happens to an order's payment. All but a decline happen only to its first request. */
export type Mishap = 'decline' | 'lostReply' | 'errorBefore' | 'errorAfter'

export interface Payment {
  readonly charges: number[]
  refunds: number
  requests: number
}

export class Gateway {
  /** While it is `mute`, requests take effect, but no reply arrives. */
  state: 'up' | 'mute' | 'down' = 'up'
  readonly mishaps = new Map<string, Mishap>()
  readonly #payments = new Map<string, Payment>()
  readonly #responses = new Map<string, { at: number; response: Response }>()

  /** What its dashboard shows of an order. */
  recordOf(order: string): Payment {
    if (!this.#payments.has(order)) this.#payments.set(order, { charges: [], refunds: 0, requests: 0 })
    return this.#payments.get(order)!
  }

  request(call: Call, at: number): Response {
    if (this.state === 'down') return { error: UNREACHABLE }
    this.recordOf(call.order).requests++
    const mishap = this.mishaps.get(call.order)
    if (mishap !== 'decline') this.mishaps.delete(call.order)
    let stored = this.#responses.get(call.key)
    // At exactly a day the key still holds, since the date may jump that far while a request is on its way.
    if (stored === undefined || at - stored.at > KEY_MS) {
      stored = { at, response: call.name === 'charge' ? this.#charge(call, mishap) : this.refund(call.order) }
      this.#responses.set(call.key, stored)
    }
    if (this.state === 'mute') return { error: UNREACHABLE }
    return mishap === 'lostReply' ? { error: 'socket hang up' } : stored.response
  }

  /** Does nothing for an order that was not charged. */
  refund(order: string): Response {
    const payment = this.recordOf(order)
    if (payment.refunds > 0) return { error: REFUNDED }
    if (payment.charges.length > 0) payment.refunds++
    return {}
  }

  #charge({ order, cents }: Call, mishap: Mishap | undefined): Response {
    if (mishap === 'decline') return { error: DECLINED }
    if (mishap !== 'errorBefore') this.recordOf(order).charges.push(cents)
    return mishap?.startsWith('error')
      ? { error: 'An unknown error occurred' }
      : { receipt: `receipt-${order}` }
  }
}
