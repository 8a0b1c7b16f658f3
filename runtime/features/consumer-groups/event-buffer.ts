/** A consumer's copy of the event log: the group's pending events, and a bounded number of those that follow. */
import { encodedLength } from '../../../actors/codec/codec.js'
import { UnavailableError } from '../../../actors/errors/errors.js'
import {
  type EventPage,
  eventIdOf,
  isAfter,
  type LoggedEvent,
  offsetBefore,
  parseOffset,
  SKIPPED_MAX,
} from '../../../actors/ports/event-log.js'
import { Wakeup } from '../../../actors/util/listeners.js'
import type { ActorService } from '../../handle/service.js'
import {
  actorHashOf,
  type GroupSource,
  type GroupState,
  isWanted,
  oldestPending,
  type Sync,
} from './group-actor.js'

/** Events in one report to the group. No further page is read while as many wait. */
const RANGE_EVENTS_MAX = 128
const BYTES_MAX = 32 * 1024 * 1024

interface BufferDeps {
  readonly service: ActorService
  readonly source: GroupSource
  onPage(page: EventPage): void
  onFailed(error: unknown): void
}

interface Buffered {
  readonly id: string
  readonly logged: LoggedEvent
  readonly bytes: number
}

export class EventBuffer {
  readonly #deps: BufferDeps
  readonly #closing = new AbortController()
  readonly #wakeup = new Wakeup()
  /** Events up to the group's offset, by id. */
  readonly #pending = new Map<string, Buffered>()
  /** Events after the group's offset, in order. */
  readonly #ahead: Buffered[] = []
  #bytes = 0
  #state: GroupState
  #offset: string
  /** Entries and unwanted events that were read since the group's offset last moved. */
  #skipped = 0
  /** After a gap, reading may never arrive at a pending event. */
  #hasGap = false

  constructor(state: GroupState, deps: BufferDeps) {
    this.#deps = deps
    this.#state = state
    const oldest = oldestPending(state)
    this.#offset = oldest === undefined ? state.offset : offsetBefore(oldest.offset)
    this.#read().catch(error => {
      if (!this.#closing.signal.aborted) deps.onFailed(error)
    })
  }

  /** Whether it may hold events of an actor that was erased since it read them. */
  isOutdatedBy({ erasures }: GroupState): boolean {
    return erasures !== this.#state.erasures
  }

  /** Drops what the group has acknowledged. */
  update(state: GroupState): void {
    if (state.offset !== this.#state.offset) this.#skipped = 0
    this.#state = state
    const known = this.#ahead.findIndex(({ id }) => isAfter(id, state.offset))
    for (const event of this.#ahead.splice(0, known === -1 ? this.#ahead.length : known))
      this.#pending.set(event.id, event)
    const needed = new Set(state.pending.map(({ offset }) => eventIdOf(offset)))
    for (const { id, bytes } of this.#pending.values()) {
      if (needed.has(id)) continue
      this.#pending.delete(id)
      this.#bytes -= bytes
    }
    this.#wakeup.notify()
  }

  /** Whether `range` has events, or progress that is worth a commit. */
  get hasNews(): boolean {
    return (
      this.#ahead.length > 0 || (this.#skipped >= SKIPPED_MAX && isAfter(this.#offset, this.#state.offset))
    )
  }

  range(): Pick<Sync, 'read' | 'readAt'> {
    const events = this.#ahead.slice(0, RANGE_EVENTS_MAX).map(({ logged: { offset, address } }) => ({
      offset,
      actor: actorHashOf(address),
    }))
    const to = events.length < this.#ahead.length ? events.at(-1)!.offset : this.#offset
    const last = this.#ahead[events.length - 1]?.logged
    // Only the event log of a cluster, whose offsets name their stream, can be lost apart from the group.
    const mayBeLost = last !== undefined && parseOffset(last.offset).length > 2
    return { read: { after: this.#state.offset, to, events }, ...(mayBeLost && { readAt: last.at }) }
  }

  /** A pending event; undefined if the log no longer has it. @throws UnavailableError when the log cannot be read */
  async get(offset: string, signal: AbortSignal): Promise<LoggedEvent | undefined> {
    const id = eventIdOf(offset)
    while (isAfter(offset, this.#offset) && !this.#hasGap && !this.#closing.signal.aborted)
      await this.#wakeup.wait()
    const buffered = this.#pending.get(id)
    if (buffered !== undefined) return buffered.logged
    const { service, source } = this.#deps
    for await (const page of service.api.eventLog({ type: source.type, after: offsetBefore(offset), signal }))
      if (page.gap || !isAfter(offset, page.offset))
        return page.events.find(one => eventIdOf(one.offset) === id)
    throw logClosed()
  }

  close(): void {
    this.#closing.abort()
    this.#wakeup.notify()
  }

  async #read(): Promise<void> {
    const { service, source, onPage } = this.#deps
    const { signal } = this.#closing
    for await (const page of service.api.eventLog({ type: source.type, after: this.#offset, signal })) {
      this.#skipped += parseOffset(page.offset)[0] - parseOffset(this.#offset)[0]
      for (const logged of page.events) this.#add(logged)
      this.#offset = page.offset
      this.#hasGap ||= page.gap === true
      this.update(this.#state)
      onPage(page)
      while (this.#isFull() && !signal.aborted) await this.#wakeup.wait()
    }
    throw logClosed()
  }

  #add(logged: LoggedEvent): void {
    if (isWanted(this.#deps.source, logged.event.type)) {
      const bytes = encodedLength(logged.event)
      this.#ahead.push({ id: eventIdOf(logged.offset), logged, bytes })
      this.#bytes += bytes
    } else this.#skipped++
  }

  /** Pending events are always read: they have fitted into the buffer of the consumer that reported them. */
  #isFull(): boolean {
    if (isAfter(this.#state.offset, this.#offset)) return false
    return this.#ahead.length >= RANGE_EVENTS_MAX || this.#bytes >= BYTES_MAX
  }
}

function logClosed(): UnavailableError {
  return new UnavailableError('the stream of events has ended')
}
