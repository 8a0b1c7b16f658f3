/**
 * Decides which waiting attempts begin, and where: it matches the backlogs of all shards with the polls of workers, within
 * the limits of queues and activities. There is one in a cluster. It stores nothing: a new one asks the shards, whose records
 * hold every offer and lease.
 *
 * Invariants: a shard has one sync in flight; grants count as running until their shard has replied again; nothing under a
 * concurrency limit is granted before every shard has reported all that runs there.
 */

import type { LeasedTask } from '../../../actors/contract/queues.js'
import type { Limits } from '../../../actors/limits/limits.js'
import type { Clock } from '../../../actors/ports/clock.js'
import type {
  Backlog,
  Grant,
  PollRequest,
  QueuedActivity,
  SyncReply,
  SyncRequest,
} from '../../engine/shared/queues.js'
import type { HostLogger } from '../../util/default-logger.js'
import { type Poll, WORKER_IDLE_MS, Workers } from './workers.js'

export interface CoordinatorDeps {
  readonly shards: number
  readonly clock: Clock
  readonly limits: Limits
  readonly logger: HostLogger
  sync(shard: number, request: SyncRequest): Promise<SyncReply>
}

interface ShardView {
  readonly number: number
  reply: Omit<SyncReply, 'tasks'> | undefined
  repliedAt: number
  /** Made since that reply. */
  grants: { readonly activity: QueuedActivity; readonly count: number; readonly poll: Poll | undefined }[]
  state: 'idle' | 'syncing' | 'failed'
  isStale: boolean
}

interface Limit {
  readonly key: string
  readonly concurrency: number
  readonly perSecond: number
}

/** One pass over all backlogs. */
interface Round {
  readonly now: number
  readonly isComplete: boolean
  /** By the keys of limits. */
  readonly running: Map<string, number>
  /** When time alone may allow more. */
  wakeAt: number
}

const NONE = Number.POSITIVE_INFINITY

export class Coordinator {
  readonly #deps: CoordinatorDeps
  readonly #shards: readonly ShardView[]
  readonly #workers: Workers
  readonly #rates = new Map<string, RateLimiter>()
  /** Ids of the activities whose missing worker was logged. */
  readonly #logged = new Set<string>()
  readonly #startedAt: number
  #cancelTimer: (() => void) | undefined
  #isScheduled = false
  #isClosed = false

  constructor(deps: CoordinatorDeps) {
    this.#deps = deps
    this.#startedAt = deps.clock.elapsed()
    this.#workers = new Workers(deps.clock, deps.limits)
    this.#shards = Array.from({ length: deps.shards }, (_, number) => ({
      number,
      reply: undefined,
      repliedAt: this.#startedAt,
      grants: [],
      state: 'idle',
      isStale: true,
    }))
  }

  poll(request: PollRequest): Promise<readonly LeasedTask[]> {
    this.#schedule()
    return this.#workers.open(request)
  }

  /** A shard with waiting attempts repeats this, which also refreshes the shards that may be holding them back. */
  changed(shard: number): void {
    const old = this.#deps.clock.elapsed() - this.#deps.limits.queueRefreshMs
    for (const view of this.#shards)
      if (view.number === shard || (view.repliedAt <= old && !isEmpty(view))) view.isStale = true
    this.#schedule()
  }

  close(): void {
    this.#isClosed = true
    this.#cancelTimer?.()
    this.#workers.close()
  }

  /** One round for all changes of a commit. */
  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    void Promise.resolve().then(() => {
      this.#isScheduled = false
      if (!this.#isClosed) this.#match()
    })
  }

  #match(): void {
    const round = this.#newRound()
    const candidates = this.#shards
      .filter(view => view.state === 'idle' && view.reply?.isComplete)
      .flatMap(view =>
        view.reply!.backlogs.map(backlog => ({ view, backlog, since: view.repliedAt - backlog.waitedMs })),
      )
      .filter(({ backlog }) => backlog.waiting > 0)
      .sort((a, b) => a.since - b.since)
    for (const { view, backlog } of candidates) this.#serve(view, backlog, round)
    for (const view of this.#shards) {
      const hasGrants = view.state === 'idle' && view.grants.length > 0
      if (hasGrants || (view.isStale && view.state !== 'syncing')) void this.#sync(view)
    }
    this.#cancelTimer?.()
    this.#cancelTimer =
      round.wakeAt === NONE
        ? undefined
        : this.#deps.clock.after(Math.ceil(round.wakeAt - round.now), () => this.#schedule())
  }

  #newRound(): Round {
    const isComplete = this.#shards.every(({ reply }) => reply?.isComplete)
    const round: Round = { now: this.#deps.clock.elapsed(), isComplete, running: new Map(), wakeAt: NONE }
    for (const view of this.#shards) {
      this.#noteLeases(view)
      for (const { activity, running } of view.reply?.backlogs ?? []) this.#count(activity, running, round)
      for (const { activity, count } of view.grants) this.#count(activity, count, round)
    }
    return round
  }

  /** A worker that holds a lease is connected, though it may not poll. */
  #noteLeases({ reply }: ShardView): void {
    for (const { activity, leased } of reply?.backlogs ?? [])
      if (leased > 0 && activity.queue !== undefined) this.#workers.noteActive(activity.queue, [activity.src])
  }

  #count(activity: QueuedActivity, count: number, { running }: Round): void {
    if (count > 0)
      for (const { key } of this.#limitsOf(activity)) running.set(key, (running.get(key) ?? 0) + count)
  }

  #limitsOf({ queue, queueOptions, throttle }: QueuedActivity): Limit[] {
    const limits: Limit[] = []
    if (queue !== undefined) {
      const perSecond = Math.min(queueOptions.perSecond ?? NONE, this.#workers.perSecond(queue) ?? NONE)
      limits.push({ key: `queue ${queue}`, concurrency: queueOptions.concurrency ?? NONE, perSecond })
    }
    if (throttle !== undefined) {
      const { key, concurrency = NONE, perSecond = NONE } = throttle
      limits.push({ key: `activity ${key}`, concurrency, perSecond })
    }
    return limits
  }

  /** Workers come first. The shard's owner runs an activity only while it has none. */
  #serve(view: ShardView, backlog: Backlog, round: Round): void {
    const { activity, waiting } = backlog
    const { queue, src, id, queueOptions } = activity
    const connectedUntil = queue === undefined ? round.now : this.#workers.connectedUntil(queue, src)
    if (connectedUntil > round.now) {
      this.#logged.delete(id)
      round.wakeAt = Math.min(round.wakeAt, connectedUntil)
      this.#serveWorkers(view, backlog, round)
    } else if (queueOptions.elsewhere === true) this.#logNoWorker(activity, round)
    else this.#grant(view, activity, Math.min(waiting, view.reply!.room - grantedTo(view, undefined)), round)
  }

  /** A poll is served by one shard, so it waits for one commit. */
  #serveWorkers(view: ShardView, { activity, waiting }: Backlog, round: Round): void {
    let left = waiting
    for (const poll of this.#workers.pollsFor(activity.queue!, activity.src)) {
      const granted = poll.isClaiming ? grantedTo(view, poll) : 0
      if (poll.isClaiming && granted === 0) continue
      const wanted = Math.min(left, poll.request.max - granted)
      const count = this.#grant(view, activity, wanted, round, poll)
      left -= count
      if (left === 0 || count < wanted) return
    }
  }

  /** Grants as many of the wanted attempts as the limits allow, and returns their number. */
  #grant(view: ShardView, activity: QueuedActivity, wanted: number, round: Round, poll?: Poll): number {
    const limits = this.#limitsOf(activity)
    let free = wanted
    for (const { key, concurrency } of limits)
      if (concurrency !== NONE)
        free = Math.min(free, round.isComplete ? concurrency - (round.running.get(key) ?? 0) : 0)
    const rates = limits.filter(({ perSecond }) => perSecond !== NONE)
    let count = 0
    while (count < free && this.#takeStart(rates, round)) count++
    if (count === 0) return 0
    this.#count(activity, count, round)
    view.grants.push({ activity, count, poll })
    if (poll !== undefined) poll.isClaiming = true
    return count
  }

  #takeStart(rates: readonly Limit[], round: Round): boolean {
    for (const { key, perSecond } of rates) {
      if (!this.#rates.has(key)) this.#rates.set(key, new RateLimiter())
      const nextAt = this.#rates.get(key)!.nextAt(perSecond)
      if (nextAt <= round.now) continue
      round.wakeAt = Math.min(round.wakeAt, nextAt)
      return false
    }
    for (const { key, perSecond } of rates) this.#rates.get(key)!.take(perSecond, round.now)
    return true
  }

  /** Once for each period without a worker, and only after workers have had time to find this coordinator. */
  #logNoWorker({ id, queue, src }: QueuedActivity, round: Round): void {
    const from = this.#startedAt + WORKER_IDLE_MS
    if (round.now < from) round.wakeAt = Math.min(round.wakeAt, from)
    if (round.now < from || this.#logged.has(id)) return
    this.#logged.add(id)
    this.#deps.logger.warn({ queue, activity: src }, 'activities wait in a queue that has no worker for them')
  }

  async #sync(view: ShardView): Promise<void> {
    // The grants of a failed sync may have been used: they still count, and are not sent again.
    const sent = view.state === 'idle' ? view.grants : []
    const grants = sent.map(
      ({ activity, count, poll }): Grant => ({
        activity: activity.id,
        count,
        ...(poll && { leaseMs: poll.request.leaseMs }),
      }),
    )
    view.state = 'syncing'
    view.isStale = false
    let leased: SyncReply['tasks'] = []
    try {
      const { tasks, ...reply } = await this.#deps.sync(view.number, {
        type: 'sync',
        ticket: view.reply?.ticket,
        grants,
      })
      leased = tasks
      this.#noteLeases(view)
      view.reply = reply
      view.grants = []
      view.state = 'idle'
    } catch {
      view.state = 'failed'
    }
    view.repliedAt = this.#deps.clock.elapsed()
    const leasesByPoll = new Map<Poll, readonly LeasedTask[]>()
    for (const [at, { poll }] of sent.entries())
      if (poll !== undefined)
        leasesByPoll.set(poll, [...(leasesByPoll.get(poll) ?? []), ...(leased[at] ?? [])])
    for (const [poll, tasks] of leasesByPoll) {
      poll.isClaiming = false
      if (tasks.length > 0 || poll.isExpired) poll.end(tasks)
    }
    this.#schedule()
  }
}

/** @param to undefined stands for the shard's owner. */
function grantedTo({ grants }: ShardView, to: Poll | undefined): number {
  return grants.reduce((sum, { poll, count }) => (poll === to ? sum + count : sum), 0)
}

function isEmpty({ state, reply }: ShardView): boolean {
  return (
    state !== 'failed' && reply?.isComplete === true && reply.backlogs.every(({ running }) => running === 0)
  )
}

/** How far back missed starts are made up for. */
const CATCH_UP_MS = 100
/** After a pause this long nothing is made up for. */
const IDLE_MS = 1_000

/**
 * Spaces starts evenly. Starts that were missed during a commit or a late timer are made up for, but a sliding window keeps
 * the number in any second at `perSecond`, rounded up. The rate is an argument because workers may change it.
 */
class RateLimiter {
  /** When the last start was due. */
  #dueAt = Number.NEGATIVE_INFINITY
  /** Times of recent starts, oldest first; at most two windows. */
  readonly #starts: number[] = []

  /** The earliest time of the next start. */
  nextAt(perSecond: number): number {
    const intervalMs = 1_000 / perSecond
    const window = Math.ceil(perSecond)
    const first = this.#starts.at(-window) ?? Number.NEGATIVE_INFINITY
    return Math.max(this.#dueAt + intervalMs, first + window * intervalMs)
  }

  take(perSecond: number, now: number): void {
    const dueAt = this.#dueAt + 1_000 / perSecond
    this.#dueAt = now - dueAt > IDLE_MS ? now : Math.max(dueAt, now - CATCH_UP_MS)
    const window = Math.ceil(perSecond)
    const isLong = this.#starts.push(now) > 2 * window
    if (isLong) this.#starts.splice(0, this.#starts.length - window)
    // A rate that is never reached would otherwise keep a whole window.
    else if (now - this.#starts[this.#starts.length >> 1]! > 2 * IDLE_MS)
      this.#starts.splice(0, this.#starts.length >> 1)
  }
}
