/**
 * The actors in memory, as last committed. Bounded: the one unused longest goes first, or nearly that. An actor that is not
 * here is activated from its record, which is always current: passivating one costs nothing. The shards of one process
 * have equal shares of the bound; who has more than his since others came gives it back as he goes on.
 */
import type { Address } from '../../../actors/address.js'
import { toErrorValue } from '../../../actors/codec.js'
import { SetupError } from '../../../actors/errors.js'
import type { Journal } from '../../../actors/journal.js'
import type { Limits } from '../../../actors/limits.js'
import type { ShardHostOptions } from '../shard-host-options.js'
import { type ActorInstance, revive } from '../step/actor-instance.js'
import type { Bindings } from '../step/bindings.js'
import { foldOnto } from './history.js'

interface Held {
  /** Undefined once it is held no more: what a map leaves behind when it grows must not keep a life alive. */
  instance: ActorInstance | undefined
  usedAt: number
  /** When it was last used, as it was given its place in the order of going. */
  placedAt: number
}

export class ActorCache {
  /** In the order in which they go; one that was used since it got its place is given another first. */
  readonly #held = new Map<Address, Held>()
  readonly #journal: Journal
  readonly #bindings: Bindings
  readonly #limits: Limits
  /** Looks for an actor that found it here, and those that had to ask the journal. */
  hits = 0
  misses = 0
  readonly #hosts: () => number
  /** How many it may hold, as it was when a commit was last made. */
  #share: number

  /** @param hosts how many shards are stepped in the process now, each with a cache like this. */
  constructor(journal: Journal, bindings: Bindings, limits: Limits, hosts: () => number = () => 1) {
    this.#journal = journal
    this.#bindings = bindings
    this.#limits = limits
    this.#hosts = hosts
    this.#share = this.#shareNow()
  }

  /**
   * The actor as last committed, or undefined when it was never born.
   * @throws UnavailableError when its version is not here; SetupError `JournalCorrupt` when no copy of it is whole.
   */
  get(address: Address, now: number): ActorInstance | undefined {
    const held = this.#held.get(address)
    if (held?.instance !== undefined) {
      this.hits++
      held.usedAt = now
      return held.instance
    }
    this.misses++
    const instance = this.#activate(address)
    if (instance === undefined) return undefined
    // Without ended children in it, retention need not search the cache for those of a removed root.
    if (instance.record.status === 'active' || instance.record.child === undefined) this.put(instance, now)
    return instance
  }

  /**
   * An actor as a commit made it. One that has ended is hardly asked for again: it is read again should it be.
   * Kept, those that ended would be most of what the collector carries (measured: a command with 20,000 kept 35 µs, with 1,000 29 µs).
   */
  committed(instance: ActorInstance, now: number): void {
    if (instance.record.status === 'active') this.put(instance, now)
    else this.forgetState(instance.record.address)
  }

  put(instance: ActorInstance, now: number): void {
    const { address } = instance.record
    const held = this.#held.get(address)
    if (held !== undefined) {
      held.instance = instance
      held.usedAt = now
      return
    }
    this.#held.set(address, { instance, usedAt: now, placedAt: now })
    // Two for one, as long as it holds too many.
    for (let leavers = 0; leavers < 2 && this.#held.size > this.#share; leavers++) this.#makeRoom()
  }

  /** The actor is no longer kept, nor those below it. */
  drop(address: Address): void {
    for (const held of [...this.#held.keys()])
      if (held === address || held.startsWith(`${address}/`)) this.forgetState(held)
  }

  /** The actor alone is no longer kept: its record is read again. */
  forgetState(address: Address): void {
    const held = this.#held.get(address)
    if (held === undefined) return
    held.instance = undefined
    this.#held.delete(address)
  }

  /** Passivates what is idle too long. */
  sweep(now: number): void {
    this.#share = this.#shareNow()
    const usedSince = now - this.#limits.idleMsMax
    for (const [address, held] of this.#held) {
      if (held.placedAt >= usedSince) return
      this.#held.delete(address)
      if (held.usedAt >= usedSince) this.#place(address, held)
    }
  }

  /** One that was not used since it got its place goes; where all are busy, the one unused longest of a few. */
  #makeRoom(): void {
    let looks = 0
    let leaver: { readonly address: Address; readonly usedAt: number } | undefined
    for (const [address, held] of this.#held) {
      this.#held.delete(address)
      if (held.usedAt === held.placedAt) return
      this.#place(address, held)
      if (leaver === undefined || held.usedAt < leaver.usedAt) leaver = { address, usedAt: held.usedAt }
      if (++looks >= this.#limits.evictionLooksMax) break
    }
    if (leaver !== undefined) this.forgetState(leaver.address)
  }

  #shareNow(): number {
    return Math.max(1, Math.floor(this.#limits.activeActorsMax / Math.max(1, this.#hosts())))
  }

  #place(address: Address, held: Held): void {
    held.placedAt = held.usedAt
    this.#held.set(address, held)
  }

  get size(): number {
    return this.#held.size
  }

  #activate(address: Address): ActorInstance | undefined {
    const stored = this.#journal.read(address)
    if (stored === undefined) return undefined
    const instance = revive(stored.record, this.#bindings.of(stored.record))
    if (stored.stale === undefined) return instance
    const folded = foldOnto(instance, stored.stale.seq, this.#journal, this.#bindings, this.#limits)
    if (folded.record.seq !== stored.stale.seq)
      throw new SetupError(
        'JournalCorrupt',
        `${address}: its record is damaged (${stored.stale.reason}) and its history ends at ${folded.record.seq}, expected ${stored.stale.seq}`,
        { address },
      )
    return folded
  }
}

/** The actor as last committed; undefined when never born, or, with a word of it, when it cannot be activated here. */
export function activated(
  cache: ActorCache,
  address: Address,
  { clock, logger }: Pick<ShardHostOptions, 'clock' | 'logger'>,
): ActorInstance | undefined {
  try {
    return cache.get(address, clock.now())
  } catch (error) {
    logger.warn({ actor: address, error: toErrorValue(error) }, 'an actor cannot be activated')
    return undefined
  }
}
