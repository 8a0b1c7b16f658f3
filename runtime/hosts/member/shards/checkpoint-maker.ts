/**
 * Packs a shard's journal and uploads it as a checkpoint. If the checkpoint does not fit into NATS, or the journal
 * cannot be packed, that becomes a problem of the cluster. Packing is costly, so it is not repeated in every round.
 */

import { rmSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { SetupError, UnavailableError } from '#actors/errors/errors.ts'
import type { CheckpointMetadata } from '#actors/ports/checkpoint.ts'
import type { LogPosition } from '#actors/ports/journal.ts'
import { CHECKPOINTS_KEPT } from '#cluster/checkpoints/checkpoint-store.ts'
import { type CheckpointStore, isOutOfSpace } from '#cluster/index.ts'
import type { CheckpointFiles } from '#journal/index.ts'
import type { HostDeps } from '#runtime/core/util/host-deps.ts'
import { checkpointProblemTexts } from '#runtime/core/views/checkpoint-problems.ts'
import type { CheckpointFailure, CheckpointHistory, HistoryPolicy } from './checkpoint-history.ts'
import { packedCheckpointFile } from './checkpoint-work-files.ts'
import { shardDirectory } from './shard-directory.ts'

/** The longest pause after failures, in rounds of `checkpointCheckMs`. */
const PAUSE_ROUNDS_MAX = 64

export interface CheckpointMakerDeps extends HostDeps {
  /** The member's data directory. */
  readonly path: string
  readonly checkpoints: CheckpointStore
  readonly files: CheckpointFiles
  readonly history: CheckpointHistory
  readonly membership: { readonly id: string }
  readonly shardCount: number
  /** The size of the checkpoints' stream, and how many more bytes its limit and the account's allow. */
  space(): Promise<{ readonly bytes: number; readonly freeBytes: number }>
  /** @throws LogMismatchError when the log does not hold that commit. */
  verify(shard: number, at: LogPosition): Promise<unknown>
}

export interface CheckpointOrder extends HistoryPolicy {
  readonly shard: number
  /** The stream sequence of the newest stored checkpoint, or 0 if there is none. */
  readonly before: number
  /** Whether the checkpoint is only due for its history, so that one without history would be useless. */
  readonly isForHistory?: boolean
  /** Whether somebody waits for it, so that it is tried even during the pause after a failure. */
  readonly isAwaited?: boolean
}

/** The last failure of a shard. It is tried again once the pause has passed, and the limits of NATS leave room. */
interface Setback {
  readonly failure: CheckpointFailure
  readonly withHistory: boolean
  /** The size of the checkpoints' stream before the attempt. */
  readonly streamBytes: number
  readonly pauseRounds: number
  /** On the monotonic clock. */
  readonly retryAt: number
}

class NotStoredError extends UnavailableError {}

export class CheckpointMaker {
  readonly #deps: CheckpointMakerDeps
  readonly #signal: AbortSignal
  readonly #setbacks = new Map<number, Setback>()

  constructor(deps: CheckpointMakerDeps, stopped: AbortSignal) {
    this.#deps = deps
    this.#signal = stopped
  }

  /** Returns undefined if another member has stored a checkpoint first, or if the last failure still stands. */
  async make(order: CheckpointOrder): Promise<CheckpointMetadata | undefined> {
    const { shard, rule, isForHistory, isAwaited } = order
    const withHistory = rule !== 'omitted'
    const mayOmit = rule === 'preferred' && isForHistory !== true
    try {
      if (isAwaited === true || !(await this.#mustWait(shard, withHistory)))
        return await this.#storeOrNoteFailure(order, withHistory)
    } catch (error) {
      if (!mayOmit || !(error instanceof NotStoredError)) throw error
    }
    return mayOmit
      ? await this.#packed(shard, false, (...packed) => this.#upload(order, ...packed))
      : undefined
  }

  async #mustWait(shard: number, withHistory: boolean): Promise<boolean> {
    const { clock, history } = this.#deps
    const setback = this.#setbacks.get(shard)
    if (setback?.withHistory !== withHistory) return false
    if (clock.elapsed() >= setback.retryAt && (await this.#hasRoomAfter(setback))) return false
    // NATS may have been too full for the note.
    await history.noteFailure(shard, setback.failure).catch(() => {})
    return true
  }

  async #hasRoomAfter({ failure, streamBytes }: Setback): Promise<boolean> {
    const { bytes, freeBytes } = await this.#deps.space()
    // The room to begin includes that of the other shards, which may have taken theirs meanwhile.
    const takenByOthers = failure.holdsPurge ? 0 : Math.max(0, bytes - streamBytes)
    return (failure.neededBytes ?? 0) - takenByOthers <= freeBytes
  }

  async #storeOrNoteFailure(
    order: CheckpointOrder,
    withHistory: boolean,
  ): Promise<CheckpointMetadata | undefined> {
    const { space, history, membership } = this.#deps
    const { shard, rule } = order
    const holdsPurge = rule !== 'preferred'
    const { bytes: streamBytes } = await space()
    let neededBytes = 0
    const fail = (failure: Omit<CheckpointFailure, 'holdsPurge'>, pauses: boolean) =>
      this.#fail(shard, { ...failure, holdsPurge }, { withHistory, streamBytes, pauses })
    try {
      const stored = await this.#packed(shard, withHistory, async (file, metadata) => {
        neededBytes = rule === 'preferred' ? await this.#bytesToBegin(shard, metadata) : metadata.bytes
        // An upload that fills the account would stop all commits, so the known limits are checked first.
        if (neededBytes > (await space()).freeBytes) throw await fail({ cause: 'noRoom', neededBytes }, false)
        return await this.#upload(order, file, metadata)
      })
      this.#setbacks.delete(shard)
      if (stored !== undefined) await history.noteFailure(shard, undefined)
      return stored
    } catch (error) {
      if (isOutOfSpace(error)) throw await fail({ cause: 'noRoom', neededBytes }, true)
      if (!withHistory || !(error instanceof SetupError)) throw error
      throw await fail({ cause: 'failed', reason: `member ${membership.id}: ${error.message}` }, true)
    }
  }

  /**
   * Returns the room that a shard needs for its first checkpoint with history. From then on, its purges wait for such
   * checkpoints, so the room must do for all that are kept, and for one upload. It must do for the other shards too:
   * if shards began for as long as each one fits, they would use up the room that the cluster needs to go on.
   */
  async #bytesToBegin(ownShard: number, own: CheckpointMetadata): Promise<number> {
    const { checkpoints, shardCount } = this.#deps
    let bytes = (CHECKPOINTS_KEPT + 1) * own.bytes
    for (let shard = 0; shard < shardCount; shard++) {
      if (shard === ownShard) continue
      const kept = await checkpoints.kept(shard)
      const withHistory = kept.filter(({ entries }) => entries !== undefined)
      const estimate = (own.bytes * (kept[0]?.position ?? 0)) / Math.max(1, own.position)
      bytes += (CHECKPOINTS_KEPT - withHistory.length) * (withHistory[0]?.bytes ?? estimate)
    }
    return Math.ceil(bytes)
  }

  /** Records a failure, and returns its error. @param pauses whether only a further attempt can show that it is over */
  async #fail(
    shard: number,
    failure: CheckpointFailure,
    { pauses, ...attempt }: Pick<Setback, 'withHistory' | 'streamBytes'> & { readonly pauses: boolean },
  ): Promise<NotStoredError> {
    const { clock, limits, history } = this.#deps
    const longer = Math.min(2 * (this.#setbacks.get(shard)?.pauseRounds || 1), PAUSE_ROUNDS_MAX)
    const pauseRounds = pauses ? longer : 0
    const retryAt = clock.elapsed() + pauseRounds * limits.checkpointCheckMs
    this.#setbacks.set(shard, { failure, ...attempt, pauseRounds, retryAt })
    // `#mustWait` repeats a note that fails.
    await history.noteFailure(shard, failure).catch(() => {})
    return new NotStoredError(checkpointProblemTexts([{ shard, ...failure }]).join())
  }

  /** Packs the shard's journal into a file, which exists until `use` has ended. */
  async #packed<Result>(
    shard: number,
    withHistory: boolean,
    use: (file: string, metadata: CheckpointMetadata) => Promise<Result>,
  ): Promise<Result> {
    const { files, path } = this.#deps
    const file = packedCheckpointFile(shard, { path })
    try {
      return await use(file, await files.pack(shardDirectory(shard, { path }), file, { withHistory }))
    } finally {
      for (const name of [file, `${file}.db`]) rmSync(name, { force: true })
    }
  }

  async #upload(
    { shard, before, storedFromMax }: CheckpointOrder,
    packed: string,
    metadata: CheckpointMetadata,
  ): Promise<CheckpointMetadata | undefined> {
    const { checkpoints, membership, verify } = this.#deps
    if (metadata.historyFrom > storedFromMax)
      throw new UnavailableError(`the journal of shard ${shard} has less history than its newest checkpoint`)
    await verify(shard, metadata.log)
    await using file = await open(packed, 'r')
    const isStored = await checkpoints.store(
      shard,
      { metadata, member: membership.id, before },
      async (offset, bytes) => {
        this.#signal.throwIfAborted()
        const chunk = Buffer.allocUnsafe(bytes)
        const { bytesRead } = await file.read(chunk, 0, bytes, offset)
        if (bytesRead !== bytes) throw new Error(`${packed} ends at ${offset + bytesRead}`)
        return chunk
      },
    )
    return isStored ? metadata : undefined
  }
}
