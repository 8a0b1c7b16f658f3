/**
 * Notices that a shard has a new owner, sent to everybody who waits for an answer from that shard. Requests to the former
 * owner, and its answers, may have been lost, so listeners ask again at once.
 *
 * A lost notice does no harm: its listeners wait for their time-outs as they would without it.
 */
import type { NatsConnection, Subscription } from '@nats-io/transport-node'
import { ListenerList, type Place } from '../../actors/listener-list.js'
import type { Names } from '../names.js'

export interface OwnershipListener {
  /** @param readTo sequence in the stream of commands up to which former owners have committed. */
  begins(readTo: number): void
}

export class OwnershipNotices {
  readonly #nc: NatsConnection
  readonly #names: Names
  readonly #subscription: Subscription
  readonly #listeners = new Map<number, ListenerList<OwnershipListener>>()

  constructor(nc: NatsConnection, names: Names) {
    this.#nc = nc
    this.#names = names
    this.#subscription = nc.subscribe(names.begins('*'), {
      callback: (error, { subject, data }) => {
        if (error !== null) return
        const shard = Number(subject.slice(subject.lastIndexOf('.') + 1))
        const readTo = Number(Buffer.from(data).toString())
        for (const listener of this.#listeners.get(shard)?.all() ?? []) listener.begins(readTo)
      },
    })
  }

  /** Announces that this member owns the shard now. */
  announce(shard: number, readTo: number): void {
    if (!this.#nc.isClosed()) this.#nc.publish(this.#names.begins(shard), String(readTo))
  }

  /** Ends when the returned place is passed to `forget`. */
  on(shard: number, listener: OwnershipListener): Place<OwnershipListener> {
    const known = this.#listeners.get(shard)
    const listeners = known ?? new ListenerList()
    if (known === undefined) this.#listeners.set(shard, listeners)
    return listeners.enter(listener)
  }

  forget(shard: number, place: Place<OwnershipListener>): void {
    this.#listeners.get(shard)?.leave(place)
  }

  close(): void {
    this.#subscription.unsubscribe()
  }
}
