/**
 * Lists the events of a backup in one order, for a restore. In a cluster's backup, an event may be in its shard's
 * journal, in the stream `EVENTS`, or in both. That is because events expire from the stream, and journals lose the
 * events of removed actors. The two sources are merged so that the order of the stream and that of each journal are
 * kept.
 */
import { toEventJson } from '#actors/codec/codec.ts'
import type { PublishedEvent } from '#actors/model/commit.ts'
import { inShard } from '#actors/ports/event-log.ts'
import { required } from '#actors/util/invariant.ts'
import { type EventInLog, type NoticeInLog, shardOf } from '#cluster/index.ts'
import type { JournalSource } from '#journal/index.ts'
import type { OldEvent } from '#runtime/features/consumer-groups/offset-translation.ts'

/** An event of a backup. Its `position` is that of its entry in the journal of its former shard. */
export type BackupEvent = OldEvent & Pick<EventInLog, 'json'>

/** Yields the events of an embedded runtime. Its journal is its event log, so the ids in the journal become `inLog`. */
export function* embeddedEvents(journal: JournalSource): Generator<BackupEvent> {
  for (const events of byPosition(journal, undefined))
    for (const { inJournal, ...event } of events) yield { ...event, inLog: inJournal }
}

/**
 * Yields the events of the stream, and before each the earlier events of its shard that only the journal has. The
 * journals' remaining events come last.
 */
export function* clusterEvents(
  journals: readonly JournalSource[],
  stream: Iterable<EventInLog | NoticeInLog>,
): Generator<BackupEvent | NoticeInLog> {
  // In a shard's cursor, `next` has the events of the journal's next entry that are not yielded yet. `position` and
  // `number` identify the shard's last event from the stream: the second event of the entry at position 57 is `57.2`.
  const cursors = journals.map((journal, shard) => {
    const rest = byPosition(journal, shard)
    return { rest, next: rest.next().value, historyFrom: journal.historyFrom, position: 0, number: 0 }
  })
  for (const item of stream) {
    if ('isNotice' in item) {
      yield item
      continue
    }
    const { id, originalId, number, ...logged } = item
    const shard = shardOf(logged.address, journals.length)
    const cursor = required(cursors[shard], 'every shard has a journal')
    for (
      ;
      cursor.next !== undefined && (cursor.next[0]?.position ?? 0) < logged.position;
      cursor.next = cursor.rest.next().value
    )
      yield* cursor.next
    // If the stream does not tell the event's number within its entry, the number is found by counting.
    cursor.number = number ?? (cursor.position === logged.position ? cursor.number + 1 : 1)
    cursor.position = logged.position
    const counted = inShard(`${cursor.position}.${cursor.number}`, shard)
    // If the journal has this event too, this takes the entry's events up to and including it. Otherwise it takes none.
    const upToMatch =
      cursor.next?.splice(0, indexIn(cursor.next, logged, number === undefined ? undefined : counted) + 1) ??
      []
    // The stream has events as JSON, while the journal has the values themselves.
    const exact = upToMatch.pop()
    yield* upToMatch
    const entry = inShard(`${logged.position}.0`, shard)
    yield {
      ...(exact ?? logged),
      // The journal's history begins after this event, so the id that the event had there is the counted one.
      ...(logged.position < cursor.historyFrom && {
        inJournal: { id: counted, originalId: originalId ?? counted },
      }),
      inLog: { id, originalId: originalId ?? id },
      entry,
    }
  }
  for (const { next = [], rest } of cursors) {
    yield* next
    for (const events of rest) yield* events
  }
}

/**
 * Finds an event of the stream among the journal's events of one entry, and returns its index or -1. They cannot be
 * matched by counting, since the stream may have lost the entry's first events. If the event's id in the journal is not
 * known, it is recognized by its contents.
 */
function indexIn(
  events: readonly BackupEvent[],
  { address, seq, position, event, json }: Omit<EventInLog, 'id'>,
  id: string | undefined,
): number {
  const isAlike = (candidate: PublishedEvent) =>
    candidate.position === position &&
    candidate.address === address &&
    candidate.seq === seq &&
    candidate.event.type === event.type
  if (id !== undefined) return events.findIndex(event => isAlike(event) && event.inJournal?.id === id)
  const text = json === undefined ? toEventJson(event) : Buffer.from(json).toString()
  const equal = events.findIndex(event => isAlike(event) && toEventJson(event.event) === text)
  return equal === -1 ? events.findIndex(isAlike) : equal
}

/** Yields a journal's events, grouped by their entry. */
function* byPosition(journal: JournalSource, shard: number | undefined): Generator<BackupEvent[], undefined> {
  let events: BackupEvent[] = []
  for (const event of journal.events()) {
    if (events.length > 0 && events[0]?.position !== event.position) {
      yield events
      events = []
    }
    const id = inShard(`${event.position}.${events.length + 1}`, shard)
    events.push({ ...event, inJournal: { id, originalId: event.originalId ?? id } })
  }
  yield events
}
