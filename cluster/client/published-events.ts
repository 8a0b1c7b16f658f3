/**
 * Reads published events from the stream `EVENTS`, which the servers copy from the log. After a change of its leader some
 * may be copied again; they are recognised by their position in the log and left out.
 */
import type { MsgHdrs } from '@nats-io/transport-node'
import { decode } from '../../actors/codec.js'
import type { ActorEvent } from '../../actors/command.js'
import { HEADER } from '../log/log-message.js'

/** Header written by the server: stream, sequence, filter, transform and subject that the message was copied from. */
const SOURCE = 'Nats-Stream-Source'

export class PublishedEvents {
  #last: { incarnation: number; sequence: number }

  /** @param after events up to this place in the log are left out. */
  constructor(after = { incarnation: 0, sequence: 0 }) {
    this.#last = after
  }

  /** Undefined for an event that was read before. */
  read(body: Uint8Array, head: MsgHdrs): ActorEvent | undefined {
    return this.#isNew(head) ? eventIn(body, head) : undefined
  }

  #isNew(head: MsgHdrs): boolean {
    const place = sourceOf(head)
    if (place === undefined) return true
    const last = this.#last
    if (place.incarnation < last.incarnation) return false
    if (place.incarnation === last.incarnation && place.sequence <= last.sequence) return false
    this.#last = place
    return true
  }
}

/** Where in the log a message was copied from. */
export function sourceOf(head: MsgHdrs): { incarnation: number; sequence: number } | undefined {
  const [, sequence, , , subject] = head.get(SOURCE).split(' ')
  const place = { incarnation: Number(subject?.split('.')[2]), sequence: Number(sequence) }
  return Number.isInteger(place.incarnation) && Number.isInteger(place.sequence) ? place : undefined
}

export function eventIn(body: Uint8Array, head: MsgHdrs): ActorEvent {
  const isPacked = head.get(HEADER.contentType) === 'application/msgpack'
  return (isPacked ? decode(body) : JSON.parse(Buffer.from(body).toString('utf8'))) as ActorEvent
}
