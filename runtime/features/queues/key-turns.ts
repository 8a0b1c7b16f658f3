/**
 * What the coordinator knows of the keys of activities: what waits and runs for each key in each shard, its limits, and
 * whose turn it is. A key goes to the back of the line when it appears and whenever one of its attempts is granted.
 *
 * Shards report only changes, and a key that is at its limit leaves the line until that may have changed. So a round costs
 * time for what it grants, not for what waits. A key is forgotten when it has no attempts and its rate has no effect.
 */

import TinyQueue from 'tinyqueue'
import type { KeyBacklog, QueuedActivity, SyncReply } from '#runtime/core/engine/index.ts'
import { RateLimiter } from './rate-limiter.ts'

/** Decides which attempt begins first. Times are those of `clock.elapsed()`. */
export interface Precedence {
  readonly priority: number
  /** When the key joined the line. `turn` orders the keys that joined at the same time. */
  readonly joinedAt: number
  readonly turn: number
  /** Since when the attempt waits. Decides between the shards of one key. */
  readonly since: number
}

export function comparePrecedence(a: Precedence, b: Precedence): number {
  return a.priority - b.priority || a.joinedAt - b.joinedAt || a.turn - b.turn || a.since - b.since
}

/** A key in its scope (limit-scopes.ts), over all shards and queues. */
interface Key {
  readonly id: string
  running: number
  joinedAt: number
  turn: number
  /** Number of its `ShardKey`s. */
  shards: number
  /** The key's `ShardKey`s that have left their line because of a limit. */
  readonly blocked: Set<ShardKey>
  rate: RateLimiter | undefined
  wakeAt: number | undefined
}

/** A key in one shard. The counts include the grants since its last report. */
interface ShardKey {
  readonly name: string
  readonly key: Key
  readonly line: Line
  waiting: number
  running: number
  since: number
  priorities: number[] | undefined
  /** Its current entry in the line. */
  candidate: Candidate | undefined
}

export interface Candidate extends Precedence {
  readonly of: ShardKey
}

/** The keys of one activity in one shard. */
interface Line {
  readonly activity: QueuedActivity
  readonly keys: Map<string, ShardKey>
  /** Also holds outdated entries until they are skipped. */
  candidates: TinyQueue<Candidate>
}

export class KeyTurns {
  readonly #keys = new Map<string, Key>()
  /** By shard, then by the id of the activity. */
  readonly #lines: readonly Map<string, Line>[]
  readonly #wakes = new TinyQueue<{ readonly at: number; readonly key: Key }>([], (a, b) => a.at - b.at)
  #turn = 0

  constructor(shards: number) {
    this.#lines = Array.from({ length: shards }, () => new Map())
  }

  get size(): number {
    return this.#keys.size
  }

  /** When `wake` has something to do. */
  get wakeAt(): number {
    return this.#wakes.peek()?.at ?? Number.POSITIVE_INFINITY
  }

  /** Takes in the reply of a shard. */
  update(shard: number, { backlogs, isReset }: Omit<SyncReply, 'tasks'>, now: number): void {
    const lines = this.#lines[shard]!
    // The shard begins to report all its keys again. Setting the counts of its known keys to 0 removes them.
    if (isReset === true)
      for (const line of lines.values())
        for (const key of [...line.keys.keys()])
          this.#set(line, { key, waiting: 0, running: 0, waitedMs: 0 }, now)
    for (const { activity, keys = [] } of backlogs) {
      if (keys.length === 0) continue
      const line = lines.getOrInsertComputed(activity.id, () => ({
        activity,
        keys: new Map(),
        candidates: heapOf([]),
      }))
      for (const backlog of keys) this.#set(line, backlog, now)
    }
    for (const [id, line] of lines) if (line.keys.size === 0) lines.delete(id)
  }

  /** Returns the keys whose rates allow a start again to their lines, and forgets idle keys. */
  wake(now: number): void {
    while (this.wakeAt <= now) {
      const { at, key } = this.#wakes.pop()!
      // The key has got another time since this entry was added, or was forgotten.
      if (key.wakeAt !== at) continue
      key.wakeAt = undefined
      this.#review(key, now)
    }
  }

  /** The first key of an activity in a shard that is below its limits. */
  first(shard: number, activity: string, now: number): Candidate | undefined {
    const line = this.#lines[shard]!.get(activity)
    while (line !== undefined && line.candidates.length > 0) {
      // The first entry is removed in three cases. If a newer entry has replaced it, nothing else happens. If its key
      // is at a limit, the key waits in `blocked`. If its key has had a turn in another line, it enters again further
      // back.
      const candidate = line.candidates.peek()!
      const { of } = candidate
      const isCurrent = of.candidate === candidate
      const isBlocked = isCurrent && this.#isBlocked(of, now)
      if (isCurrent && !isBlocked && candidate.turn === of.key.turn) return candidate
      line.candidates.pop()
      if (isBlocked) of.key.blocked.add(of)
      else if (isCurrent) enter(of)
    }
    return undefined
  }

  /** One attempt of the key was granted. */
  granted({ of }: Candidate, now: number): void {
    const { key, line } = of
    of.waiting--
    of.running++
    // A shard reports only the first few priorities of a key. The last of them stands for all further attempts.
    if (of.priorities !== undefined && of.priorities.length > 1) of.priorities.shift()
    key.running++
    key.joinedAt = now
    key.turn = ++this.#turn
    const { perSecond } = limitsOf(line)
    if (perSecond !== undefined) {
      key.rate ??= new RateLimiter()
      key.rate.take(perSecond, now)
    }
    enter(of)
  }

  /** Returns true if the key is at one of its limits. For a rate, it also arranges that the key is woken in time. */
  #isBlocked({ key, line }: ShardKey, now: number): boolean {
    const { concurrency = Number.POSITIVE_INFINITY, perSecond } = limitsOf(line)
    if (key.running >= concurrency) return true
    const nextAt = perSecond === undefined ? now : (key.rate?.nextAt(perSecond) ?? now)
    if (nextAt > now) this.#wakeUp(key, nextAt)
    return nextAt > now
  }

  /**
   * Replaces a key's counts in one line with the reported ones. A report without attempts removes the key from the
   * line.
   */
  #set(line: Line, { key: name, waiting, running, waitedMs, priorities }: KeyBacklog, now: number): void {
    const of = line.keys.get(name) ?? this.#add(line, name, now)
    const { key } = of
    key.running += running - of.running
    of.running = running
    of.waiting = waiting
    of.since = now - waitedMs
    of.priorities = priorities && [...priorities]
    if (waiting + running === 0) {
      line.keys.delete(name)
      key.shards--
    }
    // `#review` enters all of `blocked` into their lines again. Adding `of` makes it renew this entry too.
    key.blocked.add(of)
    this.#review(key, now)
  }

  #add(line: Line, name: string, now: number): ShardKey {
    const { src, scope = src } = line.activity
    const id = JSON.stringify([scope, name])
    const key = this.#keys.get(id) ?? {
      id,
      running: 0,
      joinedAt: now,
      turn: ++this.#turn,
      shards: 0,
      blocked: new Set(),
      rate: undefined,
      wakeAt: undefined,
    }
    this.#keys.set(id, key)
    key.shards++
    const of = {
      name,
      key,
      line,
      waiting: 0,
      running: 0,
      since: now,
      priorities: undefined,
      candidate: undefined,
    }
    line.keys.set(name, of)
    return of
  }

  /**
   * Returns a key's blocked entries to their lines, and forgets the key if it has no attempts and its rate has no
   * effect.
   */
  #review(key: Key, now: number): void {
    for (const of of key.blocked) enter(of)
    key.blocked.clear()
    if (key.shards > 0) return
    if (key.rate !== undefined && key.rate.idleAt > now) return this.#wakeUp(key, key.rate.idleAt)
    key.wakeAt = undefined
    this.#keys.delete(key.id)
  }

  #wakeUp(key: Key, at: number): void {
    if (key.wakeAt !== undefined && key.wakeAt <= at) return
    key.wakeAt = at
    this.#wakes.push({ at, key })
  }
}

/** Replaces the key's entry in its line. */
function enter(of: ShardKey): void {
  const { line, key, since } = of
  const priority = of.priorities?.[0] ?? line.activity.priority ?? 0
  of.candidate = of.waiting > 0 ? { priority, joinedAt: key.joinedAt, turn: key.turn, since, of } : undefined
  if (of.candidate !== undefined) line.candidates.push(of.candidate)
  // Replaced entries stay in the heap, and are swept out once they outnumber the keys.
  if (line.candidates.length > 2 * line.keys.size)
    line.candidates = heapOf(line.candidates.data.filter(candidate => candidate.of.candidate === candidate))
}

function limitsOf({ activity: { throttle } }: Line): Partial<NonNullable<QueuedActivity['throttle']>> {
  return throttle?.isPerKey === true ? throttle : {}
}

function heapOf(candidates: Candidate[]): TinyQueue<Candidate> {
  return new TinyQueue(candidates, comparePrecedence)
}
