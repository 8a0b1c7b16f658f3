/**
 * Notes which shards have lost the end of their log while a member's journal still holds it, in the bucket of shards. A member
 * whose journal is shorter than the note says must not continue the shard, or acknowledged commits would be lost silently.
 */
import { type KV, Kvm } from '@nats-io/kv'
import type { ClusterConnection } from '../connection.js'
import { isRevisionConflict } from '../members/buckets.js'
import type { Names } from '../names.js'

export interface LostTail {
  /** The member that has the lost part. */
  readonly member: string
  /** Last position in that member's journal, and in the log. */
  readonly position: number
  readonly logPosition: number
}

const key = (shard: number) => `lost.${shard}`

export class LostTails {
  readonly #connection: ClusterConnection
  readonly #names: Names
  #opened: Promise<KV> | undefined

  constructor(connection: ClusterConnection, names: Names) {
    this.#connection = connection
    this.#names = names
  }

  async get(shard: number): Promise<LostTail | undefined> {
    const entry = await (await this.#bucket()).get(key(shard))
    return entry === null || entry.operation !== 'PUT' ? undefined : entry.json<LostTail>()
  }

  /** Keeps the note of the longest journal. */
  async note(shard: number, tail: LostTail): Promise<void> {
    const bucket = await this.#bucket()
    const entry = await bucket.get(key(shard))
    const known = entry === null || entry.operation !== 'PUT' ? undefined : entry.json<LostTail>()
    if ((known?.position ?? 0) >= tail.position) return
    try {
      await bucket.put(key(shard), JSON.stringify(tail), { previousSeq: entry?.revision ?? 0 })
    } catch (error) {
      if (!isRevisionConflict(error)) throw error
      await this.note(shard, tail)
    }
  }

  async forget(shard: number): Promise<void> {
    await (await this.#bucket()).delete(key(shard))
  }

  #bucket(): Promise<KV> {
    this.#opened ??= new Kvm(this.#connection.js).open(this.#names.shardsBucket).catch((error: unknown) => {
      this.#opened = undefined
      throw error
    })
    return this.#opened
  }
}
