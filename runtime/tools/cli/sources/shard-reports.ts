/**
 * Combines the information about a cluster's shards from the buckets, the log and the members.
 */

import { limits } from '#actors/limits/limits.ts'
import { readCheckpoints, readTail, type ShardRow } from '#cluster/index.ts'
import { copiesOf } from '#runtime/hosts/member/api/member-replies.ts'
import type { LocalShard } from '#runtime/hosts/member/api/member-verbs.ts'
import type { ConnectedCluster } from './cluster.ts'

/** What is known about one shard. `perdure shards --json` prints it, so the names of its fields must not change. */
export interface ShardReport extends ShardRow {
  /** Position of the owner's journal: its number of committed entries. */
  readonly position?: number
  /**
   * How many entries the standby has not applied yet. It is 0 if the standby replied later than the owner, and was
   * ahead.
   */
  readonly lag?: number
  /** Commands that wait to be stepped. */
  readonly waiting?: number
  /** Incarnation of the log with the shard's last commit or claim. */
  readonly incarnation?: number
  readonly sequence?: number
  /** Position of the newest checkpoint, up to which the log may be deleted. */
  readonly checkpoint?: number
  readonly floor?: number
  /** Position from which the owner has the history; absent when it is complete. */
  readonly historyFrom?: number
  /** Why the shard or its standby does not work. */
  readonly problem?: string
}

/** One report for each shard, in order. */
export async function shardReports(cluster: ConnectedCluster): Promise<readonly ShardReport[]> {
  const { connection, layout } = cluster
  const tables = await cluster.tables()
  const memberCopies = await copiesOf(
    cluster,
    tables.members.map(member => member.id),
  )
  const copies = new Map(
    memberCopies.flatMap(({ member, copies }) =>
      copies.map(copy => [`${member} ${copy.shard}`, copy] as const),
    ),
  )
  const tails = await Promise.all(tables.shards.map(({ shard }) => readTail({ connection, layout }, shard)))
  const checkpoints = await readCheckpoints({ ...cluster, limits })
  return tables.shards.map((row, index) => ({
    ...reportOf(row, copies, tails[index]),
    checkpoint: checkpoints[index]?.checkpoints[0]?.position,
    floor: checkpoints[index]?.floor?.position,
  }))
}

type Tail = Awaited<ReturnType<typeof readTail>>

function reportOf(row: ShardRow, copies: ReadonlyMap<string, LocalShard>, tail: Tail): ShardReport {
  const at = (member: string | undefined) => copies.get(`${member} ${row.shard}`)
  const own = at(row.owner)
  const standby = at(row.standby)
  const position = own?.position
  // The standby may have answered later than the owner.
  const lag =
    position === undefined || standby === undefined ? undefined : Math.max(0, position - standby.position)
  // A fault of the owner's copy comes before one of the standby's. `noSpace` says why commits cannot be stored.
  const problem =
    own?.error ??
    own?.noSpace ??
    standby?.error ??
    standby?.noSpace ??
    (row.owner === undefined
      ? 'it has no owner'
      : own?.role === 'standby'
        ? 'its owner is still opening it'
        : undefined)
  return {
    ...row,
    position,
    lag,
    historyFrom: own?.historyFrom,
    waiting: own?.waiting,
    incarnation: tail?.incarnation,
    sequence: tail?.sequence,
    problem,
  }
}
