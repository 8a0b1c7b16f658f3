/**
 * Infers the number of shards of an old cluster that has lost its stream of commands, where that number is recorded.
 * Releases before format 5 did not store the number in their directories, and had another default for it. A cluster
 * that such a release has created must keep the former default.
 */

import type { ClusterConnection } from '../connection/connection.ts'
import type { Names } from '../connection/names.ts'
import { findMessage } from '../streams/find-message.ts'
import { DEFAULT_SHARDS } from '../streams/setup.ts'
import type { ClusterMetadata } from './buckets.ts'

const FORMER_DEFAULT_SHARDS = 64

/** Whether the log and the shards bucket, if they exist, show more shards than the default. Undefined if they show none. */
export async function exceedsDefaultShards(
  { jsm }: ClusterConnection,
  names: Names,
  hasLog: boolean,
  metadata: ClusterMetadata | undefined,
): Promise<boolean | undefined> {
  const wasOwned = async (shard: number) => {
    const last = { last_by_subj: names.commits(shard) }
    if (hasLog && (await findMessage(jsm.streams, names.journalStream, last)) !== null) return true
    return (await metadata?.get(String(shard))) !== undefined
  }
  // Shards are numbered from 0, so the shard with the number `DEFAULT_SHARDS` exists only in a larger cluster. If shard
  // 0 has left no trace either, the servers tell nothing.
  const [hasFirst, hasMore] = await Promise.all([0, DEFAULT_SHARDS].map(wasOwned))
  return hasFirst || hasMore ? hasMore : undefined
}

/**
 * For a cluster whose number of shards is recorded nowhere.
 * @param copies the shards in the member's directory.
 * @param fits whether their actors belong to them with that number of shards.
 */
export function inferShards(
  exceedsDefault: boolean | undefined,
  copies: readonly number[],
  fits: (shards: number) => boolean,
): number {
  // A copy of a shard with a high number settles it. Otherwise the servers decide, and if they tell nothing, the actors
  // in the copies do.
  const isFormer =
    copies.some(shard => shard >= DEFAULT_SHARDS) ||
    (exceedsDefault ?? (copies.length > 0 && fits(FORMER_DEFAULT_SHARDS)))
  return isFormer ? FORMER_DEFAULT_SHARDS : DEFAULT_SHARDS
}
