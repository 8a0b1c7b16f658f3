/**
 * The key-value buckets of a cluster: opens them, creates them when they are missing, and stores small shared values in
 * them.
 */

import { JetStreamApiCodes, JetStreamApiError, jetstreamManager, type StreamInfo } from '@nats-io/jetstream'
import { type KV, Kvm } from '@nats-io/kv'
import type { NatsConnection } from '@nats-io/transport-node'
import type { ClusterConnection } from '../connection/connection.js'
import { domainOf } from '../connection/connection.js'
import type { Names } from '../connection/names.js'
import { accountCapacity, bucketSize } from '../streams/account-limits.js'
import { unlessGone } from '../streams/check-streams.js'
import { bucketPlan } from '../streams/stream-plans.js'

/** How long the marker of a removed member stays in the bucket, so that every watcher sees it. */
export const REMOVED_FOR = '600s'

/** Opens the bucket, after creating it if necessary. Several members may do so at once. */
export async function openBucket(nc: NatsConnection, bucket: string, replicas: number): Promise<KV> {
  const jsm = await jetstreamManager(nc, { ...domainOf(nc), checkAPI: false })
  if ((await bucketInfo(nc, bucket)) === undefined) {
    const size = bucketSize(await accountCapacity(jsm, replicas))
    await jsm.streams.add(bucketPlan(bucket, { replicas, ...size }).config)
  }
  return await new Kvm(jsm.jetstream()).open(bucket, { allow_direct: true })
}

/** The stream behind the bucket; undefined when there is none. */
export async function bucketInfo(nc: NatsConnection, bucket: string): Promise<StreamInfo | undefined> {
  const jsm = await jetstreamManager(nc, { ...domainOf(nc), checkAPI: false })
  return await unlessGone(jsm.streams.info(`KV_${bucket}`))
}

/** Whether a conditional write failed because the value has another revision: nothing was written. */
export function isRevisionConflict(error: unknown): boolean {
  const codes: readonly number[] = [
    JetStreamApiCodes.StreamWrongLastSequence,
    JetStreamApiCodes.StreamWrongLastSequenceUnknown,
  ]
  return error instanceof JetStreamApiError && codes.includes(error.code)
}

/** Small JSON values that members share in the shards bucket, beside the table of owners. Their keys are not numbers. */
export class ClusterNotes {
  readonly #connection: ClusterConnection
  readonly #names: Names
  #opened: Promise<KV> | undefined

  constructor(connection: ClusterConnection, names: Names) {
    this.#connection = connection
    this.#names = names
  }

  async get<Note>(key: string): Promise<Note | undefined> {
    return (await this.#read<Note>(key)).note
  }

  /**
   * Replaces a note by what `change` makes of it, or keeps it if that is undefined. Returns the note afterwards.
   * @param change called again when another member wrote in between.
   */
  async update<Note>(
    key: string,
    change: (known: Note | undefined) => Note | undefined,
  ): Promise<Note | undefined> {
    for (;;) {
      const { note, revision } = await this.#read<Note>(key)
      const next = change(note)
      if (next === undefined) return note
      try {
        await (await this.#bucket()).put(key, JSON.stringify(next), { previousSeq: revision })
        return next
      } catch (error) {
        if (!isRevisionConflict(error)) throw error
      }
    }
  }

  async delete(key: string): Promise<void> {
    await (await this.#bucket()).delete(key)
  }

  async #read<Note>(key: string): Promise<{ readonly note: Note | undefined; readonly revision: number }> {
    const entry = await (await this.#bucket()).get(key)
    return {
      note: entry?.operation === 'PUT' ? entry.json<Note>() : undefined,
      revision: entry?.revision ?? 0,
    }
  }

  #bucket(): Promise<KV> {
    this.#opened ??= new Kvm(this.#connection.js).open(this.#names.shardsBucket).catch((error: unknown) => {
      this.#opened = undefined
      throw error
    })
    return this.#opened
  }
}
