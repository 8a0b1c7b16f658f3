/**
 * Stores the checkpoints of shards in a stream of their own. A **checkpoint** is a packed copy of a shard's journal.
 * A member can start the shard from it once the beginning of the log has been purged. Its chunks are written first, and
 * then a **manifest**, which completes it.
 *
 * Invariants:
 * - A manifest is written only if no other was written since its journal was packed. So if two members make a
 *   checkpoint at once, one of them gives up, and a newer checkpoint never holds an older state.
 * - Only checkpoints older than those kept are dropped.
 * - The hash of every chunk is checked when it is read.
 */

import { hash } from 'node:crypto'
import type { Consumer, JsMsg } from '@nats-io/jetstream'
import { headers, nuid } from '@nats-io/transport-node'
import { UnavailableError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { CheckpointMetadata } from '#actors/ports/checkpoint.ts'
import type { Clock } from '#actors/ports/clock.ts'
import { sleep } from '#actors/ports/timers.ts'
import { type ClusterConnection, messagesAtOnce } from '../connection/connection.ts'
import { HEADER_RESERVE_BYTES } from '../connection/connection-settings.ts'
import { consumersOf } from '../connection/consumers.ts'
import { isRevisionConflict } from '../members/buckets.ts'
import { readObject } from '../members/member-record.ts'
import { isOutOfSpace } from '../streams/check-streams.ts'
import { findMessage, type MessageQuery } from '../streams/find-message.ts'
import type { ClusterLayout } from '../streams/stream-plans.ts'
import { readerConfig } from '../streams/stream-session.ts'

/** Checkpoints kept for each shard. The log keeps everything after the oldest, and is not purged until there are this many. */
export const CHECKPOINTS_KEPT = 2
const READ_AHEAD_BYTES = 8 * 1024 * 1024
/** Reading a checkpoint fails if no chunk arrives for this long. */
const READ_TIMEOUT_MS = 5_000

/** In the interval between checkpoints, this many entries of history count as much as one actor. */
const ENTRIES_LIKE_AN_ACTOR = 8

/**
 * Returns after how many entries the next checkpoint is due. The interval grows with the newest checkpoint, by default
 * to half of its entries, so that all checkpoints together upload only a fixed multiple of the history.
 */
export function checkpointInterval(newest: CheckpointMetadata | undefined, limits: Limits): number {
  const { actors = 0, entries = 0 } = newest ?? {}
  const size = Math.max(actors, entries / ENTRIES_LIKE_AN_ACTOR)
  return Math.max(limits.checkpointEntriesMin, limits.checkpointEntriesPerActor * size)
}

export interface CheckpointStoreDeps {
  readonly connection: ClusterConnection
  readonly layout: Pick<ClusterLayout, 'names' | 'maxPayload'>
  readonly clock: Clock
  readonly limits: Limits
}

/** A checkpoint that does not match its manifest. */
export class CheckpointDamagedError extends Error {
  constructor(shard: number, id: string, expected: string, found: string) {
    super(`checkpoint ${id} of shard ${shard} is damaged: expected ${expected}, found ${found}`)
    this.name = new.target.name
  }
}

const HASH = 'Perdure-Sha256'
const CHUNK = 'Perdure-Chunk'

export class CheckpointStore {
  readonly #deps: CheckpointStoreDeps

  constructor(deps: CheckpointStoreDeps) {
    this.#deps = deps
  }

  /** Returns a text that changes whenever a message is added to the stream of the checkpoints, or removed from it. */
  async fingerprint(): Promise<string> {
    const { connection, layout } = this.#deps
    const { created, state } = await connection.jsm.streams.info(layout.names.checkpointsStream)
    return `${created} ${state.last_seq} ${state.last_ts} ${state.messages}`
  }

  /** The checkpoints of a shard, newest first, as many as are kept. */
  async kept(shard: number): Promise<readonly StoredCheckpoint[]> {
    const { connection, layout } = this.#deps
    const { checkpointsStream: stream } = layout.names
    const subject = layout.names.checkpointManifest(shard)
    const checkpoints: StoredCheckpoint[] = []
    // Starts at the newest manifest, and goes back by `before`, the sequence of the previous one, which is 0 in the
    // first.
    let query: MessageQuery = { last_by_subj: subject }
    while (checkpoints.length < CHECKPOINTS_KEPT) {
      const found = await findMessage(connection.jsm.streams, stream, query)
      const checkpoint = found?.subject === subject ? readManifest(found.data, found.seq) : undefined
      if (checkpoint === undefined) break
      checkpoints.push(checkpoint)
      if (checkpoint.before === 0) break
      query = { seq: checkpoint.before }
    }
    return checkpoints
  }

  /** Returns those of the given checkpoints whose chunks are all in the stream. */
  async complete(
    shard: number,
    checkpoints: readonly StoredCheckpoint[],
  ): Promise<readonly StoredCheckpoint[]> {
    if (checkpoints.length === 0) return checkpoints
    const counts = await this.#chunkCounts(shard)
    return checkpoints.filter(checkpoint => counts.get(checkpoint.id) === checkpoint.chunks)
  }

  /** Size of every chunk except the last, in bytes. */
  get chunkBytes(): number {
    const { limits, layout } = this.#deps
    return Math.min(limits.checkpointChunkBytes, layout.maxPayload - HEADER_RESERVE_BYTES)
  }

  /**
   * Stores a checkpoint and drops those older than the ones kept.
   * @param before sequence of the newest manifest before the journal was packed; 0: there was none.
   * @param read reads `bytes` bytes of the checkpoint from an offset.
   * @returns false when another member stored a checkpoint meanwhile; then nothing of this one remains.
   * @throws what the servers report, or what `read` throws. If chunks remain, the next checkpoint drops them.
   */
  async store(
    shard: number,
    {
      metadata,
      member,
      before,
    }: { readonly metadata: CheckpointMetadata; readonly member: string; readonly before: number },
    read: (offset: number, bytes: number) => Promise<Uint8Array>,
  ): Promise<boolean> {
    const { connection, layout, clock } = this.#deps
    if (((await this.kept(shard))[0]?.sequence ?? 0) !== before) return false
    const id = checkpointId(before, nuid.next())
    const dropChunks = () => this.#purge({ filter: layout.names.checkpointChunks(shard, id) })
    const chunks = await this.#sendChunks(shard, id, metadata.bytes, read).catch(async (error: unknown) => {
      // The chunks of failed uploads could take the room that the next checkpoint needs.
      await dropChunks().catch(() => {})
      throw error
    })
    const manifest: CheckpointManifest = { ...metadata, id, member, at: clock.now(), chunks, before }
    try {
      await connection.slow.js.publish(layout.names.checkpointManifest(shard), JSON.stringify(manifest), {
        expect: { lastSubjectSequence: before },
      })
    } catch (error) {
      // After any other error, the manifest may have been stored all the same.
      if (!isRevisionConflict(error) && !isOutOfSpace(error)) throw error
      await dropChunks()
      if (isOutOfSpace(error)) throw error
      return false
    }
    await this.#dropOlder(shard)
    return true
  }

  async #sendChunks(
    shard: number,
    id: string,
    bytes: number,
    read: (offset: number, bytes: number) => Promise<Uint8Array>,
  ): Promise<number> {
    const { connection, layout, limits, clock } = this.#deps
    const subject = layout.names.checkpointChunks(shard, id)
    const since = clock.elapsed()
    let chunk = 0
    for (let offset = 0; offset < bytes; chunk++) {
      const body = await read(offset, Math.min(this.chunkBytes, bytes - offset))
      const head = headers()
      head.set(CHUNK, `${chunk}`)
      head.set(HASH, hash('sha256', body))
      // The stream answers nobody while it purges a large checkpoint, and one late answer would fail the whole upload.
      await connection.slow.js.publish(subject, body, { headers: head })
      offset += body.length
      // Keeps the upload to `checkpointBytesPerSecond`.
      const aheadMs = (offset / limits.checkpointBytesPerSecond) * 1000 - (clock.elapsed() - since)
      if (aheadMs > 0) await sleep(clock, aheadMs)
    }
    return chunk
  }

  /**
   * Passes the chunks of a checkpoint to `take`, in order.
   * @throws CheckpointDamagedError when chunks are missing or differ; UnavailableError when they exist but do not arrive.
   */
  async read(
    shard: number,
    checkpoint: StoredCheckpoint,
    take: (chunk: Uint8Array) => Promise<void>,
  ): Promise<void> {
    const { connection, layout } = this.#deps
    const { checkpointsStream } = layout.names
    await this.#assertComplete(shard, checkpoint)
    const config = readerConfig(
      layout.names.checkpointChunks(shard, checkpoint.id),
      undefined,
      4 * READ_TIMEOUT_MS,
    )
    const { info, release } = await consumersOf(connection.nc).add(connection.jsm, checkpointsStream, config)
    try {
      const consumer = await connection.js.consumers.get(checkpointsStream, info.name)
      for (let next = 0; next < checkpoint.chunks;)
        next = await this.#readSome(shard, checkpoint, consumer, next, take)
    } finally {
      release()
    }
  }

  async #assertComplete(shard: number, checkpoint: StoredCheckpoint): Promise<void> {
    if ((await this.complete(shard, [checkpoint])).length === 0)
      throw new CheckpointDamagedError(
        shard,
        checkpoint.id,
        `${checkpoint.chunks} chunks`,
        'a different number',
      )
  }

  /** Reads some chunks. Returns the number of the next one. */
  async #readSome(
    shard: number,
    checkpoint: StoredCheckpoint,
    consumer: Consumer,
    from: number,
    take: (chunk: Uint8Array) => Promise<void>,
  ): Promise<number> {
    const { layout } = this.#deps
    const { id, chunks } = checkpoint
    const fetchMax = await messagesAtOnce(consumer, READ_AHEAD_BYTES / this.chunkBytes)
    const wanted = Math.min(chunks - from, fetchMax)
    let next = from
    for await (const message of await consumer.fetch({
      max_messages: wanted,
      expires: READ_TIMEOUT_MS,
    })) {
      this.#check(shard, id, message, next++)
      await take(message.data)
      if (next === from + wanted) break
    }
    // If no chunk has arrived, either the chunks were purged meanwhile, which `#assertComplete` reports, or the servers
    // are slow.
    if (next > from) return next
    await this.#assertComplete(shard, checkpoint)
    throw new UnavailableError(
      `stream ${layout.names.checkpointsStream}: chunk ${from} of checkpoint ${id} did not arrive within ${READ_TIMEOUT_MS} ms`,
    )
  }

  #check(shard: number, id: string, { headers: head, data }: JsMsg, chunk: number): void {
    const found = `chunk ${head?.get(CHUNK)}`
    if (head?.get(CHUNK) !== `${chunk}`) throw new CheckpointDamagedError(shard, id, `chunk ${chunk}`, found)
    const actual = hash('sha256', data)
    if (head.get(HASH) !== actual)
      throw new CheckpointDamagedError(shard, id, `${found} with SHA-256 ${head.get(HASH)}`, actual)
  }

  /** Drops checkpoints older than those kept, and chunks left by members that were killed while storing. */
  async #dropOlder(shard: number): Promise<void> {
    const { layout } = this.#deps
    const kept = await this.kept(shard)
    await this.#purge({ filter: layout.names.checkpointManifest(shard), keep: CHECKPOINTS_KEPT })
    const newest = kept[0]?.sequence ?? 0
    for (const id of (await this.#chunkCounts(shard)).keys()) {
      // Chunks that follow the newest manifest belong to a checkpoint in progress.
      if (predecessorOf(id) >= newest || kept.some(checkpoint => checkpoint.id === id)) continue
      await this.#purge({ filter: layout.names.checkpointChunks(shard, id) })
    }
  }

  /** Number of chunks by id of the checkpoint. */
  async #chunkCounts(shard: number): Promise<ReadonlyMap<string, number>> {
    const { connection, layout } = this.#deps
    const prefix = layout.names.checkpointChunks(shard, '')
    const { state } = await connection.jsm.streams.info(layout.names.checkpointsStream, {
      subjects_filter: `${prefix}*`,
    })
    return new Map(
      Object.entries(state.subjects ?? {}).map(([subject, count]) => [subject.slice(prefix.length), count]),
    )
  }

  async #purge(what: { readonly filter: string; readonly keep?: number }): Promise<void> {
    const { connection, layout } = this.#deps
    await connection.slow.jsm.streams.purge(layout.names.checkpointsStream, what)
  }
}

/** The description of a checkpoint in its stream. It is written after all chunks, so a checkpoint with a manifest is complete. */
export interface CheckpointManifest extends CheckpointMetadata {
  /** Id of the checkpoint: the sequence of the manifest before it, and something unique. */
  readonly id: string
  /** The member that made it, and when, in ms since 1970 by its clock. */
  readonly member: string
  readonly at: number
  readonly chunks: number
  /** Sequence of the manifest before it in the stream; 0: there was none. */
  readonly before: number
}

/** A checkpoint that is in the stream. */
export interface StoredCheckpoint extends CheckpointManifest {
  /** Sequence of its manifest. */
  readonly sequence: number
}

/**
 * Makes a checkpoint's id. It begins with the sequence of the previous manifest. That tells whether chunks without a
 * manifest belong to a checkpoint in progress, or were left by a killed member.
 */
export function checkpointId(before: number, unique: string): string {
  return `${before}-${unique}`
}

/** The sequence an id begins with; 0 for an invalid id. */
export function predecessorOf(id: string): number {
  return Number(/^(\d+)-/.exec(id)?.[1] ?? 0)
}

const NUMBERS = [
  'position',
  'commits',
  'historyFrom',
  'actors',
  'schema',
  'bytes',
  'journalBytes',
  'chunks',
  'before',
  'at',
] as const

/** Undefined for a malformed manifest. */
export function readManifest(bytes: Uint8Array, sequence: number): StoredCheckpoint | undefined {
  const manifest = (readObject(bytes) ?? {}) as Partial<CheckpointManifest>
  const { id, member, chain, journalSha256, log } = manifest
  const numbers = [...NUMBERS.map(name => manifest[name]), log?.incarnation, log?.sequence]
  const texts = [id, member, chain, journalSha256, log?.hash]
  const isValid = numbers.every(Number.isSafeInteger) && texts.every(text => typeof text === 'string')
  return isValid ? { ...(manifest as CheckpointManifest), sequence } : undefined
}
