/**
 * A *direct* attempt is one that a local consumer begins under its claim (shard-claims.ts), before the group knows of
 * the event. Suppose that an order publishes `paid`:
 * 1. The consumer on the owner of the order's shard reads the event, and calls the handler at once.
 * 2. If the handler succeeds, a later `SYNC` moves the group's offset past the event, and the group only counts it.
 * 3. If the handler fails or is slow, the event is reported like any other, and becomes pending. The lease on it then
 *    *adopts* the attempt. So retries and dead letters are all left to the group.
 *
 * The attempts outlast the consumer's sessions. A new session reads their events again, and finds them here.
 *
 * Invariant: an attempt begins only if all earlier events of its actor are handled, and the actor has no pending event.
 */
import { UnavailableError } from '#actors/errors/errors.ts'
import { isAfter, shardIn } from '#actors/ports/event-log.ts'
import { onAbort } from '#actors/util/listeners.ts'
import { callHandler, type DeliveryDeps } from './delivery.ts'
import type { UnreportedEvent, UnreportedLog } from './event-buffer.ts'
import type { EventReference, GroupState } from './group-state.ts'

interface Attempt extends EventReference {
  /** By the steady clock. */
  readonly begunAt: number
  readonly controller: AbortController
  /** Rejects with the handler's error. */
  readonly ended: Promise<void>
  status: 'running' | 'handled' | 'failed'
}

/** A direct attempt that a lease has taken over. */
export interface AdoptedAttempt {
  readonly ended: Promise<void>
  /** Aborts the handler if it is still running. Call it when the lease is done with the event. */
  close(): void
}

export class DirectAttempts {
  readonly #deps: DeliveryDeps
  readonly #onEnd: () => void
  /** By offset, oldest first. An attempt stays until a lease adopts it, or the group has passed its event. */
  readonly #attempts = new Map<string, Attempt>()
  readonly #runningByActor = new Map<number, Attempt>()
  /** The actors that the group has events of, which are pending or behind. */
  #actorsInGroup = new Set<number>()
  #pendingOffsets = new Set<string>()
  #state: GroupState | undefined
  #checkedState: GroupState | undefined

  constructor(deps: DeliveryDeps, onEnd: () => void) {
    this.#deps = deps
    this.#onEnd = onEnd
  }

  get running(): number {
    return this.#runningByActor.size
  }

  /** When the oldest attempt began, by the steady clock. Undefined if there is none. */
  get oldestBegunAt(): number | undefined {
    return this.#attempts.values().next().value?.begunAt
  }

  /** The shards in which there are attempts. */
  shards(): Set<number> {
    return new Set([...this.#attempts.keys()].flatMap(offset => shardIn(offset) ?? []))
  }

  /** The offsets of the attempts that have failed, and that no lease has adopted yet. */
  failedOffsets(): string[] {
    return [...this.#attempts.values()]
      .filter(({ status }) => status === 'failed')
      .map(({ offset }) => offset)
  }

  /** The offsets of the attempts that need a lease if their events are pending, or become so. */
  awaitingLeases(): string[] {
    return [...this.#attempts.values()]
      .filter(({ offset, status }) => status !== 'handled' || this.#pendingOffsets.has(offset))
      .map(({ offset }) => offset)
  }

  /** Takes in the group's state. Call it before the work on that state's leases begins. */
  follow(state: GroupState): void {
    if (state === this.#state) return
    this.#state = state
    this.#actorsInGroup = new Set([...state.pending, ...(state.behind ?? [])].map(({ actor }) => actor))
    this.#pendingOffsets = new Set(state.pending.map(({ offset }) => offset))
    // The group leases an actor's events in its own order, which may begin with another event than the one that runs
    // here, as when an operator has retried a dead letter. The attempt then gives way, and is made again in its turn.
    const firsts = new Map(state.pending.toReversed().map(({ actor, offset }) => [actor, offset]))
    for (const attempt of this.#attempts.values()) {
      const { actor, offset, status } = attempt
      const needsLease = status !== 'handled' || this.#pendingOffsets.has(offset)
      if (needsLease && (firsts.get(actor) ?? offset) !== offset)
        this.#drop(attempt, 'another event of this actor comes first')
    }
  }

  /**
   * Forgets the ended attempts that there is nothing to report of: the group has passed their events, or an erasure has
   * removed them from the log.
   */
  forgetPassed(logs: readonly UnreportedLog[]): void {
    // This takes time for each attempt, so it is done only once for each state of the group.
    if (this.#checkedState === this.#state) return
    this.#checkedState = this.#state
    const readTo = new Map(logs.map(({ shard, to }) => [shard, to]))
    const unreported = new Set(logs.flatMap(({ events }) => events.map(({ offset }) => offset)))
    for (const { offset, status } of this.#attempts.values()) {
      const to = readTo.get(shardIn(offset))
      if (status === 'running' || to === undefined || isAfter(offset, to)) continue
      if (!unreported.has(offset) && !this.#pendingOffsets.has(offset)) this.#attempts.delete(offset)
    }
  }

  /** Begins attempts for the events whose turn it is, until `runningMax` are running. */
  begin({ events }: UnreportedLog, mayBegin: (event: UnreportedEvent) => boolean, runningMax: number): void {
    const waitingActors = new Set<number>()
    for (const event of events) {
      if (this.running >= runningMax) return
      const { actor, offset } = event
      const attempt = this.#attempts.get(offset)
      if (attempt?.status === 'handled') continue
      const isBusy =
        waitingActors.has(actor) || this.#actorsInGroup.has(actor) || this.#runningByActor.has(actor)
      if (attempt === undefined && !isBusy && mayBegin(event)) this.#begin(event)
      waitingActors.add(actor)
    }
  }

  /**
   * Sets the `course` of each event, by which the buffer reports it.
   * @param mayKeep whether an event that is not handled yet may stay unknown to the group
   * @param overdueAt the attempts that began up to this time must be reported. A report has no gaps, so the events
   * before them cannot be kept either.
   */
  decideCourses(
    { events }: UnreportedLog,
    mayKeep: (event: UnreportedEvent) => boolean,
    overdueAt: number,
  ): void {
    const attempts = events.map(({ offset }) => this.#attempts.get(offset))
    const lastOverdue = attempts.findLastIndex(
      attempt => attempt !== undefined && attempt.begunAt <= overdueAt,
    )
    const reportedActors = new Set<number>()
    for (const [index, event] of events.entries()) {
      const status = attempts[index]?.status
      const followsReported = reportedActors.has(event.actor) || this.#actorsInGroup.has(event.actor)
      if (status === 'handled') event.course = 'handled'
      else if (status !== 'failed' && index > lastOverdue && !followsReported && mayKeep(event))
        event.course = 'kept'
      else {
        event.course = 'group'
        reportedActors.add(event.actor)
      }
    }
  }

  /** Gives the attempt for this event, if there is one, to a lease. From then on the lease's signal aborts it. */
  adopt(offset: string, lease: AbortSignal): AdoptedAttempt | undefined {
    const attempt = this.#attempts.get(offset)
    if (attempt === undefined) return undefined
    this.#forget(attempt)
    const stopListening = onAbort(lease, () => attempt.controller.abort(lease.reason))
    const close = () => {
      stopListening()
      if (attempt.status === 'running') attempt.controller.abort(new UnavailableError('the lease has ended'))
    }
    return { ended: attempt.ended, close }
  }

  /**
   * Forgets the attempts in a log, so that their events are delivered again. Does nothing while one of them is running,
   * since an actor's handler must not end with an older event than one that it has handled.
   */
  giveUp({ shard, events }: UnreportedLog): void {
    const attempts = [...this.#attempts.values()].filter(({ offset }) => shardIn(offset) === shard)
    if (attempts.some(({ status }) => status === 'running')) return
    for (const attempt of attempts) this.#forget(attempt)
    for (const event of events) event.course = 'group'
  }

  /** Aborts the running attempts. They are not counted, and their events are delivered again. */
  abortRunning(why: string): void {
    for (const attempt of this.#runningByActor.values()) this.#drop(attempt, why)
  }

  /** Like `abortRunning`, but also forgets the attempts that have ended. */
  dropAll(why: string): void {
    for (const attempt of this.#attempts.values()) this.#drop(attempt, why)
  }

  #begin({ actor, offset, logged }: UnreportedEvent): void {
    const controller = new AbortController()
    const begunAt = this.#deps.service.clock.elapsed()
    const ended = callHandler(logged, 1, controller.signal, this.#deps)
    const attempt: Attempt = { actor, offset, begunAt, controller, ended, status: 'running' }
    this.#attempts.set(offset, attempt)
    this.#runningByActor.set(actor, attempt)
    const end = (status: Attempt['status']) => {
      attempt.status = status
      this.#freeActor(attempt)
      this.#onEnd()
    }
    ended.then(
      () => end('handled'),
      () => end('failed'),
    )
  }

  #drop(attempt: Attempt, why: string): void {
    this.#forget(attempt)
    if (attempt.status === 'running') attempt.controller.abort(new UnavailableError(why))
  }

  #forget(attempt: Attempt): void {
    this.#attempts.delete(attempt.offset)
    this.#freeActor(attempt)
  }

  #freeActor(attempt: Attempt): void {
    if (this.#runningByActor.get(attempt.actor) === attempt) this.#runningByActor.delete(attempt.actor)
  }
}
