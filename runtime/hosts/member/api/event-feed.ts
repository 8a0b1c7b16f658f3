/**
 * Sends the events of an actor's entries to a subscriber in another process. Like a `Feed` (feed.ts), it ends by itself
 * after `changesWaitMs`, and the subscriber then asks again. If the subscriber is far behind, the feed ends after one
 * page of the history.
 *
 * Invariant: once the feed has caught up, it sends each entry when that is dispatched, before retention can remove it.
 */

import { HistoryPrunedError } from '#actors/errors/errors.ts'
import { eventsMessage, NO_ACTOR_MESSAGE } from '#runtime/api/nats/feeds.ts'
import type { FeedRequest } from '#runtime/api/remote/transport.ts'
import { assertHistoryAfter } from '#runtime/core/views/views.ts'
import type { FeedDeps } from './feed.ts'

export class EventFeed {
  readonly #deps: FeedDeps
  readonly #address: string
  /** The seq of the last entry that was sent. */
  #after: number
  /** The journal's position at the last read. */
  #position: number
  readonly #stops: (() => void)[] = []

  constructor({ address, after = 0, position }: FeedRequest, deps: FeedDeps) {
    this.#address = address
    this.#after = after
    this.#position = position ?? deps.service.journal.position
    this.#deps = deps
  }

  /** Resolves when the feed has ended. @throws PerdureError when the runtime has ended, or the journal lacks entries to send */
  run(): Promise<void> {
    const { service, clock, limits } = this.#deps
    return new Promise((resolve, reject) => {
      if (this.#isRemoved() || this.#isReplaced()) {
        // The subscriber's actor is gone, and may have had further entries since the last feed.
        this.#after = 0
        this.#deps.send(NO_ACTOR_MESSAGE)
      }
      this.#sendPage()
      // If entries remain after one page, the subscriber is far behind, and asks again for the next page.
      if (service.journal.events(this.#address, this.#after, 1).length > 0) return resolve()
      const fail = (error: unknown) => {
        reject(error)
        this.end()
      }
      const guarded = (work: () => void): void => {
        try {
          work()
        } catch (error) {
          fail(error)
        }
      }
      this.#stops.push(
        service.watch(this.#address, { next: ({ seq }) => guarded(() => this.#sendUpTo(seq)) }).stop,
        service.onEnd(fail),
        clock.after(limits.changesWaitMs, () => guarded(() => this.#expire())),
        resolve,
      )
    })
  }

  end(): void {
    for (const stop of this.#stops.splice(0)) stop()
  }

  #expire(): void {
    if (this.#isRemoved()) this.#restart()
    this.end()
  }

  /** Whether the subscriber's actor was removed, which shows in the address having fewer entries than were sent. */
  #isRemoved(): boolean {
    return this.#after > (this.#deps.service.journal.stateOf(this.#address)?.seq ?? 0)
  }

  #sendUpTo(seq: number): void {
    if (seq === 1 && this.#isReplaced()) this.#restart()
    while (this.#after < seq) if (this.#sendPage() === 0) return
  }

  /** Whether the actor that the subscriber has followed was removed, and a new actor has begun at its address. */
  #isReplaced(): boolean {
    const [first] = this.#deps.service.journal.entries(this.#address, 0, 1)
    // A first entry that was committed after the last read belongs to a new actor if its seq is 1, or is a seq that the
    // subscriber has already received.
    return first !== undefined && first.seq <= Math.max(1, this.#after) && first.position > this.#position
  }

  /** Tells the subscriber to begin again, since the next actor at an address counts its entries from the beginning. */
  #restart(): void {
    this.#after = 0
    this.#deps.send(eventsMessage(this.#address, 0, [], this.#position))
  }

  /** Sends the events of the next page of entries, and returns the number of those entries. */
  #sendPage(): number {
    const { service, limits, send } = this.#deps
    const { journal } = service
    assertHistoryAfter(this.#address, this.#after, journal)
    const page = journal.events(
      this.#address,
      this.#after,
      limits.readAheadEntriesMax,
      limits.readAheadBytesMax,
    )
    this.#position = journal.position
    for (const { seq, published } of page) {
      if (seq > this.#after + 1) throw new HistoryPrunedError(this.#address, this.#after + 1, seq)
      const events = published.map(item => item.event)
      const origin = published[0] && {
        position: published[0].position,
        incarnation: service.incarnationOf(this.#address),
      }
      send(eventsMessage(this.#address, seq, events, this.#position, origin))
      this.#after = seq
    }
    return page.length
  }
}
