/**
 * The shard table, which is stored in the shards bucket: one key for each shard, whose record names the shard's owner.
 * Every write is conditional on the revision that was read, so of two members that claim a shard only one succeeds.
 *
 * A record stays when its owner has died. So whether a shard is free depends on the owner that the record names, and on
 * whether that owner's session (member-record.ts) has ended.
 *
 * Invariant: the **epoch** of a shard, a number that each claim raises, only grows.
 */
import { UnavailableError } from '#actors/errors/errors.ts'
import { type BucketDeps, type BucketEntry, BucketView } from './bucket-view.ts'
import { isRevisionConflict } from './buckets.ts'
import { failureText } from './failure-text.ts'
import type { Location } from './location.ts'
import { readObject } from './member-record.ts'

export interface ShardRecord {
  /** Absent: the shard was released. */
  readonly owner?: string
  /** The owner's session in which it was claimed. */
  readonly life?: string
  /** Where the owner runs, which decides its successor once it has died or left. */
  readonly location?: Location
  readonly epoch: number
  /** When it was claimed or released, ms since 1970 by the writer's clock. */
  readonly since: number
  /** A member that is ready to take it over from the owner. */
  readonly wantedBy?: string
  /** The member it was released to. */
  readonly to?: string
  /** After a release: whether the log records where every running attempt continues. */
  readonly isInOrder?: boolean
  /** After a release: whether an owner did not stop cleanly, and commands that it left may still be unread. */
  readonly wasKilled?: boolean
}

/** In which state the last owner that processed commands left a shard. Owners that only claimed it do not count. */
export interface LastRelease {
  /**
   * Whether the owner did not stop cleanly, or took over after a crash and may not have read all commands that were
   * left.
   */
  readonly wasKilled: boolean
  /** The log records where each of its running attempts continues. */
  readonly isInOrder: boolean
}

/** @param record as it was before a claim; undefined: the shard never had an owner. */
export function lastReleaseOf(record: ShardRecord | undefined): LastRelease {
  // The record still names an owner, so that owner never released the shard.
  if (record?.owner !== undefined) return { wasKilled: true, isInOrder: false }
  return { wasKilled: record?.wasKilled === true, isInOrder: record?.isInOrder === true }
}

export interface ShardTableDeps extends Omit<BucketDeps<ShardRecord>, 'decode' | 'onChange'> {
  readonly shards: number
  onChange(): void
}

export class ShardTable {
  readonly shards: number
  readonly #deps: ShardTableDeps
  readonly #view: BucketView<ShardRecord>

  constructor(deps: ShardTableDeps) {
    this.#deps = deps
    this.shards = deps.shards
    this.#view = new BucketView({ ...deps, decode: (key, bytes) => this.#read(key, bytes) })
  }

  async open(): Promise<void> {
    await this.#view.open()
  }

  close(): void {
    this.#view.close()
  }

  get(shard: number): BucketEntry<ShardRecord> | undefined {
    return this.#view.entries.get(String(shard))
  }

  /** When the bucket was created, ms since 1970 by the servers' clock. */
  get createdMs(): number {
    return Date.parse(this.#view.created)
  }

  /**
   * Writes the record on condition that the shard's key still has the revision of `entry`, or does not exist if `entry`
   * is undefined. Returns whether it did. If not, the current entry is read into the view.
   * @throws UnavailableError when no server replied: the record may or may not have been written.
   */
  async write(
    shard: number,
    record: ShardRecord,
    entry: BucketEntry<ShardRecord> | undefined,
  ): Promise<boolean> {
    const key = String(shard)
    try {
      const revision = await this.#view.kv.put(key, JSON.stringify(record), {
        previousSeq: entry?.revision ?? 0,
      })
      this.#view.learn(key, record, revision, this.#deps.clock.now())
      return true
    } catch (error) {
      if (!isRevisionConflict(error))
        throw new UnavailableError(
          `could not update shard ${shard} in the shard table: ${failureText(error)}`,
        )
    }
    const found = await this.#view.kv.get(key)
    // The servers report an older revision than the view has. They may have lost the newer one, which the view does not
    // notice if the bucket has grown again since. With that entry every write would fail, so it is dropped.
    if (this.get(shard) === entry && (found?.revision ?? 0) < (entry?.revision ?? 0)) {
      this.#view.forget(key)
      // If the reply only came from a replica that lags, the dropped entry was right. The watch would not deliver that
      // revision again, so the whole bucket is read.
      this.#view.reloadSoon()
    }
    const value = found === null ? undefined : this.#read(key, found.value)
    if (found !== null && value !== undefined)
      this.#view.learn(key, value, found.revision, found.created.getTime())
    return false
  }

  /** Undefined for other keys of the bucket. */
  #read(key: string, bytes: Uint8Array): ShardRecord | undefined {
    const shard = Number(key)
    if (!Number.isInteger(shard) || shard < 0 || shard >= this.shards) return undefined
    return readShardRecord(bytes)
  }
}

/** Undefined for an invalid record. */
export function readShardRecord(bytes: Uint8Array): ShardRecord | undefined {
  const value = readObject(bytes)
  return typeof value?.epoch === 'number' ? (value as unknown as ShardRecord) : undefined
}
