/**
 * Marks where the stream `EVENTS` lacks events. The events of a type with `exportEvents: false` are stored only inside
 * their commits. In their place, an **omission notice** is written among the type's subjects, so that a reader of
 * `EVENTS` fails there instead of missing them silently. The notice's body is not JSON, which also stops readers that
 * know no notices.
 *
 * Invariant: an owner writes a notice atomically with the first commit in which it omits events of a type.
 */

import { PerdureError } from '#actors/errors/errors.ts'
import { type Address, encodeToken, typeOf } from '#actors/model/address.ts'
import type { PublishedEvent } from '#actors/model/commit.ts'
import type { Clock } from '#actors/ports/clock.ts'
import { parseOffset, UNEXPORTED } from '#actors/ports/event-log.ts'
import { findMessage } from '../streams/find-message.ts'
import type { ClusterLayout } from '../streams/stream-plans.ts'
import { HEADER, type LogMessage } from './log-message.ts'
import type { LogDeps } from './stream-reads.ts'

/** Notices expire like events, so they are repeated. */
const REPEAT_MS = 10 * 60_000
/** The body of a notice. It is short enough for the error of a JSON parser to quote it. */
const BODY = Buffer.from('exportEvents: false')

/** What one commit omits. */
export interface Omitted {
  readonly types: readonly string[]
  readonly notices: readonly LogMessage[]
}

export const NOTHING_OMITTED: Omitted = { types: [], notices: [] }

export interface OmissionDeps {
  readonly layout: ClusterLayout
  readonly clock: Clock
  /** Whether the events of a type are written as messages now. Default: all are. */
  isExported?(type: string): boolean
}

/** Decides which events an owner's commits omit, and when a notice is due. There is one for each claim of a shard. */
export class Omissions {
  readonly #deps: OmissionDeps
  readonly #shard: number
  /** By type, when its next notice is due, on the monotonic clock. */
  readonly #nextNoticeAt = new Map<string, number>()

  constructor(deps: OmissionDeps, shard: number) {
    this.#deps = deps
    this.#shard = shard
  }

  /** @param prepare makes the messages of the commit. If it throws, the notices remain due. */
  apply<Result>(events: readonly PublishedEvent[], prepare: (omitted: Omitted) => Result): Result {
    if (events.length === 0) return prepare(NOTHING_OMITTED)
    // For each type that is not exported, the position of its first entry with an event in this commit.
    const firsts = new Map<string, number>()
    for (const { address, position } of events) {
      const type = typeOf(address)
      if (!firsts.has(type) && this.#deps.isExported?.(type) === false) firsts.set(type, position)
    }
    const now = this.#deps.clock.elapsed()
    // A type that has had no notice yet is due at once.
    const due = [...firsts].filter(([type]) => now >= (this.#nextNoticeAt.get(type) ?? now))
    const result = prepare({ types: [...firsts.keys()], notices: due.map(first => this.#notice(...first)) })
    for (const [type] of due) this.#nextNoticeAt.set(type, now + REPEAT_MS)
    return result
  }

  #notice(type: string, position: number): LogMessage {
    const { names, incarnation } = this.#deps.layout
    return {
      // The shard's number takes the place of the event's type, so that `firstOmitted` can find one shard's notices.
      subject: names.published(incarnation, this.#shard, noticeAddress(type), `${this.#shard}`),
      body: BODY,
      headers: [
        [HEADER.omitted, encodeToken(type)],
        [HEADER.address, noticeAddress(type)],
        [HEADER.position, `${position}`],
      ],
    }
  }
}

/**
 * Returns the message for a notice from a backup. Its position and shard mean nothing after a restore, so it has
 * neither, and `firstOmitted` does not find it.
 */
export function restoredNotice({ names, incarnation }: ClusterLayout, address: string): LogMessage {
  return {
    subject: names.published(incarnation, 0, address, 'restored'),
    body: BODY,
    headers: [
      [HEADER.omitted, encodeToken(typeOf(address))],
      [HEADER.address, address],
    ],
  }
}

/** Returns the address under which a type's notices are published. No actor has it, since no key is encoded as `%`. */
function noticeAddress(type: string): string {
  return `${encodeToken(type)}/%`
}

export function isNotice(headers: { get(name: string): string } | undefined): boolean {
  return Boolean(headers?.get(HEADER.omitted))
}

export function withoutTypes(
  events: readonly PublishedEvent[],
  types: readonly string[] = [],
): readonly PublishedEvent[] {
  return types.length === 0 ? events : events.filter(({ address }) => !types.includes(typeOf(address)))
}

export async function hasNotices({ connection, layout: { names } }: LogDeps, type: string): Promise<boolean> {
  // `names.event` would escape a `*`, so a placeholder for the shard is replaced by the wildcard afterwards.
  const subjects_filter = names.event(noticeAddress(type), '0').replace(/0$/, '*')
  const { state } = await connection.jsm.streams.info(names.eventsStream, { subjects_filter })
  return Object.keys(state.subjects ?? {}).length > 0
}

/** The position of the first entry of a shard whose events were omitted after an offset of the stream. Only members may ask. */
export async function firstOmitted(
  { connection, layout: { names } }: LogDeps,
  type: string,
  shard: number,
  after: string,
): Promise<number | undefined> {
  const next = {
    // The third part of an offset is its sequence in `EVENTS`.
    seq: (parseOffset(after)[2] ?? 0) + 1,
    next_by_subj: names.event(noticeAddress(type), `${shard}`),
  }
  const notice = await findMessage(connection.jsm.streams, names.eventsStream, next)
  return notice === null ? undefined : Number(notice.header.get(HEADER.position))
}

/** The consumers that wait for the events of a single actor of those types, and so see no notice. Only members may ask. */
export async function waitingReaders(
  { connection, layout: { names } }: LogDeps,
  types: readonly string[],
): Promise<{ name: string; root: Address }[]> {
  const tokens = new Set(types.map(encodeToken))
  const found = []
  for await (const { name, config, num_waiting, push_bound } of connection.jsm.consumers.list(
    names.eventsStream,
  )) {
    // Nobody reads from a consumer that has neither an open pull request nor a push subscriber.
    if (num_waiting === 0 && !push_bound) continue
    for (const filter of config.filter_subjects ?? [config.filter_subject ?? '']) {
      // The subjects are `<cluster>.event.<type>.<key>.<event type>`. A wildcard as the key also matches the notices.
      const [, , type = '', key = '>'] = filter.split('.')
      if (tokens.has(type) && key !== '>' && key !== '*') found.push({ name, root: `${type}/${key}` })
    }
  }
  return found
}

export function unexportedError(type: string): PerdureError {
  return new PerdureError(
    'InvalidEvent',
    `the stream of events lacks events of '${type}', which has or had 'exportEvents: false': read them with a consumer group`,
    { details: { [UNEXPORTED]: type } },
  )
}
