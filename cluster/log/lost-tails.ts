/**
 * Notes which shards have lost the end of their log while a member's journal still holds it, in the bucket of shards. A member
 * whose journal is shorter than the note says must not continue the shard, or acknowledged commits would be lost silently.
 */
import type { ClusterConnection } from '../connection.js'
import { ClusterNotes } from '../members/cluster-notes.js'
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
  readonly #notes: ClusterNotes

  constructor(connection: ClusterConnection, names: Names) {
    this.#notes = new ClusterNotes(connection, names)
  }

  get(shard: number): Promise<LostTail | undefined> {
    return this.#notes.get<LostTail>(key(shard))
  }

  /** Keeps the note of the longest journal. */
  async note(shard: number, tail: LostTail): Promise<void> {
    await this.#notes.update<LostTail>(key(shard), known =>
      (known?.position ?? 0) >= tail.position ? undefined : tail,
    )
  }

  forget(shard: number): Promise<void> {
    return this.#notes.delete(key(shard))
  }
}
