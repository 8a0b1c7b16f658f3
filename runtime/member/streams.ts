/** Checks regularly whether the cluster's streams exist and have space, and reports problems to health checks and metrics. */

import { toErrorValue } from '../../actors/codec/codec.js'
import { SetupError } from '../../actors/errors/errors.js'
import type { Limits } from '../../actors/limits/limits.js'
import type { InboxPosition } from '../../actors/model/commit.js'
import type { Clock } from '../../actors/ports/clock.js'
import {
  accountUse,
  type ClusterConnection,
  type ClusterLayout,
  type CommandsRetention,
  type Membership,
  NOTHING_STORED,
  streamsTrouble,
} from '../../cluster/index.js'
import type { StorageHealth, StorageLocation } from '../engine/shared/storage-health.js'
import type { HostLogger } from '../util/default-logger.js'
import type { MemberShard } from './shards/member-shard.js'

interface WatchDeps {
  readonly connection: ClusterConnection
  readonly layout: ClusterLayout
  readonly clock: Clock
  readonly limits: Limits
  readonly storage: StorageHealth
  readonly membership: Pick<Membership, 'leaseStats'>
}

/** @returns a function that stops it. */
export function watchStreams(deps: WatchDeps): () => void {
  const { connection, layout, clock, limits, storage, membership } = deps
  let isOver = false
  let cancel = () => {}
  // Without an answer nothing changes: a lost connection is reported separately.
  const look = async (place: StorageLocation, ask: Promise<string | undefined>) => {
    const trouble = await ask.catch(() => 'unknown' as const)
    if (isOver || trouble === 'unknown') return
    if (trouble === undefined) storage.works(place)
    else storage.fails(place, trouble)
  }
  const accountTrouble = async () => {
    const { bytes, bytesMax, isFull } = await accountUse(connection, layout.durability.replicas)
    // Heartbeats are the smallest messages that are stored. If even they fail, nothing can be stored.
    if (!isFull) return (membership.leaseStats.ageMs ?? 0) > 2 * limits.leaseMs ? NOTHING_STORED : undefined
    return `the NATS account is full: its streams hold ${bytes} of ${bytesMax} bytes`
  }
  const now = async () => {
    await Promise.all([
      look('streams', streamsTrouble(connection, layout)),
      look('cluster', accountTrouble()),
    ])
    if (!isOver) later()
  }
  const later = () => {
    cancel = clock.after(limits.streamsCheckMs, () => void now())
  }
  later()
  return () => {
    isOver = true
    cancel()
  }
}

// Regularly purges commands from their stream that the shards owned here have committed.

interface PurgeDeps {
  readonly clock: Clock
  readonly limits: Limits
  readonly logger: HostLogger
  readonly retention: CommandsRetention
}

/** @returns a function that stops it. */
export function purgeCommands(
  { clock, limits, logger, retention }: PurgeDeps,
  shards: () => Iterable<MemberShard>,
): () => void {
  let isOver = false
  let cancel = () => {}
  const later = () => {
    cancel = clock.after(limits.commandsPurgeMs, () => void now())
  }
  const now = async () => {
    await retention
      .forget(positionsOf(shards()))
      .catch((error: unknown) =>
        logger.warn({ error: toErrorValue(error) }, 'could not purge committed commands'),
      )
    if (!isOver) later()
  }
  later()
  return () => {
    isOver = true
    cancel()
  }
}

/** How far the shards owned here have committed their commands. */
function positionsOf(shards: Iterable<MemberShard>): Map<number, InboxPosition> {
  const positions = new Map<number, InboxPosition>()
  for (const shard of shards) {
    const position = shard.isOwned ? shard.journal?.taken().find(one => one.inbox === 'commands') : undefined
    if (position !== undefined) positions.set(shard.number, position)
  }
  return positions
}

// Lowers the limits of a member so that each commit fits one atomic batch of the log, which the servers bound in messages and bytes.

/** Share of a batch's messages for the commit itself; the rest is for what it sends and publishes. */
const CHUNKS_SHARE = 0.09

/** @throws SetupError `ServerUnfit` when the largest record would not fit a batch. */
export function withinBatch(
  limits: Limits,
  { batchMessagesMax, maxPayload }: Pick<ClusterLayout, 'batchMessagesMax' | 'maxPayload'>,
): Limits {
  const messages = Math.min(limits.clusterBatchMessagesMax, batchMessagesMax)
  const chunkBytes = maxPayload - limits.clusterHeadroomBytes
  const bytes = Math.min(limits.clusterCommitBytesMax, Math.floor(messages * CHUNKS_SHARE) * chunkBytes)
  const bytesMin = 2 * limits.recordBytesMax
  if (batchMessagesMax < limits.clusterBatchMessagesMax && bytes < bytesMin) {
    const expected = Math.ceil(bytesMin / chunkBytes / CHUNKS_SHARE)
    throw new SetupError(
      'ServerUnfit',
      `NATS: expected atomic batches of at least ${expected} messages (max_msgs of 'batch' in the limits of ` +
        `JetStream), found ${batchMessagesMax}`,
      { expected, found: batchMessagesMax },
    )
  }
  // A third each for the steps before the last, for the last, and for the creation of an actor by it.
  const share = Math.floor(messages * 0.3)
  return {
    ...limits,
    clusterBatchMessagesMax: messages,
    clusterCommitBytesMax: bytes,
    commitMessagesMax: Math.min(limits.commitMessagesMax, share),
    stepEffectsMax: Math.min(limits.stepEffectsMax, share),
    commitBytesMax: Math.min(limits.commitBytesMax, bytes / 2),
    stepSendsBytesMax: Math.min(limits.stepSendsBytesMax, Math.floor(bytes * 0.15)),
    pendingBytesMax: Math.min(limits.pendingBytesMax, Math.floor(bytes * 0.2)),
  }
}
