/**
 * The attempts of one shard that wait in a queue or count towards a limit: an index in memory on committed records. It is
 * filled by a scan of the actors with pending work and updated after each commit.
 *
 * At most `queueOffersMax` waiting attempts of an activity are kept. The others are read by further scans, which pause while
 * that limit is reached, so a long backlog is read about once.
 */

import { isQueued, queueOptions } from '../../../actors/contract/queues.js'
import type { Address } from '../../../actors/model/address.js'
import type { InvocationToken } from '../../../actors/model/command.js'
import type { ActivityPolicy } from '../../../actors/model/logic.js'
import type { Invocation, Task } from '../../../actors/model/record.js'
import type { StoredRecord, WorkCursor } from '../../../actors/ports/journal.js'
import type { Backlog, QueuedActivity } from '../../engine/shared/queues.js'
import type { ShardHostOptions } from '../../engine/shared/shard-host-options.js'
import { type ActorWork, policyOf } from '../../engine/step/lost-attempts.js'
import { Queue } from '../../util/queue.js'

/** Records read in one turn of the event loop. */
const SCAN_PAGE = 250

type State = 'waiting' | 'claiming' | 'local' | 'leased' | 'handedOff'

export interface IndexedAttempt {
  readonly token: InvocationToken
  readonly group: Group
  /** Since when it waits, in ms since 1970. */
  readonly since: number
  readonly trace: string | undefined
  /** Undefined once it is removed. */
  state: State | undefined
}

/** The attempts of one activity. */
interface Group {
  readonly activity: QueuedActivity
  /** Oldest first. Also holds removed attempts until they are skipped. */
  readonly offers: Queue<IndexedAttempt>
  readonly counts: Record<State, number>
  /** Whether an attempt was left out since the last scan began. */
  hasOverflowed: boolean
  cursor: WorkCursor | undefined
}

type IndexOptions = Pick<ShardHostOptions, 'journal' | 'bindings' | 'clock' | 'limits' | 'time' | 'queues'>

export class QueueIndex {
  readonly #options: IndexOptions
  readonly #read: (address: Address) => ActorWork | undefined
  readonly #groups = new Map<string, Group>()
  readonly #actors = new Map<Address, readonly IndexedAttempt[]>()
  #firstScan: WorkCursor | undefined
  /** Grows with every change. */
  revision = 0

  constructor(options: IndexOptions, read: (address: Address) => ActorWork | undefined) {
    this.#options = options
    this.#read = read
    this.#firstScan = options.journal.pendingWork()
  }

  get isComplete(): boolean {
    return this.#firstScan === undefined
  }

  count(state: State): number {
    let count = 0
    for (const { counts } of this.#groups.values()) count += counts[state]
    return count
  }

  backlogs(): Backlog[] {
    const now = this.#options.clock.now()
    return Array.from(this.#groups.values(), group => {
      const { waiting, claiming, local, leased, handedOff } = group.counts
      const waitedMs = Math.max(0, now - (firstOffer(group)?.since ?? now))
      return {
        activity: group.activity,
        waiting,
        waitedMs,
        leased,
        running: claiming + local + leased + handedOff,
      }
    })
  }

  /** The next waiting attempt of an activity. It counts as running from now on. */
  take(activity: string): IndexedAttempt | undefined {
    const group = this.#groups.get(activity)
    const attempt = group && firstOffer(group)
    if (attempt === undefined) return undefined
    attempt.group.offers.shift()
    this.#set(attempt, 'claiming')
    return attempt
  }

  /** For an attempt whose claim has ended without a change of its record. */
  putBack(attempt: IndexedAttempt): void {
    if (attempt.state === 'claiming') this.#set(attempt, 'waiting')
  }

  /** Updates the index to a committed record. @param scanned the group for which a scan has found it. */
  note(actor: ActorWork, scanned?: Group): void {
    const { address, invocations } = actor.record
    const before = this.#actors.get(address)
    if (before === undefined && invocations.length === 0) return
    const known = before && new Map(before.map(one => [`${one.token.epoch}.${one.token.task}`, one]))
    const attempts: IndexedAttempt[] = []
    for (const invocation of invocations) {
      const policy = policyOf(actor, invocation)
      if (policy === undefined || !(isQueued(policy) || invocation.tasks.some(isOffered))) continue
      const group = this.#groupOf(invocation.src, policy)
      for (const [index, task] of invocation.tasks.entries()) {
        const state = stateOf(task, actor)
        if (state === undefined) continue
        const key = `${invocation.epoch}.${index}`
        const old = known?.get(key)
        if (old?.group === group && isUnchanged(old, state, task, actor)) {
          known!.delete(key)
          attempts.push(old)
        } else if (state === 'waiting' && !this.#admits(group, scanned)) group.hasOverflowed = true
        else attempts.push(this.#add(actor, invocation, index, group, state))
      }
    }
    for (const old of known?.values() ?? []) this.#set(old, undefined)
    if (attempts.length > 0) this.#actors.set(address, attempts)
    else if (before !== undefined) this.#actors.delete(address)
  }

  /** While attempts are left out, new ones do not pass them. */
  #admits(group: Group, scanned: Group | undefined): boolean {
    if (group.counts.waiting >= this.#options.limits.queueOffersMax) return false
    return group === scanned || !(group.hasOverflowed || group.cursor !== undefined)
  }

  #add(
    { record }: ActorWork,
    invocation: Invocation,
    task: number,
    group: Group,
    state: State,
  ): IndexedAttempt {
    const { id, epoch, startedAt, trace, tasks } = invocation
    const { attempt, dueAt = startedAt } = tasks[task]!
    const token = { actor: record.address, incarnation: record.incarnation, id, epoch, task, attempt }
    const since = this.#options.time === 'event' ? this.#options.clock.now() : dueAt
    const added: IndexedAttempt = { token, group, since, trace, state: undefined }
    this.#set(added, state)
    return added
  }

  #set(attempt: IndexedAttempt, state: State | undefined): void {
    const { counts, offers } = attempt.group
    if (attempt.state !== undefined) counts[attempt.state]--
    if (state !== undefined) counts[state]++
    attempt.state = state
    this.revision++
    if (state !== 'waiting') return
    offers.push(attempt)
    if (offers.size > 2 * counts.waiting + SCAN_PAGE)
      offers.replace(offers.toArray().filter(one => one.state === 'waiting'))
  }

  #groupOf(src: string, { queue, throttle: own }: ActivityPolicy): Group {
    const id = JSON.stringify([src, queue, own])
    let group = this.#groups.get(id)
    if (group === undefined) {
      const throttle = own && { ...own, key: own.key ?? src }
      group = {
        activity: { id, src, queue, queueOptions: queueOptions(this.#options.queues, queue), throttle },
        offers: new Queue(),
        counts: { waiting: 0, claiming: 0, local: 0, leased: 0, handedOff: 0 },
        hasOverflowed: false,
        cursor: undefined,
      }
      this.#groups.set(id, group)
    }
    return group
  }

  get wantsScan(): boolean {
    return this.#firstScan !== undefined || this.#toRefill() !== undefined
  }

  #toRefill(): Group | undefined {
    const half = this.#options.limits.queueOffersMax / 2
    for (const group of this.#groups.values())
      if ((group.hasOverflowed || group.cursor !== undefined) && group.counts.waiting <= half) return group
    return undefined
  }

  /** Reads one page of records. */
  scan(): void {
    if (this.#firstScan !== undefined) {
      if (this.#readPage(this.#firstScan, SCAN_PAGE)) return
      this.#firstScan = undefined
      this.revision++
      // The scan was in the order of addresses.
      for (const { offers } of this.#groups.values())
        offers.replace([...offers.toArray()].sort((a, b) => a.since - b.since))
      return
    }
    const group = this.#toRefill()
    if (group === undefined) return
    if (group.cursor === undefined) group.hasOverflowed = false
    group.cursor ??= this.#options.journal.pendingWork()
    const space = this.#options.limits.queueOffersMax - group.counts.waiting
    if (!this.#readPage(group.cursor, Math.min(SCAN_PAGE, space), group)) group.cursor = undefined
  }

  /** False at the end. */
  #readPage(cursor: WorkCursor, size: number, group?: Group): boolean {
    const page = cursor.next(size)
    for (const stored of page) {
      const actor = this.#actorOf(stored)
      if (actor !== undefined) this.note(actor, group)
    }
    return page.length > 0
  }

  #actorOf({ record, stale }: StoredRecord): ActorWork | undefined {
    try {
      return stale === undefined
        ? { record, binding: this.#options.bindings.of(record) }
        : this.#read(record.address)
    } catch {
      // Its version is not registered, which the scan for pending work logs.
      return undefined
    }
  }
}

function firstOffer({ offers }: Group): IndexedAttempt | undefined {
  while (offers.size > 0 && offers.first!.state !== 'waiting') offers.shift()
  return offers.first
}

function isOffered({ state }: Task): boolean {
  return state === 'offered'
}

function stateOf({ state, lease }: Task, { record }: ActorWork): State | undefined {
  if (state === 'offered') return record.quarantine === undefined ? 'waiting' : undefined
  if (state === 'elsewhere') return lease === undefined ? 'handedOff' : 'leased'
  return state === 'ready' || state === 'started' ? 'local' : undefined
}

function isUnchanged(old: IndexedAttempt, state: State, task: Task, { record }: ActorWork): boolean {
  if (old.token.attempt !== task.attempt || old.token.incarnation !== record.incarnation) return false
  return old.state === state || (old.state === 'claiming' && state === 'waiting')
}
