/**
 * After a log was lost and recreated, each shard continues from the longest journal on any member. So no shard is owned until all
 * members had time to join; then the member with the longest journal takes it over, whether it should own the shard or not. A shorter
 * journal cannot be distinguished from a complete one, so no other member may own the shard before that one has written to the new log.
 */
import type { Clock } from '../../actors/clock.js'
import type { Limits } from '../../actors/limits.js'
import type { ClusterLayout } from '../../cluster/index.js'

export class RecreatedLog {
  readonly #clock: Clock
  /** Time on the steady clock from which shards may be owned, in ms. */
  readonly #ownedFrom: number

  constructor(
    { incarnation, journalAgeMs }: Pick<ClusterLayout, 'incarnation' | 'journalAgeMs'>,
    { clock, limits }: { readonly clock: Clock; readonly limits: Limits },
  ) {
    this.#clock = clock
    this.#ownedFrom = incarnation === 1 ? 0 : clock.elapsed() - journalAgeMs + limits.logRemadeWaitMs
  }

  /** Whether members with longer journals may still join. */
  get isWaiting(): boolean {
    return this.#clock.elapsed() < this.#ownedFrom
  }

  /** Calls `listener` once shards may be owned. Returns a function that cancels it. */
  onReady(listener: () => void): () => void {
    return this.#clock.after(Math.max(0, this.#ownedFrom - this.#clock.elapsed()), listener)
  }

  /** Whether this member may take over a shard without an owner because its journal is from the former log. */
  isLeftTo(shard: { readonly isOfEarlierLog: boolean } | undefined): boolean {
    return !this.isWaiting && shard?.isOfEarlierLog === true
  }
}
