/** Events that running activities emit, as core NATS messages: they reach present subscribers and are not stored. */
import type { NatsConnection } from '@nats-io/transport-node'
import type { Address } from '../../actors/address.js'
import { decode, encode } from '../../actors/codec.js'
import type { ActorEvent } from '../../actors/command.js'
import { onAbort } from '../../actors/on-abort.js'
import type { Names } from '../names.js'

export class LiveEvents {
  readonly #nc: NatsConnection
  readonly #names: Names

  constructor(nc: NatsConnection, names: Names) {
    this.#nc = nc
    this.#names = names
  }

  /** @throws for an event that cannot be encoded, or exceeds the server's `max_payload` */
  publish(address: Address, event: ActorEvent): void {
    if (!this.#nc.isClosed()) this.#nc.publish(this.#names.live(address), encode([address, event]))
  }

  /** A client without permission for the subject gets no events. */
  subscribe(address: Address, listener: (event: ActorEvent) => void, signal: AbortSignal): void {
    if (signal.aborted) return
    const subscription = this.#nc.subscribe(this.#names.live(address), {
      callback: (error, message) => {
        const event = error === null ? eventOf(address, message.data) : undefined
        if (event !== undefined) listener(event)
      },
    })
    onAbort(signal, () => subscription.unsubscribe())
  }
}

/** Undefined for another actor under the same root, and for a malformed message. */
function eventOf(address: Address, bytes: Uint8Array): ActorEvent | undefined {
  try {
    const [from, event] = decode(bytes) as [Address, ActorEvent]
    return from === address && typeof event.type === 'string' ? event : undefined
  } catch {
    return undefined
  }
}
