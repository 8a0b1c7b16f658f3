/**
 * Decides which waiting attempts begin, and where. It matches the backlogs of all shards with the polls of workers,
 * within the limits of queues, activities and keys (key-turns.ts). A cluster has one coordinator. It stores nothing: a
 * new coordinator asks the shards, whose records hold every offer and lease.
 *
 * The coordinator talks to a shard by a *sync*. The request carries *grants*, each of which lets some attempts begin.
 * The reply has the tasks that were leased for them, and the shard's new backlogs.
 *
 * Invariants: a shard has one sync in flight; grants count as running until their shard has replied again; nothing
 * under a concurrency limit is granted before every shard has reported all that runs there.
 */

import TinyQueue from 'tinyqueue'
import type { LeasedTask } from '#actors/contract/queues.ts'
import type { QueueState } from '#actors/contract/waits.ts'
import type {
  Backlog,
  Grant,
  PollRequest,
  QueuedActivity,
  SyncReply,
  SyncRequest,
} from '#runtime/core/engine/index.ts'
import type { HostDeps } from '#runtime/core/util/host-deps.ts'
import { RepeatedFailures } from '#runtime/core/util/repeated-failures.ts'
import { type Candidate, comparePrecedence, KeyTurns, type Precedence } from './key-turns.ts'
import { RateLimiter } from './rate-limiter.ts'
import { type Poll, WORKER_IDLE_MS, Workers } from './workers.ts'

export interface CoordinatorDeps extends HostDeps {
  readonly shards: number
  sync(shard: number, request: SyncRequest): Promise<SyncReply>
}

interface ShardView {
  readonly number: number
  reply: Omit<SyncReply, 'tasks'> | undefined
  repliedAt: number
  /** The grants that were made since the shard's last reply. */
  grants: (Demand & { readonly poll: Poll | undefined })[]
  /** The number of granted attempts by poll. The key undefined stands for those that the shard's owner runs itself. */
  readonly granted: Map<Poll | undefined, number>
  state: 'idle' | 'syncing' | 'failed'
  /**
   * Whether the shard's backlogs may have changed since its last reply, so that it needs a sync even without grants.
   */
  isStale: boolean
}

/** Attempts of one activity, and of one key if its keys take turns. */
interface Demand {
  readonly activity: QueuedActivity
  readonly count: number
  readonly key?: string
}

/** A backlog during a round. */
interface Contender {
  readonly view: ShardView
  readonly backlog: Backlog
  readonly precedence: Precedence
}

interface Limit {
  readonly key: string
  readonly concurrency: number
  readonly perSecond: number
}

/** One pass over all backlogs. */
interface Round {
  readonly now: number
  /** Whether every shard has reported all that runs there. Until then, nothing under a concurrency limit is granted. */
  readonly isComplete: boolean
  /** The number of running attempts under each limit, by the limit's key. */
  readonly running: Map<string, number>
  /** The earliest time at which more attempts may begin without any other change. */
  wakeAt: number
}

const UNBOUNDED = Number.POSITIVE_INFINITY
/** Bounds the size of a sync and of its reply. */
const KEY_GRANTS_MAX = 500

export class Coordinator {
  readonly #failures: RepeatedFailures
  readonly #deps: CoordinatorDeps
  readonly #shards: readonly ShardView[]
  readonly #workers: Workers
  readonly #turns: KeyTurns
  readonly #rates = new Map<string, RateLimiter>()
  /** Ids of the activities whose missing worker was logged. */
  #logged = new Set<string>()
  readonly #startedAt: number
  #cancelTimer: (() => void) | undefined
  #isScheduled = false
  #isClosed = false

  constructor(deps: CoordinatorDeps) {
    this.#deps = deps
    this.#failures = new RepeatedFailures(deps.logger)
    this.#startedAt = deps.clock.elapsed()
    this.#workers = new Workers(deps.clock, deps.limits)
    this.#turns = new KeyTurns(deps.shards)
    this.#shards = Array.from({ length: deps.shards }, (_, number) => ({
      number,
      reply: undefined,
      repliedAt: this.#startedAt,
      grants: [],
      granted: new Map(),
      state: 'idle',
      isStale: true,
    }))
  }

  /** Number of keys in memory. */
  get keys(): number {
    return this.#turns.size
  }

  get workers(): Pick<Workers, 'isConnected' | 'namesOf'> {
    return this.#workers
  }

  /** The computed queues, with their activities, that the shards have last reported. */
  served(): (readonly [queue: string, src: string])[] {
    const activities = this.#shards.flatMap(
      ({ reply }) => reply?.backlogs.map(backlog => backlog.activity) ?? [],
    )
    return activities.flatMap(({ queue, src, isQueueComputed }) =>
      queue === undefined || !isQueueComputed ? [] : [[queue, src] as const],
    )
  }

  /**
   * Returns the activities whose attempts wait for a worker and have none. Their time counts from this coordinator's
   * start at the earliest, since it knows of no worker before that.
   */
  unserved(): QueueState['unserved'] {
    const now = this.#deps.clock.elapsed()
    const backlogs = this.#shards.flatMap(({ reply }) => reply?.backlogs ?? [])
    // An activity with a leased attempt has a worker. The others are added as they are checked, so that each is listed
    // once. `elsewhere` marks a queue whose attempts only workers may run.
    const skipped = new Set(backlogs.flatMap(({ activity, leased }) => (leased > 0 ? activity.id : [])))
    return backlogs.flatMap(({ activity: { id, queue, src, queueOptions }, waiting }) => {
      if (queue === undefined || queueOptions.elsewhere !== true || waiting === 0 || skipped.has(id))
        return []
      skipped.add(id)
      // A worker was last seen `WORKER_IDLE_MS` before this time.
      const until = this.#workers.connectedUntil(queue, src)
      return until > now
        ? []
        : { group: id, forMs: Math.round(now - Math.max(this.#startedAt, until - WORKER_IDLE_MS)) }
    })
  }

  poll(request: PollRequest): Promise<readonly LeasedTask[]> {
    this.#schedule()
    return this.#workers.open(request)
  }

  /**
   * Notes that a shard's backlogs have changed. A shard with waiting attempts repeats this call, which also refreshes
   * old reports of other shards, since those may be holding its attempts back.
   */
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

  /** Schedules a round. It runs in a microtask, so that all changes of a commit share one round. */
  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    void Promise.resolve().then(() => {
      this.#isScheduled = false
      if (!this.#isClosed) this.#match()
    })
  }

  /**
   * Runs a round: makes grants, syncs the shards that have grants or stale backlogs, and sets the timer for the next
   * round.
   */
  #match(): void {
    const round = this.#newRound()
    this.#turns.wake(round.now)
    this.#serveAll(round)
    round.wakeAt = Math.min(round.wakeAt, this.#turns.wakeAt)
    this.#forgetIdle(round)
    for (const view of this.#shards) {
      const hasGrants = view.state === 'idle' && view.grants.length > 0
      if (hasGrants || (view.isStale && view.state !== 'syncing')) void this.#sync(view)
    }
    this.#cancelTimer?.()
    this.#cancelTimer =
      round.wakeAt === UNBOUNDED
        ? undefined
        : this.#deps.clock.after(Math.ceil(round.wakeAt - round.now), () => this.#schedule())
  }

  /** Serves the backlogs by precedence: a whole backlog at a time, or one attempt where keys take turns. */
  #serveAll(round: Round): void {
    const contenders = new TinyQueue<Contender>([], (a, b) => comparePrecedence(a.precedence, b.precedence))
    const enter = (view: ShardView, backlog: Backlog) => {
      const precedence = this.#precedenceOf(view, backlog, round)
      if (precedence !== undefined) contenders.push({ view, backlog, precedence })
    }
    for (const view of this.#shards)
      if (view.state === 'idle' && view.reply?.isComplete)
        for (const backlog of view.reply.backlogs) enter(view, backlog)
    for (let next = contenders.pop(); next !== undefined; next = contenders.pop()) {
      const { view, backlog, precedence } = next
      const { activity, waiting } = backlog
      if (activity.takesTurns !== true) this.#serve(view, { activity, count: waiting }, round)
      else {
        const first = this.#turns.first(view.number, activity.id, round.now)
        // If the backlog's first key has changed, as when that key was served in another shard, the backlog only lines
        // up again. Otherwise one attempt is granted, and the backlog lines up for its next. If none can be granted,
        // the backlog leaves this round.
        if (first !== precedence || this.#serveKey(view, activity, first, round)) enter(view, backlog)
      }
    }
  }

  /** Returns a backlog's place in the order of serving, or undefined if none of its attempts can begin. */
  #precedenceOf(
    view: ShardView,
    { activity, waiting, waitedMs }: Backlog,
    round: Round,
  ): Precedence | undefined {
    if (waiting === 0) return undefined
    const since = view.repliedAt - waitedMs
    // A backlog without keys competes like a key that joined the line when the backlog's oldest attempt began to wait.
    if (activity.takesTurns !== true)
      return { priority: activity.priority ?? 0, joinedAt: since, turn: 0, since }
    if (!round.isComplete && activity.throttle?.concurrency !== undefined) return undefined
    return view.grants.length < KEY_GRANTS_MAX
      ? this.#turns.first(view.number, activity.id, round.now)
      : undefined
  }

  #serveKey(view: ShardView, activity: QueuedActivity, candidate: Candidate, round: Round): boolean {
    if (this.#serve(view, { activity, count: 1, key: candidate.of.name }, round) === 0) return false
    this.#turns.granted(candidate, round.now)
    return true
  }

  /** Forgets idle rate limiters and old log marks, since functions of the input may name ever new queues. */
  #forgetIdle({ now }: Round): void {
    for (const [key, { idleAt }] of this.#rates) if (idleAt + WORKER_IDLE_MS <= now) this.#rates.delete(key)
    if (this.#logged.size === 0) return
    const ids = this.#shards.flatMap(({ reply }) => reply?.backlogs.map(({ activity }) => activity.id) ?? [])
    this.#logged = new Set(ids.filter(id => this.#logged.has(id)))
  }

  #newRound(): Round {
    const isComplete = this.#shards.every(({ reply }) => reply?.isComplete)
    const round: Round = {
      now: this.#deps.clock.elapsed(),
      isComplete,
      running: new Map(),
      wakeAt: UNBOUNDED,
    }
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
      const perSecond = Math.min(
        queueOptions.perSecond ?? UNBOUNDED,
        this.#workers.perSecond(queue) ?? UNBOUNDED,
      )
      limits.push({ key: `queue ${queue}`, concurrency: queueOptions.concurrency ?? UNBOUNDED, perSecond })
    }
    if (throttle !== undefined && throttle.isPerKey !== true) {
      const { key, concurrency = UNBOUNDED, perSecond = UNBOUNDED } = throttle
      limits.push({ key: `activity ${key}`, concurrency, perSecond })
    }
    return limits
  }

  /** Workers come first. The shard's owner runs an activity only while it has none. Returns the number granted. */
  #serve(view: ShardView, demand: Demand, round: Round): number {
    const { activity, count } = demand
    const { queue, src, id, queueOptions } = activity
    // An activity with limits but no queue never has workers.
    const connectedUntil = queue === undefined ? round.now : this.#workers.connectedUntil(queue, src)
    if (connectedUntil > round.now) {
      this.#logged.delete(id)
      round.wakeAt = Math.min(round.wakeAt, connectedUntil)
      return this.#serveWorkers(view, demand, round)
    }
    // Only workers may run the attempts of this queue, so they keep waiting.
    if (queueOptions.elsewhere === true) {
      this.#logNoWorker(activity, round)
      return 0
    }
    const freeSlots = view.reply!.room - (view.granted.get(undefined) ?? 0)
    return this.#grant(view, demand, Math.min(count, freeSlots), round)
  }

  /**
   * Grants attempts to open polls, and returns their number. A poll is served by one shard, so it waits for only one
   * commit.
   */
  #serveWorkers(view: ShardView, demand: Demand, round: Round): number {
    const { queue, src } = demand.activity
    let left = demand.count
    for (const poll of this.#workers.pollsFor(queue!, src)) {
      const granted = poll.isClaiming ? (view.granted.get(poll) ?? 0) : 0
      // Another shard is serving this poll.
      if (poll.isClaiming && granted === 0) continue
      const wanted = Math.min(left, poll.request.max - granted)
      const count = this.#grant(view, demand, wanted, round, poll)
      left -= count
      // If fewer attempts were granted than wanted, a limit is reached, which holds for the other polls too.
      if (left === 0 || count < wanted) break
    }
    return demand.count - left
  }

  /** Grants as many of the wanted attempts as the limits allow, and returns their number. */
  #grant(view: ShardView, demand: Demand, wanted: number, round: Round, poll?: Poll): number {
    const { activity } = demand
    const limits = this.#limitsOf(activity)
    let free = wanted
    for (const { key, concurrency } of limits)
      if (concurrency !== UNBOUNDED)
        free = Math.min(free, round.isComplete ? concurrency - (round.running.get(key) ?? 0) : 0)
    const rates = limits.filter(({ perSecond }) => perSecond !== UNBOUNDED)
    let count = 0
    while (count < free && this.#takeStart(rates, round)) count++
    if (count === 0) return 0
    this.#count(activity, count, round)
    view.grants.push({ ...demand, count, poll })
    view.granted.set(poll, (view.granted.get(poll) ?? 0) + count)
    if (poll !== undefined) poll.isClaiming = true
    return count
  }

  /** Uses up one start under each of the rate limits, and returns true. If one has no start left, it uses up none. */
  #takeStart(rates: readonly Limit[], round: Round): boolean {
    for (const { key, perSecond } of rates) {
      const nextAt = this.#rates.getOrInsertComputed(key, () => new RateLimiter()).nextAt(perSecond)
      if (nextAt <= round.now) continue
      round.wakeAt = Math.min(round.wakeAt, nextAt)
      return false
    }
    for (const { key, perSecond } of rates) this.#rates.get(key)!.take(perSecond, round.now)
    return true
  }

  /** Warns once for each period without a worker, and only after workers have had time to find this coordinator. */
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
      ({ activity, count, key, poll }): Grant => ({
        activity: activity.id,
        count,
        ...(key !== undefined && { key }),
        ...(poll && { leaseMs: poll.request.leaseMs, worker: poll.request.worker }),
      }),
    )
    // After a failure, the missing ticket makes the shard report all its keys again.
    const ticket = view.state === 'idle' ? view.reply?.ticket : undefined
    view.state = 'syncing'
    view.isStale = false
    const work = `get the queued tasks of shard ${view.number}`
    let leased: SyncReply['tasks'] = []
    try {
      const { tasks, ...reply } = await this.#deps.sync(view.number, {
        type: 'sync',
        ticket,
        grants,
      })
      leased = tasks
      // The workers that held leases in the previous reply count as seen just now, even if those leases have ended.
      this.#noteLeases(view)
      view.reply = reply
      this.#turns.update(view.number, reply, this.#deps.clock.elapsed())
      view.grants = []
      view.granted.clear()
      view.state = 'idle'
      this.#failures.succeeded(work)
    } catch (error) {
      this.#failures.failed(work, error)
      view.state = 'failed'
    }
    view.repliedAt = this.#deps.clock.elapsed()
    // `leased` has the tasks of each grant in the order of `sent`. A poll that got none stays open, unless its time is
    // over.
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

/**
 * Returns true if the shard is known to run no attempts, so that it holds no other shard back. Attempts may wait there.
 */
function isEmpty({ state, reply }: ShardView): boolean {
  return (
    state !== 'failed' && reply?.isComplete === true && reply.backlogs.every(({ running }) => running === 0)
  )
}
