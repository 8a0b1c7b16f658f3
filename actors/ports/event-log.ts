/**
 * The event log: the events that the root actors of one type have published, in one order. It is read from a journal's
 * commits. A cluster has one for each shard, and exports them all to the stream `EVENTS`.
 *
 * An offset is a list of integers joined by dots. The first two give the order, and identify the event. An offset of
 * the stream `EVENTS` has two more: the event's sequence in that stream, and the second in which the stream was
 * created. An offset in the log of a shard ends with a colon and the shard's number, as in `120.1:3`.
 */

import {
  array,
  boolean,
  type Described,
  described,
  integer,
  named,
  number,
  object,
  record,
  string,
} from '../contract/schema.ts'
import { Event } from '../contract/views.ts'
import { InvalidEventError } from '../errors/errors.ts'
import { type Address, parentOf, typeOf } from '../model/address.ts'

/** The offset before all events. */
export const START_OFFSET = '0.0'

/** A page without events is sent after this many entries or events were skipped, so that a reader can store its progress. */
export const SKIPPED_MAX = 1_000

/** The key in an error's details that names the type whose events are missing from the stream `EVENTS`. */
export const UNEXPORTED = 'unexported'

const LoggedEvent = named(
  'LoggedEvent',
  object(
    { offset: string, address: string, seq: integer, at: number, event: Event },
    {
      originalId: described(
        string,
        'After a restore: the first two parts of the offset that the event had before.',
      ),
      groups: described(
        record(object({}, { isRead: boolean, id: string })),
        'After a restore: the consumer groups that had read it, or know it by another id.',
      ),
      entry: described(string, "In a cluster's stream: the offset of its entry in the log of its shard."),
    },
  ),
)
export type LoggedEvent = Described<typeof LoggedEvent>

export const EventPage = named(
  'EventPage',
  object(
    { events: array(LoggedEvent), offset: described(string, 'How far the log was read.') },
    {
      isLast: described(boolean, 'In a cluster: reading has reached the present end.'),
      incarnation: described(
        integer,
        "In the log of a shard: grows when the cluster's commit log is recreated.",
      ),
      gap: described(boolean, 'Events before this page may have expired unread.'),
      lostUntil: described(
        number,
        'With `gap`: the event log was lost, and began anew at this time, in ms since 1970.',
      ),
    },
  ),
)
export type EventPage = Described<typeof EventPage>

/** @throws InvalidEventError */
export function parseOffset(offset: string): readonly [number, number, ...number[]] {
  if (!/^\d{1,15}(\.\d{1,15}){1,3}(:\d{1,5})?$/.test(offset))
    throw new InvalidEventError(
      'the event log',
      `an offset that it returned, or '${START_OFFSET}'`,
      `'${offset}'`,
    )
  // `parseInt` stops at the colon, which drops the shard's number from the last part.
  return offset.split('.').map(part => Number.parseInt(part, 10)) as [number, number]
}

export function isAfter(offset: string, other: string): boolean {
  const difference = Number.parseInt(offset, 10) - Number.parseInt(other, 10)
  return difference === 0 ? secondOf(offset) > secondOf(other) : difference > 0
}

function secondOf(offset: string): number {
  return Number.parseInt(offset.slice(offset.indexOf('.') + 1), 10)
}

/** The part of an offset that identifies its event. */
export function eventIdOf(offset: string): string {
  return offset.split('.', 2).join('.')
}

/** The offset before all events of the log that an offset belongs to. In a cluster it still names the stream, so that its loss is noticed. */
export function startOfLog(offset: string): string {
  const stream = parseOffset(offset)[3]
  return stream === undefined ? START_OFFSET : `${START_OFFSET}.0.${stream}`
}

/** The offset after which reading begins with that event. */
export function offsetBefore(offset: string): string {
  // Step back by one in the order (the second part) and, for `EVENTS`, in the stream's sequence (the third part).
  const parts = parseOffset(offset).map((part, index) => (index === 1 || index === 2 ? part - 1 : part))
  return inShard(parts.join('.'), shardIn(offset))
}

export function inShard(offset: string, shard: number | undefined): string {
  return shard === undefined ? offset : `${offset}:${shard}`
}

/** Returns the shard number at the end of an offset, if it has one. */
export function shardIn(offset: string): number | undefined {
  const colon = offset.indexOf(':')
  return colon === -1 ? undefined : Number(offset.slice(colon + 1))
}

/** Returns whether an offset belongs to a cluster's stream `EVENTS`, whose offsets have more than two parts. */
export function isOfStream(offset: string): boolean {
  return offset.split('.').length > 2
}

/** Whether the events of that actor belong to the log of that type. Those of children do not. */
export function isRootOfType(address: Address, type: string): boolean {
  return typeOf(address) === type && parentOf(address) === undefined
}
