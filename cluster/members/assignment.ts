/**
 * Decides which member should own each shard and which should stand by, by rendezvous hashing (highest random weight): every
 * member gets a score for every shard from a hash of both; the highest owns the shard, the next stands by. The same members, in
 * any order, give the same result everywhere, so no member has to be asked. Claiming a shard is the work of owned-shards.ts.
 *
 * Invariants: a new member takes shards and moves none between others; when a member leaves, each of its shards goes to that
 * shard's standby, and no other shard moves.
 */
import { createHash } from 'node:crypto'

export interface Candidate {
  readonly id: string
  /** Share of shards relative to other members; 1 when absent, none when not above 0. */
  readonly weight?: number
}

/** The members assigned to a shard. Without members there is no owner, with one no standby. */
export interface ShardAssignment {
  readonly owner: string | undefined
  readonly standby: string | undefined
}

/** The assignment of each shard, by its number. */
export function assign(candidates: readonly Candidate[], shards: number): readonly ShardAssignment[] {
  return Array.from({ length: shards }, (_, shard) => assignmentOf(candidates, shard))
}

function assignmentOf(candidates: readonly Candidate[], shard: number): ShardAssignment {
  const [owner, standby] = candidates
    .map(({ id, weight = 1 }) => ({ id, score: weight > 0 ? score(id, shard, weight) : 0 }))
    .filter(ranked => ranked.score > 0)
    .sort((a, b) => b.score - a.score || (a.id < b.id ? -1 : 1))
  return { owner: owner?.id, standby: standby?.id }
}

const HASHES = 2 ** 48

/** Above 0. With `u` uniform in (0, 1), the highest `-weight / ln u` wins in proportion to the weights. */
function score(id: string, shard: number, weight: number): number {
  const hash = createHash('sha256').update(`${shard}\n${id}`).digest().readUIntBE(0, 6)
  return -weight / Math.log((hash + 0.5) / HASHES)
}
