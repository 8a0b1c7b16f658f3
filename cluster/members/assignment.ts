/**
 * Decides which member should own each shard and which should stand by, by rendezvous hashing (highest random weight): every
 * member gets a score for every shard from a hash of both. Going from the highest score down, a member gets the shard unless it has its
 * share already. Of the other members, the one with the highest score stands by. The same members, in any order, give the same result
 * everywhere, so no member has to be asked. Claiming a shard is the work of owned-shards.ts.
 *
 * Invariants: members of equal weight are within one shard of each other; when a shard's owner leaves, its standby becomes its successor.
 */
import { createHash } from 'node:crypto'
import { CURRENT_FORMAT, FORMAT_OF } from '../../actors/model/formats.js'

export interface Candidate {
  readonly id: string
  /** Share of shards relative to other members; 1 when absent, none when not above 0. */
  readonly weight?: number
}

/** The members assigned to a shard. Without members there is no owner, with one no standby. */
export interface ShardAssignment {
  readonly owner: string | undefined
  readonly standby: string | undefined
  /** The member with the highest score, which is one of those two. It takes the shard over when that has lost its owner. */
  readonly successor: string | undefined
}

interface Score {
  readonly id: string
  readonly shard: number
  readonly score: number
}

/**
 * The assignment of each shard, by its number.
 * @param format that the cluster writes. Members of earlier formats know no shares: the highest score always wins.
 */
export function assign(
  candidates: readonly Candidate[],
  shards: number,
  format: number = CURRENT_FORMAT,
): readonly ShardAssignment[] {
  const members = candidates.map(({ id, weight = 1 }) => ({ id, weight })).filter(({ weight }) => weight > 0)
  const rankings = Array.from({ length: shards }, (_, shard) =>
    members.map(({ id, weight }) => ({ id, shard, score: score(id, shard, weight) })).sort(highestFirst),
  )
  const owners = format >= FORMAT_OF.evenShards ? evenOwners(members, rankings) : undefined
  return rankings.map((ranking, shard) => {
    const successor = ranking[0]?.id
    const owner = owners?.get(shard) ?? successor
    return { owner, standby: ranking.find(({ id }) => id !== owner)?.id, successor }
  })
}

/** Shares are rounded down. Each of the remaining shards goes to a different member. */
function evenOwners(
  members: readonly Required<Candidate>[],
  rankings: readonly Score[][],
): Map<number, string> {
  const total = members.reduce((sum, { weight }) => sum + weight, 0)
  const room = new Map(members.map(({ id, weight }) => [id, Math.floor((rankings.length * weight) / total)]))
  let remainder = [...room.values()].reduce((rest, share) => rest - share, rankings.length)
  const owners = new Map<number, string>()
  for (const { id, shard } of rankings.flat().sort(highestFirst)) {
    const free = room.get(id) ?? 0
    if (owners.has(shard) || free < 0 || (free === 0 && remainder === 0)) continue
    if (free === 0) remainder--
    room.set(id, free - 1)
    owners.set(shard, id)
  }
  return owners
}

function highestFirst(a: Score, b: Score): number {
  return b.score - a.score || a.shard - b.shard || (a.id < b.id ? -1 : 1)
}

const HASHES = 2 ** 48

/** Above 0. With `u` uniform in (0, 1), the highest `-weight / ln u` wins in proportion to the weights. */
function score(id: string, shard: number, weight: number): number {
  const hash = createHash('sha256').update(`${shard}\n${id}`).digest().readUIntBE(0, 6)
  return -weight / Math.log((hash + 0.5) / HASHES)
}
