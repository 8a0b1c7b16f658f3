/**
 * Reads the status of servers, streams, checkpoints and log floors, for the command line.
 */
import type { StreamInfo } from '@nats-io/jetstream'
import { CheckpointStore, type StoredCheckpoint } from '../checkpoints/checkpoint-store.ts'
import { type LogFloor, LogFloors } from '../checkpoints/log-floor.ts'
import type { ClusterConnection } from '../connection/connection.ts'
import { type Names, streamNames } from '../connection/names.ts'
import { type LogDeps, lastMessage } from '../log/stream-reads.ts'
import { unlessGone } from '../streams/check-streams.ts'
import type { ClusterDeps } from '../streams/cluster-deps.ts'

export interface StreamRow {
  readonly stream: string
  /** Replicas requested, and those that are up to date. */
  readonly replicas: number
  readonly replicasCurrent: number
  readonly messages: number
  readonly bytes: number
  /** Absent: no limit of its own. */
  readonly bytesMax?: number
  readonly isAsynchronous: boolean
}

export interface ServerRow {
  /** Address that this connection uses. */
  readonly server: string
  readonly name: string
  readonly version: string
  readonly cluster: string | undefined
  /** Addresses of other servers that it knows. */
  readonly others: readonly string[]
  readonly roundTripMs: number
}

/** Value of a limit that is not set. */
const UNBOUNDED = 0

export async function readStreams({ jsm }: ClusterConnection, names: Names): Promise<readonly StreamRow[]> {
  const infos = await Promise.all([
    ...streamNames(names).map(stream => jsm.streams.info(stream)),
    // It is created for the first blob.
    unlessGone(jsm.streams.info(`OBJ_${names.blobsBucket}`)),
  ])
  return infos.filter(info => info !== undefined).map(streamRow)
}

function streamRow({ config, state, cluster }: StreamInfo): StreamRow {
  const followers = cluster?.replicas ?? []
  const current = followers.filter(follower => follower.current && follower.offline !== true).length
  return {
    stream: config.name,
    replicas: config.num_replicas,
    // The leader itself is up to date.
    replicasCurrent: current + 1,
    messages: state.messages,
    bytes: state.bytes,
    ...(config.max_bytes > UNBOUNDED ? { bytesMax: config.max_bytes } : {}),
    isAsynchronous: config.persist_mode === 'async',
  }
}

export async function readServer({ nc }: ClusterConnection): Promise<ServerRow> {
  const roundTripMs = await nc.rtt()
  const { server_name: name = '', version = '', cluster, connect_urls: others = [] } = nc.info ?? {}
  return { server: nc.getServer(), name, version, cluster, others, roundTripMs }
}

/** The last message on a shard's commit subject. */
export async function readTail(
  deps: LogDeps,
  shard: number,
): Promise<{ readonly sequence: number; readonly incarnation: number; readonly epoch: number } | undefined> {
  const last = await lastMessage(deps, shard)
  return last && { sequence: last.sequence, incarnation: last.incarnation, epoch: last.epoch }
}

export interface CheckpointRow {
  readonly shard: number
  /** Newest first. */
  readonly checkpoints: readonly StoredCheckpoint[]
  /** Whether all chunks of these checkpoints exist. */
  readonly areComplete: boolean
  /** Absent: nothing of the shard's log was purged. */
  readonly floor?: LogFloor
}

/** One row for each shard, in their order. */
export async function readCheckpoints(deps: ClusterDeps): Promise<readonly CheckpointRow[]> {
  const store = new CheckpointStore(deps)
  const floors = new LogFloors(deps.connection, deps.layout)
  return Promise.all(
    Array.from({ length: deps.layout.shards }, async (_, shard): Promise<CheckpointRow> => {
      const [checkpoints, floor] = await Promise.all([store.kept(shard), floors.get(shard)])
      const complete = await store.complete(shard, checkpoints)
      return {
        shard,
        checkpoints,
        areComplete: complete.length === checkpoints.length,
        floor,
      }
    }),
  )
}
