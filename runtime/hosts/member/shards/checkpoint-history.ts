/**
 * Decides whether a shard's checkpoints include its history. If they do, the newest checkpoint and the log give the
 * shard's whole journal, and no member needs to keep its directory.
 */

import type { CheckpointProblem } from '#actors/contract/problems.ts'
import { FORMAT_OF } from '#actors/model/formats.ts'
import type { CheckpointMetadata } from '#actors/ports/checkpoint.ts'
import { type CheckpointStore, type ClusterMetadata, isOutOfSpace, type Membership } from '#cluster/index.ts'

const SETTING_KEY = 'checkpoint-history'

/**
 * - `omitted`: checkpoints have no history, because of the cluster's setting or its format.
 * - `preferred`: the log was purged without regard to the history so far, as before an upgrade. That must not stop a
 *   healthy cluster, so it goes on until the first checkpoint with history fits.
 * - `required`: only checkpoints with the history are stored, and the log is purged only up to those.
 */
export type HistoryRule = 'omitted' | 'preferred' | 'required'

export interface HistoryPolicy {
  readonly rule: HistoryRule
  /** A checkpoint is whole if its history begins at this position or earlier. */
  readonly wholeFrom: number
  /** A checkpoint whose history begins after this position must not be stored, since it would replace a longer one. */
  readonly storedFromMax: number
}

/** Why a shard's last checkpoint was not stored. It is kept in NATS, since the standby tries, and the owner reports. */
export type CheckpointFailure = Pick<CheckpointProblem, 'cause' | 'holdsPurge' | 'neededBytes' | 'reason'>

export interface CheckpointHistoryDeps {
  readonly metadata: ClusterMetadata
  readonly checkpoints: Pick<CheckpointStore, 'kept'>
  readonly membership: Pick<Membership, 'writtenFormat'>
  readonly cluster: { readonly checkpointHistory?: boolean }
  /** Whether this member runs in production, on a directory that will vanish. */
  readonly willVanish?: boolean
  /** Reads, by shard, the position from which an operator has accepted its history as whole. */
  acceptedHistories(): Promise<Readonly<Record<number, number>> | undefined>
}

export class CheckpointHistory {
  readonly #deps: CheckpointHistoryDeps
  #isOn: boolean
  #isOptionStored = false

  constructor(deps: CheckpointHistoryDeps) {
    this.#deps = deps
    this.#isOn = deps.cluster.checkpointHistory ?? true
  }

  /** Makes this member's option the cluster's setting, if it has one. Later calls follow the cluster's setting. */
  async refresh(): Promise<void> {
    const { metadata, cluster } = this.#deps
    const stored = await readHistorySetting(metadata)
    const option = cluster.checkpointHistory
    // The setting is stored again if NATS has lost it.
    const isToBeStored = option !== undefined && (!this.#isOptionStored || stored === undefined)
    this.#isOn = isToBeStored ? option : (stored ?? true)
    if (!isToBeStored) return
    try {
      await metadata.update(SETTING_KEY, () => (stored === option ? undefined : { isOn: option }))
      this.#isOptionStored = true
    } catch (error) {
      // A full account may be the very reason for the option, which holds on this member meanwhile.
      if (!isOutOfSpace(error)) throw error
    }
  }

  /**
   * @param historyFrom where the history of this member's journal begins
   * @param newest the shard's newest checkpoint
   */
  async policyFor(
    shard: number,
    historyFrom: number,
    newest: CheckpointMetadata | undefined,
  ): Promise<HistoryPolicy> {
    const { membership, acceptedHistories } = this.#deps
    const unbounded = { wholeFrom: historyFrom, storedFromMax: Number.POSITIVE_INFINITY }
    if (!this.#isOn || this.#hasEarlierFormat()) return { rule: 'omitted', ...unbounded }
    const wasUpgraded = membership.writtenFormat?.raisedFrom !== undefined
    if (newest === undefined) return { rule: wasUpgraded ? 'preferred' : 'required', ...unbounded }
    const isAllWhole = historyFrom === 1 && newest.historyFrom === 1
    const acceptedFrom = isAllWhole ? 1 : ((await acceptedHistories())?.[shard] ?? 1)
    const wholeFrom = Math.max(historyFrom, acceptedFrom)
    if (newest.entries === undefined || newest.historyFrom > wholeFrom)
      return { rule: 'preferred', ...unbounded, wholeFrom }
    return { rule: 'required', wholeFrom, storedFromMax: Math.max(newest.historyFrom, acceptedFrom) }
  }

  #hasEarlierFormat(): boolean {
    const written = this.#deps.membership.writtenFormat?.written
    return written !== undefined && written < FORMAT_OF.checkpointHistory
  }

  /** Stores why a checkpoint was not stored, or deletes that note. */
  async noteFailure(shard: number, failure: CheckpointFailure | undefined): Promise<void> {
    const { metadata } = this.#deps
    if (failure === undefined) await metadata.deleteIf(failureKey(shard), () => true)
    else
      await metadata.update(failureKey(shard), known =>
        JSON.stringify(known) === JSON.stringify(failure) ? undefined : failure,
      )
  }

  async problemOf(shard: number, historyFrom: number): Promise<CheckpointProblem | undefined> {
    const { metadata, checkpoints, willVanish } = this.#deps
    const failure = await readCheckpointFailure(metadata, shard, this.#isOn)
    if (failure !== undefined || willVanish !== true) return failure
    if (!this.#isOn) return { shard, cause: 'off', holdsPurge: false }
    if (this.#hasEarlierFormat()) return { shard, cause: 'earlierFormat', holdsPurge: false }
    const [newest] = await checkpoints.kept(shard)
    const { wholeFrom } = await this.policyFor(shard, historyFrom, newest)
    // Without a checkpoint, the log has the whole history.
    return (newest?.historyFrom ?? 1) <= wholeFrom
      ? undefined
      : { shard, cause: 'pending', holdsPurge: false }
  }
}

/** Returns undefined if no member has set `cluster.checkpointHistory`. */
export async function readHistorySetting(metadata: ClusterMetadata): Promise<boolean | undefined> {
  return (await metadata.get<{ readonly isOn: boolean }>(SETTING_KEY))?.isOn
}

/** @param isOn the cluster's setting */
export async function readCheckpointFailure(
  metadata: ClusterMetadata,
  shard: number,
  isOn: boolean,
): Promise<CheckpointProblem | undefined> {
  const failure = await metadata.get<CheckpointFailure>(failureKey(shard))
  // A failure that holds no purge back was only about the history, which may no longer be wanted.
  return failure !== undefined && (isOn || failure.holdsPurge) ? { shard, ...failure } : undefined
}

function failureKey(shard: number): string {
  return `checkpoint-failure.${shard}`
}
