/**
 * Delivers the latest value of each key of a bucket, and then every change. It stands in for the NATS client's own
 * watch, whose consumer cannot be deleted, and so counts against the account's `max_consumers` for five minutes.
 */
import { AckPolicy, DeliverPolicy } from '@nats-io/jetstream'
import { createInbox, type Msg, type NatsConnection, nanos } from '@nats-io/transport-node'
import { managerOf } from '../connection/connection.ts'
import { consumersOf } from '../connection/consumers.ts'
import { subscriptionsOf } from '../connection/subscriptions.ts'
import { numbersOf, storedAtOf } from '../streams/stream-session.ts'

/** How long the servers keep the consumer of a watch whose process is killed or disconnected. */
export const WATCH_IDLE_MS = 30_000

export interface WatchedEntry {
  readonly key: string
  readonly revision: number
  readonly createdMs: number
  /** Undefined if the key was removed. */
  readonly bytes: Uint8Array | undefined
  /** The number of entries that the watch has yet to deliver. */
  readonly waiting: number
}

export interface WatchListener {
  onEntry(entry: WatchedEntry): void
  /** An entry may have been missed. The watch has stopped. */
  onLost(): void
}

export class BucketWatch {
  readonly #nc: NatsConnection
  readonly #bucket: string
  readonly #listener: WatchListener
  readonly #inbox = createInbox()
  readonly #unsubscribe: () => void
  #release = (): void => undefined
  #delivered = 0
  #isStopped = false

  constructor(nc: NatsConnection, bucket: string, listener: WatchListener) {
    this.#nc = nc
    this.#bucket = bucket
    this.#listener = listener
    this.#unsubscribe = subscriptionsOf(nc).subscribe(this.#inbox, {
      // Without its watches, a member neither hands shards over nor takes them over.
      comesFirst: true,
      onMessage: message => this.#take(message),
      onRestored: () => this.#lose(),
    }).unsubscribe
  }

  /** Creates the consumer. Entries may arrive before this resolves. @throws ConsumerLimitError, or the NATS client's */
  async start(timeout: number): Promise<void> {
    const jsm = await managerOf(this.#nc, timeout)
    if (this.#isStopped) return
    const { release } = await consumersOf(this.#nc).add(jsm, `KV_${this.#bucket}`, {
      deliver_subject: this.#inbox,
      filter_subject: `$KV.${this.#bucket}.>`,
      deliver_policy: DeliverPolicy.LastPerSubject,
      ack_policy: AckPolicy.None,
      num_replicas: 1,
      inactive_threshold: nanos(WATCH_IDLE_MS),
    })
    this.#release = release
    if (this.#isStopped) release()
  }

  /** Deletes the consumer. The subscription stays until `close`, to keep its room for the next watch. */
  stop(): void {
    this.#isStopped = true
    this.#release()
  }

  close(): void {
    this.stop()
    this.#unsubscribe()
  }

  #take(message: Msg): void {
    // An entry keeps its own subject. Only a status of the server arrives on the inbox's.
    if (this.#isStopped || message.subject === this.#inbox) return
    const { delivery, sequence, waiting } = numbersOf(message.reply ?? '')
    if (delivery !== ++this.#delivered) return this.#lose()
    // A client marks a removal with the first header, and the server marks an expiry with the second.
    const isRemoved = ['KV-Operation', 'Nats-Marker-Reason'].some(name => message.headers?.has(name))
    this.#listener.onEntry({
      key: message.subject.slice(`$KV.${this.#bucket}.`.length),
      revision: sequence,
      createdMs: Number(BigInt(storedAtOf(message)) / 1_000_000n),
      bytes: isRemoved ? undefined : message.data,
      waiting,
    })
  }

  #lose(): void {
    if (this.#isStopped) return
    this.stop()
    this.#listener.onLost()
  }
}
