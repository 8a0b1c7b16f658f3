/**
 * Creates the JetStream consumers of a connection, and deletes each once it is no longer read. The servers would delete
 * an idle consumer only after minutes, and until then it counts against the account's `max_consumers`.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import {
  type Consumer,
  type ConsumerConfig,
  type ConsumerInfo,
  JetStreamApiCodes,
  JetStreamApiError,
  type JetStreamClient,
  type JetStreamManager,
  type OrderedConsumerOptions,
} from '@nats-io/jetstream'
import { type NatsConnection, nuid } from '@nats-io/transport-node'
import { consumerLimitError, isConsumerLimit } from './consumer-limit.ts'

/** The pauses after failed deletions. Together they outlast an election. After the last, the servers are relied on. */
const DELETE_PAUSES_MS = [1_000, 2_000, 4_000, 8_000, 16_000]

/** Deletes a consumer in the background, as soon as there is a connection. */
export type Release = () => void

type Deletion = () => Promise<unknown>

const consumersByConnection = new WeakMap<NatsConnection, OwnConsumers>()

export function consumersOf(nc: NatsConnection): OwnConsumers {
  return consumersByConnection.getOrInsertComputed(nc, () => new OwnConsumers(nc))
}

class OwnConsumers {
  /** One deletion for each consumer that may exist on the servers. */
  readonly #deletions = new Set<Deletion>()
  /** The deletions that wait for a connection. Undefined while there is one. */
  #awaitingConnection: (() => void)[] | undefined

  constructor(nc: NatsConnection) {
    void this.#followStatus(nc)
  }

  /** @throws ConsumerLimitError; other errors as the NATS client reports them */
  async add(
    jsm: JetStreamManager,
    stream: string,
    config: Partial<ConsumerConfig>,
  ): Promise<{ info: ConsumerInfo; release: Release }> {
    // The name is chosen here, so that the consumer can be deleted even if the reply to its creation is lost.
    const name = nuid.next()
    const deletion = () => jsm.consumers.delete(stream, name)
    const release = this.#track(deletion)
    try {
      return { info: await jsm.consumers.add(stream, { ...config, name }), release }
    } catch (error) {
      // The servers have answered with a refusal, so there is nothing to delete.
      if (error instanceof JetStreamApiError) this.#deletions.delete(deletion)
      else release()
      throw isConsumerLimit(error) ? await consumerLimitError(jsm, stream, error) : error
    }
  }

  /** Like `add`, for an ordered consumer, which the NATS client replaces by itself when it has missed a message. */
  async addOrdered(
    js: JetStreamClient,
    stream: string,
    options: Partial<OrderedConsumerOptions>,
  ): Promise<{ consumer: Consumer; release: Release }> {
    const consumer = await js.consumers.get(stream, options).catch(async (error: unknown) => {
      if (!isConsumerLimit(error)) throw error
      throw await consumerLimitError(await js.jetstreamManager(false), stream, error)
    })
    return { consumer, release: this.#track(() => consumer.delete()) }
  }

  /** Sends the deletions of all remaining consumers. Call it before the connection is drained. */
  deleteAll(): void {
    for (const deletion of this.#deletions) deletion().catch(() => {})
    this.#deletions.clear()
  }

  #track(deletion: Deletion): Release {
    this.#deletions.add(deletion)
    let isReleased = false
    return () => {
      if (!isReleased) void this.#delete(deletion)
      isReleased = true
    }
  }

  async #delete(deletion: Deletion): Promise<void> {
    for (const pauseMs of DELETE_PAUSES_MS) {
      const awaiting = this.#awaitingConnection
      if (awaiting !== undefined) await new Promise<void>(resolve => awaiting.push(resolve))
      if (!this.#deletions.has(deletion)) return
      if (await deletion().then(() => true, isGone)) break
      await sleep(pauseMs, undefined, { ref: false })
    }
    this.#deletions.delete(deletion)
  }

  async #followStatus(nc: NatsConnection): Promise<void> {
    for await (const { type } of nc.status()) {
      if (type === 'disconnect') this.#awaitingConnection ??= []
      if (type !== 'reconnect') continue
      for (const resume of this.#awaitingConnection ?? []) resume()
      this.#awaitingConnection = undefined
    }
    this.#deletions.clear()
  }
}

function isGone(error: unknown): boolean {
  const codes: readonly number[] = [JetStreamApiCodes.ConsumerNotFound, JetStreamApiCodes.StreamNotFound]
  return error instanceof JetStreamApiError && codes.includes(error.code)
}
