/**
 * Gives the inspector the actors of the shards that a member owns now. Its listeners also get the steps of shards that
 * are taken over later, and are notified when a shard leaves.
 */
import type { Address } from '#actors/model/address.ts'
import type { Journal } from '#actors/ports/journal.ts'
import type { ActorInstance, FollowedStep } from '#runtime/core/engine/index.ts'
import type { Shard } from '#runtime/core/shard/shard-service.ts'
import { type InspectQuery, type InspectSource, listIn } from '../../inspector-options.ts'

type Listener = (step: FollowedStep) => void
type LeaveListener = Parameters<InspectSource['onLeave']>[0]

export class MemberActors implements InspectSource {
  readonly #shardOf: (address: Address) => number
  readonly #shards = new Map<number, Shard>()
  readonly #listeners = new Set<Listener>()
  readonly #leaveListeners = new Set<LeaveListener>()
  readonly #unfollow = new Map<number, () => void>()

  constructor(shardOf: (address: Address) => number) {
    this.#shardOf = shardOf
  }

  /** The number of shards. */
  get shards(): number {
    return this.#shards.size
  }

  get mayBeOutdated(): boolean {
    return [...this.#shards.values()].some(({ host }) => !host.isOver && !host.isStillOwned)
  }

  add(number: number, shard: Shard): void {
    this.#shards.set(number, shard)
    this.#follow(number, shard)
  }

  remove(number: number): void {
    this.#shards.delete(number)
    this.#leave(number)
    for (const listener of this.#leaveListeners) listener(address => this.#shardOf(address) === number)
  }

  read(address: Address): ActorInstance | undefined {
    return this.#at(address)?.host.read(address)
  }

  list(query: InspectQuery, limit: number): readonly Address[] {
    const running = [...this.#shards.values()].filter(shard => !shard.host.isOver)
    return running
      .flatMap(shard => listIn(shard, query, limit))
      .sort()
      .slice(0, limit)
  }

  journalOf(address: Address): Journal | undefined {
    return this.#at(address)?.journal
  }

  onEveryStep(listener: Listener): () => void {
    this.#listeners.add(listener)
    for (const [number, shard] of this.#shards) this.#follow(number, shard)
    return () => {
      this.#listeners.delete(listener)
      if (this.#listeners.size === 0) for (const number of [...this.#unfollow.keys()]) this.#leave(number)
    }
  }

  onLeave(listener: LeaveListener): () => void {
    this.#leaveListeners.add(listener)
    return () => {
      this.#leaveListeners.delete(listener)
    }
  }

  /** Undefined while another member owns the actor's shard. */
  #at(address: Address): Shard | undefined {
    const shard = this.#shards.get(this.#shardOf(address))
    return shard?.host.isOver === false ? shard : undefined
  }

  /** Passes a shard's steps on to the listeners. While there are no listeners, no shard is followed. */
  #follow(number: number, shard: Shard): void {
    if (this.#listeners.size === 0) return
    this.#leave(number)
    const notify = (step: FollowedStep) => {
      for (const listener of this.#listeners) listener(step)
    }
    this.#unfollow.set(number, shard.host.followers.onEveryStep(notify))
  }

  #leave(number: number): void {
    this.#unfollow.get(number)?.()
    this.#unfollow.delete(number)
  }
}
