/**
 * Limits how many purchases are being stored at a time, so that webhooks, the staff and running orders go on in a sale.
 * The other purchases wait in order of arrival.
 *
 * Cockatiel's bulkhead does not fit: it keeps a canceled call in its queue, and then admits nobody in its place.
 */
import { unstoredPurchases } from '../common/counters.ts'

/**
 * How many purchases are usually stored at a time. Each of them has a "place". With this many, the webhooks keep up
 * with the orders. With twice as many, less than half of them did.
 */
const usualPlaces = 16
/**
 * The limit once a purchase has waited for `urgentFromMs`. More places store a burst sooner, at the cost of all other
 * work, so they are used only to avoid a first refusal.
 */
const urgentPlaces = 128
const urgentFromMs = 5_000
/** A slower write probably waits for a shard without an owner, so it gives its place to the next purchase. */
const placeMsMax = 1_000
/** Writes that have not ended, with or without a place. */
const unfinishedMax = 1_024
const waitMsMax = 10_000
const waitingMax = 5_000
const waitingBytesMax = 64 * 1024 * 1024
const warnEveryMs = 60_000

/** Ends a purchase's turn, once it is stored or its write has failed. Further calls do nothing. */
type EndTurn = () => void

export class PurchaseQueue {
  /** For each waiting purchase, in order, the function that admits it and the time of its arrival. */
  readonly #waiting = new Map<() => void, number>()
  /** Resolves once the purchases that have arrived for an order are stored or refused. */
  readonly #pendingByOrder = new Map<string, Promise<unknown>>()
  #waitingBytes = 0
  #placesTaken = 0
  #unfinished = 0
  /**
   * Whether a purchase has left unstored after `urgentFromMs`, since the queue was last empty. The urgent places have
   * then failed to prevent a refusal, and stay unused until the queue is empty again.
   */
  #isOverloaded = false
  #warnedAt = Number.NEGATIVE_INFINITY

  /** Waits for a purchase's turn. Returns undefined if the queue is full, the wait too long, or the caller gone. */
  async enter(orderId: string, bytes: number, caller: Pick<Request, 'signal'>): Promise<EndTurn | undefined> {
    if (this.#waiting.size >= waitingMax || this.#waitingBytes + bytes > waitingBytesMax)
      return void this.#recordUnstored('refused')
    const endPending = this.#markPending(orderId)
    const arrivedAt = performance.now()
    if (this.#waiting.size === 0) this.#isOverloaded = false
    // A purchase that has a free place is stored, even if its caller does not wait for the answer.
    const signal = this.#waiting.size + this.#placesTaken < usualPlaces ? undefined : caller.signal
    return await new Promise(resolve => {
      const leave = (endTurn: EndTurn | undefined) => {
        this.#waiting.delete(admit)
        this.#waitingBytes -= bytes
        clearTimeout(timer)
        signal?.removeEventListener('abort', refuse)
        resolve(endTurn)
      }
      const admit = () => leave(this.#takePlace(endPending))
      const refuse = () => {
        this.#isOverloaded ||= isUrgent(arrivedAt)
        this.#recordUnstored(signal?.aborted ? 'abandoned' : 'refused')
        leave(undefined)
        endPending()
      }
      const timer = setTimeout(refuse, waitMsMax)
      signal?.addEventListener('abort', refuse)
      this.#waiting.set(admit, arrivedAt)
      this.#waitingBytes += bytes
      if (signal?.aborted) refuse()
      else this.#admitWaiting()
    })
  }

  /** Keeps another message, such as a refund, from overtaking its order's purchase. */
  async waitForPurchase(orderId: string): Promise<void> {
    await this.#pendingByOrder.get(orderId)
  }

  #recordUnstored(outcome: 'refused' | 'abandoned'): void {
    unstoredPurchases.inc({ outcome })
    if (performance.now() - this.#warnedAt < warnEveryMs) return
    this.#warnedAt = performance.now()
    console.warn(
      'The service is busy, and has not stored all purchases. The shop must repeat those that got a 503 or no answer. ' +
        'The metric orders_purchases_not_stored_total counts them.',
    )
  }

  #admitWaiting(): void {
    for (const [admit, arrivedAt] of this.#waiting) {
      const hasUsualPlace = this.#placesTaken < usualPlaces && this.#unfinished < unfinishedMax
      // The urgent limit also counts the slow writes that have given up their places. So many places make each write
      // slow, and further writes would only pile up.
      const hasUrgentPlace = !this.#isOverloaded && isUrgent(arrivedAt) && this.#unfinished < urgentPlaces
      if (!hasUsualPlace && !hasUrgentPlace) return
      admit()
    }
  }

  /**
   * Gives a purchase a place, which it keeps until its turn ends or `placeMsMax` has passed. In the second case the
   * write is `slow`: it no longer counts in `#placesTaken`, but still counts in `#unfinished`.
   */
  #takePlace(onEnd: () => void): EndTurn {
    let state: 'placed' | 'slow' | 'ended' = 'placed'
    this.#placesTaken++
    this.#unfinished++
    const timer = setTimeout(() => {
      state = 'slow'
      this.#placesTaken--
      this.#admitWaiting()
    }, placeMsMax)
    return () => {
      if (state === 'ended') return
      if (state === 'placed') this.#placesTaken--
      state = 'ended'
      this.#unfinished--
      clearTimeout(timer)
      onEnd()
      this.#admitWaiting()
    }
  }

  /** Makes `waitForPurchase` wait for this purchase. Returns the function that ends the wait. */
  #markPending(orderId: string): () => void {
    const earlier = this.#pendingByOrder.get(orderId)
    let end = () => {}
    const pending = new Promise(resolve => {
      // If an earlier purchase of this order is still pending, resolving with its promise waits for that one too.
      end = () => resolve(earlier)
    })
    this.#pendingByOrder.set(orderId, pending)
    void pending.then(() => {
      if (this.#pendingByOrder.get(orderId) === pending) this.#pendingByOrder.delete(orderId)
    })
    return end
  }
}

function isUrgent(arrivedAt: number): boolean {
  return performance.now() - arrivedAt >= urgentFromMs
}
