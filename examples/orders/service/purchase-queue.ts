/**
 * Limits how many purchases are being stored at a time, so that webhooks, the staff and running orders go on in a sale.
 * The other purchases wait in order of arrival.
 *
 * Cockatiel's bulkhead does not fit: it keeps a canceled call in its queue, and then admits nobody in its place.
 */

/** More places would store a burst sooner, and leave less of the thread to all other work. */
const places = 32
/** A slower write probably waits for a shard without an owner, so it gives its place to the next purchase. */
const placeMsMax = 1_000
/** Writes that have not ended, with or without a place. */
const unfinishedMax = 1_024
const waitMsMax = 10_000
const waitingMax = 5_000
const waitingBytesMax = 64 * 1024 * 1024
/** How long new connections may keep purchases from free places. */
const acceptMsMax = 500

/** Ends a purchase's turn, once it is stored or its write has failed. Further calls do nothing. */
type EndTurn = () => void

export class PurchaseQueue {
  /** For each waiting purchase, in order of arrival, the function that admits it. */
  readonly #waiting = new Set<() => void>()
  /** Resolves once the purchases that have arrived for an order are stored or refused. */
  readonly #pendingByOrder = new Map<string, Promise<unknown>>()
  #waitingBytes = 0
  #placesTaken = 0
  #unfinished = 0
  /** Set while each turn of the event loop accepts a connection. */
  #acceptingSince: number | undefined
  #endOfAccepting: NodeJS.Immediate | undefined

  /** Waits for a purchase's turn. Returns undefined if the queue is full, the wait too long, or the caller gone. */
  async enter(orderId: string, bytes: number, caller: Pick<Request, 'signal'>): Promise<EndTurn | undefined> {
    if (this.#waiting.size >= waitingMax || this.#waitingBytes + bytes > waitingBytesMax) return undefined
    const endPending = this.#markPending(orderId)
    const signal = this.#waiting.size + this.#placesTaken < places ? undefined : caller.signal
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
        leave(undefined)
        endPending()
      }
      const timer = setTimeout(refuse, waitMsMax)
      signal?.addEventListener('abort', refuse)
      this.#waiting.add(admit)
      this.#waitingBytes += bytes
      if (signal?.aborted) refuse()
      else this.#admitWaiting()
    })
  }

  /** Keeps another message, such as a refund, from overtaking its order's purchase. */
  async waitForPurchase(orderId: string): Promise<void> {
    await this.#pendingByOrder.get(orderId)
  }

  /**
   * Call it for each new connection. Node.js accepts one in each turn of its event loop, and purchases make the turns
   * long. So they pause until a turn accepts none: a request that waits in the kernel cannot even be refused.
   */
  yieldToConnections(): void {
    this.#acceptingSince ??= performance.now()
    clearImmediate(this.#endOfAccepting)
    this.#endOfAccepting = setImmediate(() => {
      this.#endOfAccepting = setImmediate(() => {
        this.#acceptingSince = undefined
        this.#admitWaiting()
      })
    })
    this.#admitWaiting()
  }

  #admitWaiting(): void {
    if (this.#acceptingSince !== undefined) {
      if (performance.now() - this.#acceptingSince < acceptMsMax) return
      this.#acceptingSince = performance.now()
    }
    for (const admit of this.#waiting) {
      if (this.#placesTaken >= places || this.#unfinished >= unfinishedMax) return
      admit()
    }
  }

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

  /** Returns the function that removes the mark. */
  #markPending(orderId: string): () => void {
    const earlier = this.#pendingByOrder.get(orderId)
    let end = () => {}
    const pending = new Promise(resolve => {
      end = () => resolve(earlier)
    })
    this.#pendingByOrder.set(orderId, pending)
    void pending.then(() => {
      if (this.#pendingByOrder.get(orderId) === pending) this.#pendingByOrder.delete(orderId)
    })
    return end
  }
}
