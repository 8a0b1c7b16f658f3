/**
 * The attempts of one activity in one shard by key and priority, and which keys have changed since they were last
 * reported to the coordinator. A key without attempts is forgotten.
 *
 * When too many attempts wait, the longest backlogs are cut, so that every key keeps its first attempts in memory.
 */

import TinyQueue from 'tinyqueue'
import type { KeyBacklog } from '../../engine/ports/queues.js'

/** How many priorities of a key are reported. If more are granted in one sync, they count with the last one. */
const PRIORITIES_MAX = 32

interface Rank {
  readonly priority: number
  /** Since when it waits, in ms since 1970. */
  readonly since: number
}

export interface Offer extends Rank {
  readonly key: string
  /** Orders attempts of the same rank. */
  readonly number: number
  /** Undefined once it is removed. */
  readonly state: string | undefined
}

interface Key<Attempt> {
  /** Also holds attempts that no longer wait, until they are skipped. */
  offers: TinyQueue<Attempt>
  waiting: number
  running: number
  /** The best attempt that is only in the journal, and the number of waiting ones at which the journal is read again. */
  cut?: { readonly at: Rank; readonly refillAt: number } | undefined
}

export class KeyedOffers<Attempt extends Offer> {
  /** Whether a key that was cut is running out of attempts. */
  wantsRefill = false
  readonly #keys = new Map<string, Key<Attempt>>()
  readonly #changed = new Set<string>()
  readonly #hasPriorities: boolean

  constructor(hasPriorities: boolean) {
    this.#hasPriorities = hasPriorities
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

  /** An attempt does not pass one of its key that was cut. */
  admits(name: string, rank: Rank): boolean {
    const cut = this.#keys.get(name)?.cut
    return cut === undefined || compareRanks(rank, cut.at) < 0
  }

  /** Called after the attempt's state has changed. */
  update(attempt: Attempt, before: string | undefined): void {
    const key = this.#keys.get(attempt.key) ?? { offers: heapOf<Attempt>([]), waiting: 0, running: 0 }
    if (before !== undefined) key[before === 'waiting' ? 'waiting' : 'running']--
    if (attempt.state !== undefined) key[isWaiting(attempt) ? 'waiting' : 'running']++
    if (isWaiting(attempt)) key.offers.push(attempt)
    if (key.offers.length > 2 * key.waiting) key.offers = heapOf(key.offers.data.filter(isWaiting))
    if (key.cut !== undefined && key.waiting <= key.cut.refillAt) this.wantsRefill = true
    if (key.waiting + key.running > 0) this.#keys.set(attempt.key, key)
    else this.#keys.delete(attempt.key)
    this.#changed.add(attempt.key)
  }

  /** Chooses the attempts to remove so that `kept` remain: first each key's best one stays, then its second best, and so on. */
  cutTo(kept: number): Attempt[] {
    const ranked = [...this.#keys.values()]
      .flatMap(key =>
        key.offers.data
          .filter(isWaiting)
          .sort(compare)
          .map((attempt, index) => ({ key, attempt, index })),
      )
      .sort((a, b) => a.index - b.index || compare(a.attempt, b.attempt))
    const removed = ranked.slice(kept)
    // Backwards, so that each key ends with the best of its removed attempts.
    for (const { key, attempt, index } of removed.toReversed())
      key.cut = index === 0 ? undefined : { at: attempt, refillAt: Math.floor(index / 2) }
    return removed.map(({ attempt }) => attempt)
  }

  /** Called when a scan begins that finds all attempts that were cut. */
  refill(): void {
    this.wantsRefill = false
    for (const key of this.#keys.values()) key.cut = undefined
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

function compareRanks(a: Rank, b: Rank): number {
  return a.priority - b.priority || a.since - b.since
}

function compare(a: Offer, b: Offer): number {
  return compareRanks(a, b) || a.number - b.number
}
