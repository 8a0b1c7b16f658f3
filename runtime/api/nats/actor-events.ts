/**
 * Follows the events of one actor in a cluster. They come from the stream `EVENTS` as long as the owner of the actor's
 * shard exports them. Once an owner does not, they come from that shard's journal, by feeds (feeds.ts).
 *
 * Invariant: the first feed continues after the last event from the stream, however late the change is noticed.
 */

import type { Api, Input } from '#actors/contract/contract.ts'
import type { Limits } from '#actors/limits/limits.ts'
import { type Address, typeOf } from '#actors/model/address.ts'
import type { ActorEvent } from '#actors/model/command.ts'
import type { WarningLogger } from '#actors/options/option-names.ts'
import { nextTurn, sleep } from '#actors/ports/timers.ts'
import { onAbort } from '#actors/util/listeners.ts'
import type { ClusterClient } from '#cluster/index.ts'
import { type EventOrigin, EventQueue, resumedEvents } from '#runtime/core/handle/events.ts'
import type { FeedListener } from '../remote/transport.ts'
import type { EventExport } from './cluster-events.ts'
import { type EventsView, openFeed } from './feeds.ts'

/** How often the owner is asked whether it exports events, since the announcement of a new owner may be lost. */
const CHECK_EVERY_MS = 30_000
/** The reader gets a turn after this many events, since a feed may bring more at once than the reader's queue holds. */
const EVENTS_PER_TURN = 100
const REMOVED =
  'a reader may have missed the last events of an actor: it was removed while the reader was behind'

interface Deps {
  readonly client: ClusterClient
  readonly limits: Limits
  readonly logger: WarningLogger | undefined
  readonly api: Pick<Api, 'published'>
  exportOf(address: Address): Promise<EventExport>
}

type StreamEvent = [event: ActorEvent, seq: number, position: number, incarnation?: number]

export async function* actorEvents(request: Input<'events'>, deps: Deps): AsyncGenerator<ActorEvent> {
  const { address, onOpen } = request
  const ending = new AbortController()
  const queue = new EventQueue(request, deps.limits.eventsWaitingMax)
  queue.onClose(() => ending.abort())
  try {
    // `EVENTS` lags behind the commits, so it may still bring events from before this call. A new reader skips those. A
    // reader that resumes skips only those that it has read from the owner's history.
    await new EventFollower(address, queue, ending.signal, deps).open(request.after === undefined)
    // A stream that begins in the history is established once the owner has responded.
    if (request.after === undefined) onOpen?.()
    const api: Deps['api'] = {
      async published(input) {
        const page = await deps.api.published(input)
        onOpen?.()
        return page
      },
    }
    yield* resumedEvents(request, queue, api, deps.logger)
  } finally {
    ending.abort()
  }
}

/**
 * Puts the events of one actor into a queue. It begins with the stream `EVENTS` if the owner exports them, and changes
 * to feeds for good (`#leaveStream`) as soon as the stream may lack an event.
 *
 * The stream lacks events if the shard has had an owner that does not export them, even briefly. So after each new
 * owner or reconnect, the follower sets `#unchecked`. Events from the stream then wait in `#held`, until it has looked
 * for the notice of omission that such an owner leaves in the stream.
 */
class EventFollower {
  readonly #address: Address
  readonly #queue: EventQueue
  readonly #signal: AbortSignal
  readonly #deps: Deps
  readonly #leavingStream = new AbortController()
  /** `#after` is the last entry whose events were all passed on. `#passed` counts those passed on of the next entry. */
  #after = 0
  #passed = 0
  /** A position at which the journal had the entry `#after`. An actor that began later is another one. */
  #position: number | undefined
  #closeFeed = () => {}
  /**
   * Set while an owner that exported nothing may have come and gone unnoticed. Such an owner wrote no entry after
   * `seq`, which is Infinity until the present owner has said where the actor's history ends.
   */
  #unchecked: { seq: number } | undefined
  /** Events from the stream that wait for the check that it lacks none before them. */
  readonly #held: StreamEvent[] = []
  /** Resolves when all events that were passed on are in the queue. */
  #queued = Promise.resolve()
  #queuedCount = 0

  constructor(address: Address, queue: EventQueue, signal: AbortSignal, deps: Deps) {
    this.#address = address
    this.#queue = queue
    this.#signal = signal
    this.#deps = deps
  }

  /**
   * Begins to follow the actor. No event is missed after this resolves.
   * @param onlyNew whether to leave out the events in the stream that were committed before this call
   */
  async open(onlyNew: boolean): Promise<void> {
    const { client, exportOf } = this.#deps
    const { isExported, seq, position } = await exportOf(this.#address)
    if (this.#signal.aborted) return
    onAbort(this.#signal, () => {
      this.#leavingStream.abort()
      this.#closeFeed()
    })
    this.#after = seq
    this.#position = position
    // The events of running activities are not stored, so they come neither from the stream nor from a feed.
    client.liveEvents.subscribe(
      this.#address,
      (event, incarnation) => this.#queue.push(event, { incarnation }),
      this.#signal,
    )
    if (!isExported) return this.#readFeed()
    this.#watchOwners()
    await client.events(this.#address, this.#fromStream, this.#leavingStream.signal, onlyNew, this.#fail)
  }

  readonly #fromStream = (...streamed: StreamEvent): void => {
    const [, seq] = streamed
    if (this.#unchecked === undefined && this.#held.length === 0) this.#pass(streamed)
    // The first held event starts `#passHeld`, which also takes the events that are held while it runs.
    else if (this.#held.push(streamed) === 1) void this.#passHeld()
    // This event is later than any possible gap, so its check covers all the events after it.
    if (this.#unchecked !== undefined && seq > this.#unchecked.seq) this.#unchecked = undefined
  }

  /**
   * Passes on the held events once it is known that the stream lacks none before them. If an owner has left events out,
   * its notice of that is in the stream before any later event.
   */
  async #passHeld(): Promise<void> {
    while (this.#held.length > 0 && !this.#leavingStream.signal.aborted) {
      const count = this.#held.length
      await this.#leaveIfOmitted()
      for (const streamed of this.#held.splice(0, count)) this.#pass(streamed)
    }
  }

  /** Changes to feeds if the stream has a notice of omission for the type. A check that fails is repeated. */
  async #leaveIfOmitted(): Promise<void> {
    const { client, limits } = this.#deps
    while (!this.#leavingStream.signal.aborted) {
      const hasOmissions = await client.hasOmissions(typeOf(this.#address)).catch(() => undefined)
      if (hasOmissions === true) this.#leaveStream()
      if (hasOmissions !== undefined) return
      await sleep(client.clock, limits.clusterRetryMs)
    }
  }

  #leaveStream(): void {
    if (this.#leavingStream.signal.aborted) return
    this.#leavingStream.abort()
    this.#readFeed()
  }

  #pass([event, seq, position, incarnation]: StreamEvent): void {
    if (this.#leavingStream.signal.aborted) return
    // More events of this entry may follow, so only the entry before it counts as complete. The positions are compared
    // too, since the next actor at this address may repeat a `seq`.
    this.#passed = seq === this.#after + 1 && position === this.#position ? this.#passed + 1 : 1
    this.#after = seq - 1
    this.#position = position
    this.#enqueue(event, { seq, position, incarnation, isFirst: this.#passed === 1 })
  }

  #enqueue(event: ActorEvent, origin: EventOrigin): void {
    this.#queued = this.#queued.then(async () => {
      this.#queue.push(event, origin)
      if (++this.#queuedCount % EVENTS_PER_TURN === 0) await nextTurn(this.#deps.client.clock)
    })
  }

  readonly #fail = (error: unknown): void => {
    void this.#queued.then(() => this.#queue.fail(error as Error))
  }

  /** Asks the owner whether it exports events: regularly, after a reconnect, and whenever a new owner begins. */
  #watchOwners(): void {
    const { client, exportOf } = this.#deps
    const { signal } = this.#leavingStream
    const check = async () => {
      cancel()
      cancel = client.clock.after(CHECK_EVERY_MS, check)
      const unchecked = this.#unchecked
      // A failure is left to the next check.
      const found = await exportOf(this.#address).catch(() => undefined)
      if (found?.isExported === false) this.#leaveStream()
      else if (found !== undefined && unchecked?.seq === Number.POSITIVE_INFINITY) {
        unchecked.seq = found.seq
        await this.#leaveIfOmitted()
      }
    }
    const begins = () => {
      this.#unchecked = { seq: Number.POSITIVE_INFINITY }
      void check()
    }
    const stopListening = client.onReconnect(begins)
    let cancel = client.clock.after(CHECK_EVERY_MS, check)
    const shard = client.shardOf(this.#address)
    const slot = client.ownershipNotices.on(shard, { begins })
    onAbort(signal, () => {
      cancel()
      stopListening()
      client.ownershipNotices.forget(shard, slot)
    })
  }

  #readFeed(): void {
    if (this.#signal.aborted) return
    const request = {
      address: this.#address,
      after: this.#after,
      position: this.#position,
      isCompact: true,
      isForEvents: true,
    }
    const listener: FeedListener = {
      answered() {},
      next: view => {
        // The actor was removed. The next actor at its address counts its entries from the beginning.
        if (view === undefined)
          this.#deps.logger?.warn({ actor: this.#address, afterSeq: this.#after }, REMOVED)
        this.#fromFeed((view as EventsView | undefined) ?? { seq: 0, events: [] })
      },
      ended: () => void this.#queued.then(() => this.#readFeed()),
      lost: this.#fail,
    }
    try {
      this.#closeFeed = openFeed(this.#deps.client, this.#deps.limits, request, listener)
    } catch (error) {
      listener.lost(error)
    }
  }

  #fromFeed({ seq, events, position, origin }: EventsView): void {
    // The stream may have brought the first events of this entry already.
    const passed = seq === this.#after + 1 ? this.#passed : 0
    for (const [index, event] of events.entries())
      if (index >= passed) this.#enqueue(event, { ...origin, seq, isFirst: index === 0 })
    this.#after = seq
    this.#passed = 0
    this.#position = position
  }
}
