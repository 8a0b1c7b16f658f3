/**
 * Events as a client receives them: published events from the stream `EVENTS`, and live events of running activities.
 */
import type { MsgHdrs, NatsConnection } from '@nats-io/transport-node'
import { decodeReceived, encode } from '#actors/codec/codec.ts'
import { fromTaggedJson } from '#actors/codec/tagged-json.ts'
import type { Address } from '#actors/model/address.ts'
import type { ActorEvent } from '#actors/model/command.ts'
import { onAbort } from '#actors/util/listeners.ts'
import type { Names } from '../connection/names.ts'
import { publishIfOpen } from '../connection/publish-if-open.ts'
import { subscriptionsOf } from '../connection/subscriptions.ts'
import { HEADER } from '../log/log-message.ts'

/**
 * Decodes published events, which the servers copy from the log to `EVENTS`. After a leader change some may be copied again; they are
 * recognized by their position in the log and skipped.
 */
export class PublishedEvents {
  #last: { incarnation: number; sequence: number }

  /** @param after events up to this position in the log are left out. */
  constructor(after = { incarnation: 0, sequence: 0 }) {
    this.#last = after
  }

  /** Undefined for an event that was read before. */
  read(body: Uint8Array, head: MsgHdrs): ActorEvent | undefined {
    return this.#isNew(head) ? eventIn(body, head) : undefined
  }

  #isNew(head: MsgHdrs): boolean {
    const position = sourceOf(head)
    if (position === undefined) return true
    const last = this.#last
    if (position.incarnation < last.incarnation) return false
    if (position.incarnation === last.incarnation && position.sequence <= last.sequence) return false
    this.#last = position
    return true
  }
}

/** Where in the log a message was copied from. */
export function sourceOf(head: MsgHdrs): { incarnation: number; sequence: number } | undefined {
  const [, sequence, , , subject] = head.get(HEADER.source).split(' ')
  // The subject in the log begins with `<cluster>.j.<incarnation>`. The incarnation grows when the log is recreated.
  const position = { incarnation: Number(subject?.split('.')[2]), sequence: Number(sequence) }
  return Number.isInteger(position.incarnation) && Number.isInteger(position.sequence) ? position : undefined
}

export function eventIn(body: Uint8Array, head: MsgHdrs): ActorEvent {
  const isPacked = head.get(HEADER.contentType) === 'application/msgpack'
  return (isPacked ? decodeReceived(body) : fromTaggedJson(Buffer.from(body).toString('utf8'))) as ActorEvent
}

/** Events that running activities emit, as core NATS messages: they reach current subscribers and are not stored. */
export class LiveEvents {
  readonly #nc: NatsConnection
  readonly #names: Names

  constructor(nc: NatsConnection, names: Names) {
    this.#nc = nc
    this.#names = names
  }

  /** @throws for an event that cannot be encoded, or exceeds the server's `max_payload` */
  publish(address: Address, event: ActorEvent, incarnation: number): void {
    publishIfOpen(this.#nc, this.#names.live(address), encode([address, event, incarnation]))
  }

  /** A client without permission for the subject gets no events. */
  subscribe(
    address: Address,
    listener: (event: ActorEvent, incarnation: number | undefined) => void,
    signal: AbortSignal,
  ): void {
    if (signal.aborted) return
    const subscription = subscriptionsOf(this.#nc).subscribe(this.#names.live(address), {
      onMessage: message => {
        const [event, incarnation] = eventOf(address, message.data) ?? []
        if (event !== undefined) listener(event, incarnation)
      },
    })
    onAbort(signal, () => subscription.unsubscribe())
  }
}

/** Undefined for another actor under the same root, and for a malformed message. */
function eventOf(
  address: Address,
  bytes: Uint8Array,
): [ActorEvent, incarnation?: number | undefined] | undefined {
  try {
    const [from, event, incarnation] = decodeReceived(bytes) as [Address, ActorEvent, number?]
    return from === address && typeof event.type === 'string' ? [event, incarnation] : undefined
  } catch {
    return undefined
  }
}
