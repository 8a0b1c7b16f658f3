/**
 * After a log was lost and recreated, each shard continues from the longest journal on any member. So no shard is owned until all
 * members had time to join; then the member with the longest journal takes it over, whether it should own the shard or not. A shorter
 * journal cannot be distinguished from a complete one, so no other member may own the shard before that one has written to the new log.
 */
import type { Clock } from '../../actors/clock.js'
import type { Limits } from '../../actors/limits.js'
import type { ClusterCommitLog, ClusterLayout, LostTails } from '../../cluster/index.js'
import type { ShardCopy } from './shard-directory.js'

interface RecreatedLogDeps {
  readonly member: string
  readonly layout: Pick<ClusterLayout, 'incarnation' | 'journalAgeMs'>
  readonly log: Pick<ClusterCommitLog, 'last'>
  readonly lostTails: LostTails
  readonly clock: Clock
  readonly limits: Limits
}

export class RecreatedLog {
  readonly #deps: RecreatedLogDeps
  /** Time on the steady clock from which shards may be owned, in ms. */
  readonly #ownedFrom: number
  /** Positions of the journals here that are from a former log and may be the longest, by shard. */
  readonly #candidates = new Map<number, number>()

  constructor(deps: RecreatedLogDeps) {
    const { layout, clock, limits } = deps
    this.#deps = deps
    this.#ownedFrom =
      layout.incarnation === 1 ? 0 : clock.elapsed() - layout.journalAgeMs + limits.logRemadeWaitMs
  }

  /** Whether members with longer journals may still join. */
  get isWaiting(): boolean {
    return this.#deps.clock.elapsed() < this.#ownedFrom
  }

  /** Calls `listener` once shards may be owned. Returns a function that cancels it. */
  onReady(listener: () => void): () => void {
    const { clock } = this.#deps
    return clock.after(Math.max(0, this.#ownedFrom - clock.elapsed()), listener)
  }

  /** Tells the other members about every journal from a former log, also of shards that are not assigned to this member. */
  async announce(copies: readonly ShardCopy[]): Promise<void> {
    const { member, layout, log, lostTails } = this.#deps
    await Promise.all(
      copies.map(async ({ shard, position, logPosition }) => {
        if (position === 0 || logPosition === undefined || logPosition.incarnation >= layout.incarnation)
          return
        this.#candidates.set(shard, position)
        if ((await log.last(shard)) === undefined)
          await lostTails.note(shard, { member, position, logPosition: 0 })
      }),
    )
  }

  /** Whether a shard without an owner may have to continue from the journal here. */
  mayContinue(shard: number): boolean {
    return !this.isWaiting && this.#candidates.has(shard)
  }

  /** Whether the shard still waits for the longest journal, and the one here is as long. */
  async hasLongest(shard: number): Promise<boolean> {
    const longest = await this.#deps.lostTails.get(shard)
    if (longest !== undefined && longest.position <= (this.#candidates.get(shard) ?? 0)) return true
    this.#candidates.delete(shard)
    return false
  }
}
