/**
 * Reads a shard's early events from the stream `EVENTS`, when the shard's journal begins too late to have them. The
 * events get the offsets that they had in the journal, and so the same idempotency keys.
 *
 * The stream drops its oldest messages first. So no event after the reader's offset has expired if the stream still has
 * an event of the shard at or before that offset, or has never dropped anything. Without such proof, the page reports a
 * gap.
 */

import type { JsMsg, StreamInfo } from '@nats-io/jetstream'
import { parentOf } from '#actors/model/address.ts'
import { type EventPage, isAfter, type LoggedEvent, parseOffset } from '#actors/ports/event-log.ts'
import { lastEventToCopy, untilEventsCopied } from '../checkpoints/sent-retention.ts'
import { asUnavailable } from '../connection/connection.ts'
import { shardOf } from '../connection/names.ts'
import { HEADER } from '../log/log-message.ts'
import { hasNotices, isNotice } from '../log/omissions.ts'
import { streamInfo } from '../streams/check-streams.ts'
import type { ClusterDeps } from '../streams/cluster-deps.ts'
import { eventIn, sourceOf } from './events.ts'
import { fetchAfter, PAGE_MESSAGES_MAX } from './stream-events.ts'

const PAGE_BYTES_MAX = 1024 * 1024
const CURSORS_MAX = 256
/** A stream that is younger than the log by more than this was recreated. */
const SETUP_MS_MAX = 60_000

/** A request for the events of a type that lie after a reader's offset, and before the beginning of the journal. */
export interface MissingEvents {
  readonly type: string
  readonly after: string
  /** Position and time of the first entry that the journal has. */
  readonly until: { readonly position: number; readonly at: number }
  /** Whether the stream is known to lack some of them. */
  readonly hasGap: boolean
}

/** The position of an event in the journal, and in the commit log. Its offset is `<position>.<number>`. */
interface EventPosition {
  /** The position of the entry that has published the event. */
  readonly position: number
  /** The event's number among those of that entry, from 1. */
  readonly number: number
  /** The event's sequence in the commit log. */
  readonly source: number
}

interface Cursor {
  /** Reading continues after this sequence of the stream. */
  sequence: number
  /** The last event of the shard up to there. */
  last?: EventPosition
  /** Whether no event is missing between the reader's offset and that sequence. */
  isComplete: boolean
}

export class ExportedEvents {
  readonly #shard: number
  readonly #deps: ClusterDeps
  /**
   * Where the reading of recent pages has ended, so that the next page needs no search. The keys are made of the
   * stream's time of creation, the type and the page's offset.
   */
  readonly #cursors = new Map<string, Readonly<Cursor>>()

  constructor(shard: number, deps: ClusterDeps) {
    this.#shard = shard
    this.#deps = deps
  }

  /**
   * Returns the next page of the missing events. The last page has the offset at which the journal begins, and earlier
   * pages may be empty.
   * @throws UnavailableError
   */
  page(request: MissingEvents): Promise<EventPage> {
    return this.#page(request).catch((error: unknown) => {
      throw asUnavailable(`stream ${this.#deps.layout.names.eventsStream}`, error)
    })
  }

  async #page(request: MissingEvents): Promise<EventPage> {
    const { type, after, until, hasGap } = request
    const { connection, layout } = this.#deps
    const end = `${until.position}.0`
    const info = await streamInfo(connection, layout.names.eventsStream)
    if (info === 'gone') return { events: [], offset: end, gap: true, lostUntil: until.at }
    const keyOf = (offset: string): string => `${info.created} ${type} ${offset}`
    const cursor = { ...(this.#cursors.get(keyOf(after)) ?? (await this.#seek(request, info))) }
    const { messages, isLast } = await fetchAfter(cursor.sequence, type, this.#deps)
    // Asked after the fetch, since messages may expire at any time.
    const { state } = await connection.jsm.streams.info(layout.names.eventsStream)
    if (state.first_seq > cursor.sequence + 1) cursor.isComplete = false
    const { events, isAtEnd } = this.#take(messages, isLast, cursor, request)
    const offset = isAtEnd ? end : (events.at(-1)?.offset ?? after)
    // A page that moves the offset also reports any gap before it, so the next page starts out complete.
    this.#remember(keyOf(offset), { ...cursor, isComplete: cursor.isComplete || offset !== after })
    // An omission notice in the stream says that some events of the type were never exported to it.
    if (isAtEnd && (hasGap || (await hasNotices(this.#deps, type))))
      return { events, offset, gap: true, lostUntil: until.at }
    // A reader that looks for a certain event gives up at a gap, so the gap comes with the events that follow it.
    if (cursor.isComplete || offset === after) return { events, offset }
    return { events, offset, gap: true, lostUntil: events[0]?.at ?? until.at }
  }

  /**
   * Finds where to begin reading. It bisects the stream for an event of the shard shortly before the reader's offset.
   */
  async #seek({ type, after }: MissingEvents, { state, created }: StreamInfo): Promise<Cursor> {
    const { connection, layout } = this.#deps
    await untilEventsCopied(this.#deps, await lastEventToCopy(connection, layout.names))
    // Reading from the stream's beginning misses nothing only if the stream is as old as the cluster's first log, and
    // has dropped no message yet.
    const isOriginal =
      layout.incarnation === 1 && Date.parse(created) - Date.parse(layout.journalCreated) < SETUP_MS_MAX
    let cursor: Cursor = {
      sequence: Math.max(0, state.first_seq - 1),
      isComplete: isOriginal && state.first_seq <= 1,
    }
    const [position] = parseOffset(after)
    // The search narrows the range from `cursor.sequence` to `high`. Each round reads a page after the middle, and
    // moves the cursor to the shard's last event there that lies before the reader's entry. If there is none, the
    // search goes on in the lower half.
    for (let high = state.last_seq; high - cursor.sequence > PAGE_MESSAGES_MAX;) {
      const middle = Math.floor((cursor.sequence + high) / 2)
      for (const message of (await fetchAfter(middle, type, this.#deps)).messages) {
        const last = this.#positionOf(message, cursor.last)
        if (last === undefined) continue
        if (last.position >= position) break
        cursor = { sequence: message.seq, last, isComplete: true }
      }
      if (cursor.sequence <= middle) high = middle
    }
    return cursor
  }

  /** Moves the cursor over the messages, until the page is full or the journal begins. */
  #take(
    messages: readonly JsMsg[],
    isLast: boolean,
    cursor: Cursor,
    { after, until }: MissingEvents,
  ): { events: LoggedEvent[]; isAtEnd: boolean } {
    const events: LoggedEvent[] = []
    let bytes = 0
    for (const message of messages) {
      if (bytes >= PAGE_BYTES_MAX) return { events, isAtEnd: false }
      const { headers, data } = message
      const eventPosition = this.#positionOf(message, cursor.last)
      if (eventPosition !== undefined && eventPosition.position >= until.position)
        return { events, isAtEnd: true }
      cursor.sequence = message.seq
      // An event that a restore has written has no position in this journal. It is skipped, so the reader may miss it.
      if (headers?.has(HEADER.originalId)) cursor.isComplete = false
      if (eventPosition === undefined || headers === undefined) continue
      cursor.last = eventPosition
      const offset = `${eventPosition.position}.${eventPosition.number}`
      const address = headers.get(HEADER.address)
      // An event that the reader already has proves that no later one has expired. Of the later events, only those of
      // root actors are returned.
      if (!isAfter(offset, after)) cursor.isComplete = true
      else if (parentOf(address) === undefined) {
        const [seq, at] = [Number(headers.get(HEADER.seq)), Number(headers.get(HEADER.at))]
        events.push({ offset, address, seq, at, event: eventIn(data, headers) })
        bytes += data.length
      }
    }
    return { events, isAtEnd: isLast }
  }

  /**
   * Returns the position of a message's event in the shard's journal. It is undefined for a notice, for another shard's
   * event, and for a second copy. It is also undefined for an event from before a restore or a loss of the log, whose
   * position may belong to another entry now.
   */
  #positionOf({ headers }: JsMsg, last: EventPosition | undefined): EventPosition | undefined {
    const { incarnation, shards } = this.#deps.layout
    if (headers === undefined || isNotice(headers) || headers.has(HEADER.originalId)) return undefined
    const source = sourceOf(headers)
    if (source?.incarnation !== incarnation || source.sequence <= (last?.source ?? 0)) return undefined
    if (shardOf(headers.get(HEADER.address), shards) !== this.#shard) return undefined
    const position = Number(headers.get(HEADER.position))
    // The events that earlier releases have stored in the stream have no numbers.
    const number = Number(headers.get(HEADER.number)) || (last?.position === position ? last.number + 1 : 1)
    return { position, number, source: source.sequence }
  }

  #remember(key: string, cursor: Cursor): void {
    this.#cursors.set(key, cursor)
    const [oldest = key] = this.#cursors.keys()
    if (this.#cursors.size > CURSORS_MAX) this.#cursors.delete(oldest)
  }
}
