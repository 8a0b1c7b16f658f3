/**
 * Reads the event log of a cluster from the stream `EVENTS`, into which the servers copy the events from the commit
 * log. stream-offset.ts describes its offsets.
 */

import { DeliverPolicy, type JsMsg, type StreamInfo } from '@nats-io/jetstream'
import type { Input } from '#actors/contract/contract.ts'
import { UnavailableError } from '#actors/errors/errors.ts'
import { encodeToken, parentOf } from '#actors/model/address.ts'
import type { Clock } from '#actors/ports/clock.ts'
import {
  type EventPage,
  inShard,
  isAfter,
  type LoggedEvent,
  parseOffset,
  START_OFFSET,
} from '#actors/ports/event-log.ts'
import { defined } from '#actors/util/defined.ts'
import { required } from '#actors/util/invariant.ts'
import { onAbort, Wakeup } from '#actors/util/listeners.ts'
import { asUnavailable, messagesAtOnce } from '../connection/connection.ts'
import { consumersOf } from '../connection/consumers.ts'
import { shardOf } from '../connection/names.ts'
import { subscriptionsOf } from '../connection/subscriptions.ts'
import { HEADER } from '../log/log-message.ts'
import { isNotice, unexportedError } from '../log/omissions.ts'
import type { LogDeps } from '../log/stream-reads.ts'
import { isRestored, streamGone, streamInfo } from '../streams/check-streams.ts'
import { eventIn, sourceOf } from './events.ts'
import {
  formatLogPosition,
  formatStreamOffset,
  type LogPosition,
  parseStreamOffset,
} from './stream-offset.ts'

/** What may wait for a slow reader. Beyond it the subscription is closed, and opened again when the reader has caught up. */
const WAITING_MESSAGES_MAX = 2_000
const WAITING_BYTES_MAX = 4 * 1024 * 1024
const MESSAGES_AT_ONCE = 100
export const PAGE_MESSAGES_MAX = 500
/** A subscription that was lost with its server is noticed within about this time. */
const PULL_MS = 4_000

type Deps = LogDeps & { readonly clock: Clock }

/** @throws InvalidEventError at once for a malformed offset */
export function streamEvents(request: Input<'eventLog'>, deps: Deps): AsyncIterable<EventPage> {
  if (request.after !== undefined) parseOffset(request.after)
  return pages(request, deps)
}

async function* pages(request: Input<'eventLog'>, deps: Deps): AsyncGenerator<EventPage> {
  const stream = deps.layout.names.eventsStream
  try {
    let offset = request.after ?? (await endOffset(deps))
    yield { events: [], offset }
    // Each round is one subscription. It ends when too many messages wait for a slow reader, and the next round
    // continues from `offset`.
    while (request.signal?.aborted !== true) {
      const info = await infoOf(deps, stream)
      const created = createdOf(info)
      const { sequence, gap } = await continuation(offset, info, deps)
      if (gap !== undefined) yield { events: [], offset, ...gap }
      for await (const messages of messagesAfter(sequence, request, deps)) {
        // An omission notice stands for events that were not exported to this stream. Unless the reader has asked to
        // skip those, it gets the events before the notice, and then an error. Its offset stays before the notice.
        const notice =
          request.unexported === 'skip' ? undefined : messages.find(message => isNewNotice(message, offset))
        if (notice !== undefined) {
          const { events } = pageOf(messages.slice(0, messages.indexOf(notice)), offset, created, deps)
          yield { events, offset: offsetBefore(notice, created) }
          throw unexportedError(request.type)
        }
        const page = pageOf(messages, offset, created, deps)
        offset = page.offset
        yield page
      }
    }
  } catch (error) {
    throw asUnavailable(`stream ${stream}`, error)
  }
}

/** Returns the offset just before an omission notice. A notice follows its commit, so no event is there. */
function offsetBefore({ headers, seq }: JsMsg, streamCreated: number): string {
  const { incarnation, sequence } = required(headers && sourceOf(headers), 'a notice was copied from the log')
  return formatStreamOffset({ incarnation, sequence: sequence - 1, streamSequence: seq - 1, streamCreated })
}

function isNewNotice({ headers }: JsMsg, after: string): boolean {
  const source = headers && isNotice(headers) ? sourceOf(headers) : undefined
  return source !== undefined && isAfter(formatLogPosition(source), after)
}

/** The sequence after which reading continues, and whether events are missing there. */
async function continuation(
  offset: string,
  info: StreamInfo,
  deps: Deps,
): Promise<{ sequence: number; gap?: Pick<EventPage, 'gap' | 'lostUntil'> }> {
  // There are three cases:
  // - The stream is the same. Reading continues after `streamSequence`.
  // - The stream was restored from a snapshot of NATS, and reaches `streamSequence`. It counts as continued too, but is
  //   read from its beginning. `pageOf` drops the events that the reader already has.
  // - The stream was recreated or truncated. It is read from its beginning, and events may be lost.
  const { incarnation, streamSequence, streamCreated } = parseStreamOffset(offset)
  const isSameStream = streamCreated === createdOf(info)
  const isContinued = (isSameStream || isRestored(info)) && streamSequence <= info.state.last_seq
  const sequence = isSameStream && isContinued ? streamSequence : 0
  if (!isContinued && (await mayBeLost(offset, info, deps)))
    return { sequence, gap: { gap: true, lostUntil: Date.parse(info.created) } }
  // The stream may have dropped messages after `streamSequence`. That is no gap for the offset before all events, which
  // has the incarnation 0, and asks for whatever is there.
  return incarnation > 0 && isContinued && info.state.first_seq > streamSequence + 1
    ? { sequence, gap: { gap: true } }
    : { sequence }
}

/** One page after an offset, without waiting for new events. */
export async function streamPage(
  type: string,
  after: string,
  deps: Deps,
): Promise<EventPage & { readonly isLast: boolean }> {
  const { eventsStream } = deps.layout.names
  const info = await infoOf(deps, eventsStream)
  const created = createdOf(info)
  const { sequence, gap } = await continuation(after, info, deps)
  const end = { events: [], offset: after, isLast: true, ...gap }
  if (sequence === info.state.last_seq) return end
  const { messages, isLast } = await fetchAfter(sequence, type, deps)
  // If the type has no further events, the offset moves to the stream's end, so that the next call need not search
  // again.
  if (messages.length === 0) {
    const streamEnd = {
      ...parseStreamOffset(after),
      streamSequence: info.state.last_seq,
      streamCreated: created,
    }
    return isLast ? { ...end, offset: formatStreamOffset(streamEnd) } : { ...end, isLast }
  }
  const omitted = messages.some(message => isNewNotice(message, after)) && { gap: true }
  return { ...pageOf(messages, after, created, deps), ...omitted, ...gap, isLast }
}

/** One batch of a type's messages after a sequence of the stream. */
export async function fetchAfter(
  sequence: number,
  type: string,
  deps: Deps,
): Promise<{ messages: readonly JsMsg[]; isLast: boolean }> {
  const { consumer, release } = await consumerAfter(sequence, type, deps)
  try {
    const pending = (await consumer.info()).num_pending
    if (pending === 0) return { messages: [], isLast: true }
    const max_messages = Math.min(pending, await messagesAtOnce(consumer, PAGE_MESSAGES_MAX))
    const messages = await Array.fromAsync(await consumer.fetch({ max_messages, expires: PULL_MS }))
    return { messages, isLast: messages.length === pending }
  } finally {
    release()
  }
}

function consumerAfter(sequence: number, type: string, { connection, layout: { names } }: Deps) {
  return consumersOf(connection.nc).addOrdered(connection.js, names.eventsStream, {
    filter_subjects: `${names.name}.event.${encodeToken(type)}.>`,
    deliver_policy: DeliverPolicy.StartSequence,
    opt_start_seq: sequence + 1,
  })
}

/**
 * Returns whether events after an offset may be missing, when the offset is from an earlier stream `EVENTS`. None is
 * missing if the present stream has copied the log again from before that offset.
 */
async function mayBeLost(
  offset: string,
  { config, state }: StreamInfo,
  { connection }: Deps,
): Promise<boolean> {
  if (offset === START_OFFSET) return false
  const first =
    state.messages === 0
      ? null
      : await connection.jsm.streams.getMessage(config.name, { seq: state.first_seq })
  const source = first && sourceOf(first.header)
  return !source || isAfter(formatLogPosition(source), offset)
}

/**
 * Returns the offset after all events that are committed now. `EVENTS` lags behind the commit log, so the place in the
 * order is taken from the log.
 */
export async function endOffset(deps: Deps): Promise<string> {
  const events = await infoOf(deps, deps.layout.names.eventsStream)
  const position = await endOfLog(deps)
  return formatStreamOffset({
    ...position,
    streamSequence: events.state.last_seq,
    streamCreated: createdOf(events),
  })
}

/** The position of the last message in the commit log. */
export async function endOfLog(deps: Deps): Promise<LogPosition> {
  const { names, incarnation } = deps.layout
  return { incarnation, sequence: (await infoOf(deps, names.journalStream)).state.last_seq }
}

/**
 * Yields a type's messages after a sequence, in batches. The first batch is empty if there are no messages yet. It ends
 * when the signal aborts, or when too many messages wait for the reader.
 */
async function* messagesAfter(
  sequence: number,
  { type, signal }: Input<'eventLog'>,
  deps: Deps,
): AsyncGenerator<readonly JsMsg[]> {
  const { clock } = deps
  const { consumer, release } = await consumerAfter(sequence, type, deps)
  // `true` takes the information from the consumer's creation, without a request.
  const isAtEnd = (await consumer.info(true)).num_pending === 0
  const wakeup = new Wakeup()
  const waiting: JsMsg[] = []
  let bytes = 0
  let end: 'full' | Error | undefined
  const subscription = await consumer.consume({
    max_messages: await messagesAtOnce(consumer, MESSAGES_AT_ONCE),
    expires: PULL_MS,
    abort_on_missing_resource: true,
    callback: message => {
      if (end !== undefined) return
      // The first waiting message wakes the reader at the end of the turn, so that the messages of one turn form a
      // batch.
      if (waiting.push(message) === 1) clock.soon(wakeup.notify)
      bytes += message.data.length
      if (waiting.length < WAITING_MESSAGES_MAX && bytes < WAITING_BYTES_MAX) return
      end = 'full'
      void subscription.close()
    },
  })
  const fail = (error: Error): void => {
    end ??= error
    wakeup.notify()
  }
  void subscription.closed().then(error => fail(error ?? new Error('the subscription has ended')))
  const stopGuarding = subscriptionsOf(deps.connection.nc).guard(fail)
  const removeAbortListener = signal && onAbort(signal, wakeup.notify)
  try {
    if (isAtEnd) yield []
    while (signal?.aborted !== true) {
      if (waiting.length > 0) {
        bytes = 0
        yield waiting.splice(0)
      } else if (end === 'full') return
      else if (end !== undefined) throw end
      else await wakeup.wait()
    }
  } finally {
    removeAbortListener?.()
    void subscription.close()
    stopGuarding()
    release()
  }
}

/**
 * Makes a page of the messages' events. It leaves out events that are not after the offset `after`, second copies,
 * omission notices and the events of child actors. The page's offset moves past those too.
 */
function pageOf(messages: readonly JsMsg[], after: string, created: number, { layout }: Deps): EventPage {
  const newest = messages.at(-1)
  if (newest === undefined) return { events: [], offset: after, isLast: true }
  const events: LoggedEvent[] = []
  let last: LogPosition = parseStreamOffset(after)
  const offsetAt = ({ incarnation, sequence }: LogPosition, streamSequence: number) =>
    formatStreamOffset({ incarnation, sequence, streamSequence, streamCreated: created })
  for (const { headers, data, seq } of messages) {
    const source = headers && sourceOf(headers)
    if (headers === undefined || source === undefined) continue
    if (!isAfter(formatLogPosition(source), formatLogPosition(last))) continue
    last = source
    const address = headers.get(HEADER.address)
    if (parentOf(address) !== undefined || isNotice(headers)) continue
    events.push({
      offset: offsetAt(source, seq),
      address,
      seq: Number(headers.get(HEADER.seq)),
      at: Number(headers.get(HEADER.at)),
      event: eventIn(data, headers),
      entry: inShard(`${headers.get(HEADER.position)}.0`, shardOf(address, layout.shards)),
      ...defined({ originalId: headers.get(HEADER.originalId) || undefined }),
    })
  }
  return { events, offset: offsetAt(last, newest.seq), isLast: newest.info.pending === 0 }
}

async function infoOf({ connection }: Deps, stream: string): Promise<StreamInfo> {
  const info = await streamInfo(connection, stream)
  if (info === 'gone') throw new UnavailableError(streamGone(stream))
  return info
}

/** The last part of an offset. */
export function createdOf({ created }: Pick<StreamInfo, 'created'>): number {
  return Math.floor(Date.parse(created) / 1_000)
}
