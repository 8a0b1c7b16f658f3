/**
 * Keeps the attempts of one activity in one shard by key and priority, and knows which keys have changed since they
 * were last reported to the coordinator. A key without attempts is forgotten.
 *
 * When too many attempts wait, the longest backlogs are cut, so that every key keeps its first attempts. The others
 * wait in the *overflow*. A key is *low* when it is running out of attempts in memory and should get some back.
 *
 * Invariant: a key with attempts in the overflow is low, or has more waiting attempts than its `refillAt`.
 */

import TinyQueue from 'tinyqueue'
import { OfferOverflow, type Place, type StoredPlace } from '#journal/sqlite/offer-overflow.ts'
import type { KeyBacklog } from '#runtime/core/engine/index.ts'

/** How many priorities of a key are reported. If more are granted in one sync, they count with the last one. */
const PRIORITIES_MAX = 32

export interface Offer extends Place {
  /** Undefined once it is removed. */
  readonly state: string | undefined
}

interface Key<Attempt> {
  /** Also holds attempts that no longer wait, until they are skipped. */
  offers: TinyQueue<Attempt>
  waiting: number
  running: number
  /** Set if the key has attempts in the overflow: the number of waiting attempts at which some are taken back. */
  refillAt: number | undefined
}

interface LowKey {
  readonly name: string
  /** The priority of the key's first attempt in the overflow. */
  readonly priority: number
  readonly turn: number
}

export class KeyedOffers<Attempt extends Offer> {
  readonly #keys = new Map<string, Key<Attempt>>()
  readonly #changed = new Set<string>()
  readonly #overflow = new OfferOverflow()
  /** Keys with attempts in the overflow that are running out of others. */
  readonly #low = new Map<string, LowKey>()
  /** The order in which low keys are refilled. It also holds removed entries until they are skipped. */
  readonly #refills = new TinyQueue<LowKey>([], (a, b) => a.priority - b.priority || a.turn - b.turn)
  #turns = 0
  readonly #hasPriorities: boolean
  /** How many attempts remain after a cut. */
  readonly #kept: number
  /** The number of keys that have a waiting attempt in memory. */
  #waitingKeys = 0

  constructor(hasPriorities: boolean, offersMax: number) {
    this.#hasPriorities = hasPriorities
    // A quarter of the space is freed at once, since choosing what to remove sorts all attempts.
    this.#kept = Math.ceil(0.75 * offersMax)
  }

  get overflowed(): number {
    return this.#overflow.size
  }

  get wantsRefill(): boolean {
    return this.#low.size > 0 && this.#waitingKeys < this.#kept
  }

  get size(): number {
    return this.#keys.size
  }

  get unreported(): number {
    return this.#changed.size
  }

  first(name: string): Attempt | undefined {
    const offers = this.#keys.get(name)?.offers
    while (offers !== undefined && offers.length > 0 && !isWaiting(offers.peek()!)) offers.pop()
    return offers?.peek()
  }

  /**
   * Returns true if a new attempt may be kept in memory, and otherwise puts it into the overflow. An attempt must not
   * pass those of its own key that are in the overflow, and a new key must not pass the keys that were cut.
   */
  admits(attempt: Attempt): boolean {
    if (this.#overflow.size === 0) return true
    const [first] = this.#overflow.first(attempt.key, 1)
    // If the key has attempts in the overflow, the new one stays only if it ranks before them all. If it has none
    // there, the new one stays unless the memory is full of keys, a key that was cut waits with the same or a better
    // priority, and the attempt's own key has nothing waiting in memory.
    if (first === undefined) {
      const next = this.#nextLow()
      const isFull =
        this.#waitingKeys >= this.#kept && next !== undefined && attempt.priority >= next.priority
      if (!isFull || this.first(attempt.key) !== undefined) return true
      this.#markLow(attempt.key, attempt)
    } else if (compare(attempt, first) < 0) return true
    this.#overflow.add(attempt)
    return false
  }

  /** Called after the attempt's state has changed. */
  update(attempt: Attempt, before: string | undefined): void {
    const key = this.#keys.get(attempt.key) ?? {
      offers: heapOf<Attempt>([]),
      waiting: 0,
      running: 0,
      refillAt: undefined,
    }
    const wasWaiting = key.waiting > 0
    // An attempt that is set aside counts as neither waiting nor running. Every state but `waiting` counts as running.
    if (before !== undefined && before !== 'setAside') key[before === 'waiting' ? 'waiting' : 'running']--
    if (attempt.state !== undefined && attempt.state !== 'setAside')
      key[isWaiting(attempt) ? 'waiting' : 'running']++
    if (isWaiting(attempt)) key.offers.push(attempt)
    if (key.offers.length > 2 * key.waiting) key.offers = heapOf(key.offers.data.filter(isWaiting))
    this.#waitingKeys += Number(key.waiting > 0) - Number(wasWaiting)
    if (key.refillAt !== undefined && key.waiting <= key.refillAt && !this.#low.has(attempt.key))
      this.#markLow(attempt.key, this.#overflow.first(attempt.key, 1)[0])
    if (key.waiting + key.running > 0) this.#keys.set(attempt.key, key)
    else this.#keys.delete(attempt.key)
    this.#changed.add(attempt.key)
  }

  /**
   * Moves attempts to the overflow, and returns them. Each key's best attempt stays, then each key's second best, and
   * so on until the space is used.
   */
  cut(): Attempt[] {
    const ranked = [...this.#keys.values()]
      .flatMap(key =>
        key.offers.data
          .filter(isWaiting)
          .sort(compare)
          .map((attempt, index) => ({ key, attempt, index })),
      )
      .sort((a, b) => a.index - b.index || compare(a.attempt, b.attempt))
    const removed = ranked.slice(this.#kept)
    // Backwards, so that each key ends with the best of its removed attempts.
    for (const { key, attempt, index } of removed.toReversed()) {
      this.#overflow.add(attempt)
      // The key keeps `index` attempts in memory, and becomes low when half of those are left.
      key.refillAt = Math.floor(index / 2)
      const low = this.#low.get(attempt.key)
      if (low !== undefined && attempt.priority < low.priority) this.#markLow(attempt.key, attempt)
    }
    return removed.map(({ attempt }) => attempt)
  }

  /** Takes up to `max` attempts out of the overflow. @param restore adds the attempt again, unless it has ended */
  refill(max: number, restore: (place: StoredPlace) => void): void {
    // Each low key is filled up to an equal share of the space.
    const share = Math.max(1, Math.floor(this.#kept / (this.#waitingKeys + this.#low.size)))
    let left = max
    for (let low = this.#nextLow(); low !== undefined; low = this.#nextLow()) {
      const { name } = low
      if (left <= 0 || !this.wantsRefill) return
      const count = Math.min(left, Math.max(1, share - (this.#keys.get(name)?.waiting ?? 0)))
      // The extra place shows whether the key has more in the overflow, and with which priority.
      const places = this.#overflow.first(name, count + 1)
      for (const place of places.slice(0, count)) {
        restore(place)
        this.#overflow.remove(place)
      }
      left -= places.length
      const hasMore = places.length > count
      const key = this.#keys.get(name)
      if (key !== undefined) key.refillAt = hasMore ? Math.floor(share / 2) : undefined
      this.#low.delete(name)
      if ((key?.waiting ?? 0) <= share / 2) this.#markLow(name, places[count])
    }
  }

  /**
   * Lines a key up for a refill.
   * @param first the key's first attempt in the overflow; if there is none, nothing happens
   */
  #markLow(name: string, first: StoredPlace | undefined): void {
    if (first === undefined) return
    const low = { name, priority: first.priority, turn: this.#turns++ }
    this.#low.set(name, low)
    this.#refills.push(low)
  }

  #nextLow(): LowKey | undefined {
    for (let low = this.#refills.peek(); low !== undefined; low = this.#refills.peek()) {
      if (this.#low.get(low.name) === low) return low
      this.#refills.pop()
    }
    return undefined
  }

  /** The next reports will contain every key. */
  reportAllAgain(): void {
    for (const name of this.#keys.keys()) this.#changed.add(name)
  }

  /** Reports the keys in `required`, and up to `max` other keys that have changed. */
  report(now: number, required: Iterable<string>, max: number): KeyBacklog[] {
    const names = new Set(required)
    const size = names.size + max
    for (const name of this.#changed) {
      if (names.size >= size) break
      names.add(name)
    }
    return Array.from(names, name => {
      this.#changed.delete(name)
      const { waiting = 0, running = 0 } = this.#keys.get(name) ?? {}
      const waitedMs = Math.max(0, now - (this.first(name)?.since ?? now))
      const backlog = { key: name, waiting, running, waitedMs }
      return this.#hasPriorities && waiting > 0 ? { ...backlog, priorities: this.#priorities(name) } : backlog
    })
  }

  /**
   * Returns the priorities of a key's first attempts. A heap can be read in order only by popping, so they are pushed
   * back.
   */
  #priorities(name: string): number[] {
    const { offers } = this.#keys.get(name)!
    const best: Attempt[] = []
    while (best.length < PRIORITIES_MAX && this.first(name) !== undefined) best.push(offers.pop()!)
    for (const attempt of best) offers.push(attempt)
    return best.map(({ priority }) => priority)
  }
}

function isWaiting({ state }: Offer): boolean {
  return state === 'waiting'
}

function heapOf<Attempt extends Offer>(attempts: Attempt[]): TinyQueue<Attempt> {
  return new TinyQueue(attempts, compare)
}

function compare(a: StoredPlace, b: StoredPlace): number {
  return (
    a.priority - b.priority ||
    a.since - b.since ||
    a.offeredIn - b.offeredIn ||
    a.token.epoch - b.token.epoch ||
    a.token.task - b.token.task
  )
}
