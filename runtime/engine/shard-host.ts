/**
 * The main loop of a shard: take commands from the inbox, step them as a batch, commit the batch, and dispatch its
 * effects once it is durable. While one commit is being written, the next batch is stepped on top of it, and is
 * committed when the first has completed.
 *
 * Invariants:
 * 1. Replies, events, custom actions and attempts are dispatched only after their commit is durable.
 * 2. One commit is written at a time. Readers see durable state; only the open batch sees more.
 * 3. A batch whose commit fails changes nothing, nor does the batch on top of it. Internal commands, and those that an
 *    inbox delivers only once, are stepped again later. Other senders get an error.
 * 4. Recovery runs no user code: it reads positions and schedules lost attempts again.
 */

import { toErrorValue } from '../../actors/codec/codec.js'
import { isJournalFull, type PerdureError, UnavailableError } from '../../actors/errors/errors.js'
import type { Address } from '../../actors/model/address.js'
import type { Command, MemberSession } from '../../actors/model/command.js'
import { CURRENT_FORMAT } from '../../actors/model/formats.js'
import type { Clock } from '../../actors/ports/clock.js'
import type { Delivery } from '../../actors/ports/inbox.js'
import { within } from '../../actors/ports/timers.js'
import { Wakeup } from '../../actors/util/listeners.js'
import { ActorCache, activated } from './commit/actor-cache.js'
import { Batch, type BatchDeps } from './commit/batch.js'
import {
  type Base,
  BatchBuilder,
  baseStateOf,
  type FilledBatch,
  type InFlightCommit,
  notRemovedBy,
  prepareCommit,
} from './commit/batch-builder.js'
import { CommitOverlap } from './commit/commit-overlap.js'
import type { CommitScheduler, CommitSlot } from './commit/commit-scheduler.js'
import { HeldForCode } from './commit/held-for-code.js'
import { partitionPending } from './commit/pending-commands.js'
import {
  asError,
  commitFailed,
  delayJournalFull,
  deliveriesOf,
  ENDED,
  failWithUnknownOutcome,
  REFUSALS,
  refuse,
} from './commit/refusals.js'
import { outsideActions } from './dispatch/action-sends.js'
import type { ActivityRunner } from './dispatch/activity-runner.js'
import { createDispatch, type Dispatcher } from './dispatch/dispatcher.js'
import type { Followers } from './dispatch/followers.js'
import { CommandSources } from './inbox/command-sources.js'
import { LoopTimer } from './loop-timer.js'
import { AttributeBackfill } from './maintenance/attribute-backfill.js'
import { DeadLetterLimiter } from './maintenance/dead-letter-limits.js'
import { LoadHistory } from './maintenance/load-history.js'
import { Retention } from './maintenance/retention.js'
import { MaterializationPace } from './materialization-pace.js'
import type { BatchObserver } from './ports/observer.js'
import type { Queues } from './ports/queues.js'
import type { ShardOptions } from './ports/shard-options.js'
import { LostAttempts } from './recovery/lost-attempts.js'
import { abandon, abandonSent, assertOwned, rollBack } from './recovery/lost-batches.js'
import type { PendingWorkScan } from './recovery/pending-work-scan.js'
import { PoisonDetector } from './recovery/poison-detector.js'
import type { PoisonLock } from './recovery/poison-lock.js'
import type { ActorInstance } from './step/actor-instance.js'
import { memberGoneCommand } from './step/attempt-commands.js'
import { type Sampler, samplerFor } from './verify/sampler.js'

/** Commands stepped in one turn of the event loop while a commit is in flight. */
const SLICE_COMMANDS_MAX = 128

export interface ShardHostOptions extends ShardOptions {
  readonly followers: Followers
  /** Serializes poison detection among the shards of a process. Absent for a single shard. */
  readonly poisonLock?: PoisonLock
  /** Serializes, among shards, the restart of activities suspected of crashes. Absent for a single shard. */
  readonly suspectsLock?: PoisonLock
  /** Groups the commits of a member's shards under load. If absent, each commit is sent immediately. */
  readonly commitScheduler?: CommitScheduler
}

export class ShardHost {
  readonly followers: Followers
  readonly cache: ActorCache
  readonly runner: ActivityRunner
  readonly queues: Queues
  readonly retention: Retention
  readonly heldForCode: HeldForCode
  readonly deadLetterLimiter: DeadLetterLimiter
  readonly loadHistory: LoadHistory
  readonly #options: ShardHostOptions
  readonly #sources: CommandSources
  readonly #dispatcher: Dispatcher
  readonly #poisonDetector: PoisonDetector
  readonly #sampler: Sampler | undefined
  readonly #attributeBackfill: AttributeBackfill
  readonly #lostAttempts: LostAttempts
  readonly #workScan: PendingWorkScan
  readonly #commitSlot: CommitSlot | undefined
  /** The durable base. While a commit is being written, the next batch uses that commit's base instead. */
  #base: Base
  /** Pending commands whose actors' versions are not registered here. */
  #held: readonly Command[]
  /** The batch being filled. */
  #open: FilledBatch | undefined
  /** The batch whose commit is being written. */
  #inFlightCommit: InFlightCommit | undefined
  /** When the open batch began, and the one whose commit was sent last, by `clock.elapsed()`. */
  #openedAt = 0
  #sentOpenedAt = 0
  #state: 'running' | 'stopping' | 'stopped' | 'failed' = 'running'
  #turning = false
  readonly #loopTimer: LoopTimer
  readonly #pace = new MaterializationPace()
  readonly #overlap: CommitOverlap
  readonly #idle = new Wakeup()

  constructor(options: ShardHostOptions) {
    const { journal, bindings, limits, clock } = options
    this.#options = options
    this.#loopTimer = new LoopTimer(clock, () => this.#turn())
    this.#overlap = new CommitOverlap(clock)
    this.followers = options.followers
    this.loadHistory = new LoadHistory(clock.now())
    this.cache = new ActorCache(journal, bindings, limits, options)
    this.#lostAttempts = new LostAttempts(options)
    const { pending, held } = partitionPending(options)
    this.#base = { position: journal.position, pending }
    this.#held = held
    this.heldForCode = new HeldForCode(options)
    this.#sources = new CommandSources({ ...options, inbox: this.heldForCode })
    this.retention = new Retention(options, this.cache, () => this.#wake())
    const wasKilled = options.wasKilled ?? journal.wasKilled
    this.#poisonDetector = new PoisonDetector(wasKilled, pending, limits, journal, options.poisonLock)
    this.#sampler = samplerFor(options, command => this.submit(command))
    this.#attributeBackfill = new AttributeBackfill(options)
    this.deadLetterLimiter = new DeadLetterLimiter(options, this)
    this.queues = options.features.createQueues(options, this)
    const { runner, dispatcher, workScan } = createDispatch(options, this.#lostAttempts, this.#sources, this)
    this.runner = runner
    this.#dispatcher = dispatcher
    this.#workScan = workScan
    this.#commitSlot = options.commitScheduler?.slot({
      sendCommit: () => this.#runTurn(() => this.#sendCommit()),
      gathered: () => this.#open?.batch.size ?? 0,
    })
    this.heldForCode.onArrival(() => this.#wake())
  }

  start(): void {
    this.#wake()
  }

  /** Queues an internal command, such as a result or an operation of the engine. It is never refused. */
  submit(command: Command): void {
    if (this.isOver) return this.#options.onLate?.(command)
    this.#sources.submit(command)
    this.#wake()
  }

  /** A command of the engine that needs a reply. It bypasses the limit of the inbox. Call it only while there is no `refusal`. */
  deliver(delivery: Delivery): void {
    this.#sources.deliver(delivery)
    this.#wake()
  }

  /** Notifies waiting senders that the log is full and is still retrying the commit. */
  delayed(reason: string): void {
    const waiting = [this.#inFlightCommit, this.#open].flatMap(one => one?.taken ?? [])
    delayJournalFull(deliveriesOf(waiting), reason)
  }

  /** The actor as last committed; undefined if it does not exist or its version is not registered. */
  read(address: Address): ActorInstance | undefined {
    return activated(this.cache, address, this.#options)
  }

  /** The error for new commands, or undefined while the host accepts them. */
  get refusal(): PerdureError | undefined {
    if (this.#state === 'running') return undefined
    return new UnavailableError(REFUSALS[this.#state])
  }

  /** False once the shard may have another owner, so that what is read here may be out of date. */
  get isStillOwned(): boolean {
    return this.#options.isStillOwned?.() !== false
  }

  get isOver(): boolean {
    return this.#state === 'stopped' || this.#state === 'failed'
  }

  /** Whether nothing waits to be stepped. Activities may still run. */
  get format(): number {
    return this.#options.format?.() ?? CURRENT_FORMAT
  }

  get isIdle(): boolean {
    return !this.#turning && this.#inFlightCommit === undefined && this.#open === undefined && !this.#hasMore
  }

  /** Queued internal commands, messages between actors, and commands that wait for a version. */
  get waiting(): { readonly inside: number; readonly pending: readonly Command[]; readonly held: number } {
    return {
      inside: this.#sources.internalSize,
      pending: this.#base.pending,
      held: this.#held.length + this.heldForCode.count,
    }
  }

  /** Resolves when nothing waits to be stepped. */
  whenIdle(): Promise<void> {
    if (this.isIdle || this.isOver) return Promise.resolve()
    this.#wake()
    return this.#idle.wait()
  }

  /** Rescans pending work, because a member that ran detached attempts may have been lost. */
  review(): void {
    this.#workScan.again()
    this.#wake()
  }

  /** Steps all accepted commands, waits up to `withinMs` for running attempts, and commits their results. */
  async stop(withinMs: number): Promise<void> {
    await this.#ending(() => drain(this, this.#workScan, this.#options.clock, withinMs))
  }

  /** Stops but leaves attempts running; their results go to `onLate`. Returns false on timeout. */
  async leave(withinMs: number, at: MemberSession): Promise<boolean> {
    this.#workScan.leave()
    return (await this.#ending(() => detach(this, this.#options.clock, withinMs, at))) === true
  }

  async #ending<T>(ending: () => Promise<T>): Promise<T | undefined> {
    if (this.#state !== 'running') return undefined
    this.#state = 'stopping'
    this.queues.close()
    const result = await ending()
    this.#end('stopped')
    for (const late of this.#sources.remainingInternal()) this.submit(late)
    return result
  }

  /** Stops immediately, like a crash: nothing more is committed. */
  kill(): void {
    this.#end('stopped')
    this.runner.abort('the runtime was killed')
  }

  #end(state: 'stopped' | 'failed'): void {
    this.#state = state
    this.queues.close()
    this.#loopTimer.cancel()
    this.#commitSlot?.close()
    this.#sampler?.stop()
    this.#attributeBackfill.stop()
    this.retention.stop()
    this.heldForCode.stop()
    this.deadLetterLimiter.stop()
    this.#dispatcher.actionSends.end()
    refuse(this.#sources.remainingExternal(), 'the runtime ended before the command was applied')
    failWithUnknownOutcome(this.#poisonDetector.waiting, ENDED)
    this.#poisonDetector.end()
    abandon(this.#open, 'the runtime ended before the command was committed')
    this.#open = undefined
    this.#idle.notify()
  }

  /** Whether there is anything to step beyond the open batch. */
  get #hasMore(): boolean {
    const isRunning = this.#state === 'running'
    const pending =
      this.#open?.batch.pending.size ?? (this.#inFlightCommit?.base ?? this.#base).pending.length
    return (
      pending > 0 ||
      this.#sources.hasWork(this.#options.clock.now(), isRunning) ||
      (isRunning && this.#workScan.canAdvance) ||
      (this.#open === undefined && this.#wantsCommit)
    )
  }

  /** Whether a turn would make progress. Some work must wait until the current commit is durable. */
  get #canTurn(): boolean {
    if (this.#inFlightCommit === undefined && this.#commitSlot?.isWaiting !== true)
      return this.#open !== undefined || (this.#hasMore && !this.#isBlocked)
    if (this.#open === undefined) return !this.#poisonDetector.isActive && this.#hasMore
    return !this.#open.batch.isFull && this.#hasMore
  }

  get #isBlocked(): boolean {
    return this.#poisonDetector.isBlocked(() => this.#wake())
  }

  /** Whether a commit is needed even without commands. */
  get #wantsCommit(): boolean {
    return this.#lostAttempts.wantsCommit || (this.#state === 'running' && this.retention.wantsCommit)
  }

  #wake(): void {
    if (!this.#turning && !this.isOver) this.#loopTimer.soon()
  }

  #turn(): void {
    this.#runTurn(() => {
      const expectsClaims = this.#fill()
      if (!expectsClaims) this.#sendCommit()
    })
  }

  #runTurn(work: () => void): void {
    if (this.isOver) return
    this.#turning = true
    try {
      outsideActions(work)
    } catch (error) {
      this.#fail(error)
    }
    this.#turning = false
    this.#scheduleNext()
  }

  /** Steps waiting commands into the open batch. Returns whether the next turn may add claims of the attempts that they offer. */
  #fill(): boolean {
    const { limits, clock } = this.#options
    // The poison detector steps only on what is durable.
    if (this.#open === undefined && this.#inFlightCommit !== undefined && this.#poisonDetector.isActive)
      return false
    const now = clock.now()
    if (this.#state === 'running') {
      this.#sources.replenish(now, address => this.read(address))
      this.#workScan.advance(this.#sources.internalSize === 0 && this.#base.pending.length === 0)
    }
    if (this.#open === undefined) this.#openedAt = clock.elapsed()
    const observer = this.#open === undefined ? this.#options.observer?.batch() : this.#open.observer
    const deps = this.#deps(now, observer)
    if (this.#poisonDetector.isActive) {
      if (this.#isBlocked) return false
      this.#open = { ...this.#poisonDetector.next(deps, this.#sources), observer }
      observer?.paused()
      return false
    }
    const batchBuilder =
      this.#open instanceof BatchBuilder ? this.#open : new BatchBuilder(new Batch(deps), limits, observer)
    this.#open = batchBuilder
    batchBuilder.batch.setTime(deps)
    observer?.resumed()
    const steppedBefore = batchBuilder.batch.stepped.length
    // Step one slice per turn, so that a completed commit is noticed promptly. If none is being written, this slice is
    // committed alone and the rest is stepped meanwhile. The shards of a member overlap with each other.
    if (this.#inFlightCommit === undefined && this.#commitSlot === undefined)
      this.#overlap.fill(this.#sources.size, SLICE_COMMANDS_MAX, count =>
        batchBuilder.fill(this.#sources, count),
      )
    else batchBuilder.fill(this.#sources, SLICE_COMMANDS_MAX)
    observer?.paused()
    this.#open = batchBuilder.hasContent || this.#wantsCommit || this.#isFull ? batchBuilder : undefined
    // Only once for a batch, or a steady stream of offers would delay it until it is full.
    return this.queues.noteSteps(batchBuilder.batch, steppedBefore) && steppedBefore === 0
  }

  /** While the journal is full, even empty commits are attempted, to detect when commands can be accepted again. */
  get #isFull(): boolean {
    return this.#options.storage?.has('journal') === true
  }

  #deps(now: number, observer: BatchObserver | undefined): BatchDeps {
    const { bindings, limits, journal, time, isHere, deploy } = this.#options
    const { format } = this
    const stamp = time === 'event' ? Number.NEGATIVE_INFINITY : now
    const baseState = baseStateOf(this.#inFlightCommit, { base: this.#base, instances: this.cache, journal })
    const before = { lostAttempts: this.#lostAttempts, poisonLetters: this.#poisonDetector.poisonLetters }
    return {
      bindings,
      limits,
      format,
      storeId: this.#options.storeId,
      now,
      stamp,
      observer,
      isHere,
      deploy,
      heldForCode: this.heldForCode,
      ...baseState,
      ...before,
    }
  }

  /** Whether the open batch must step more first, or wait for the commits of other shards. */
  #mustWait(open: FilledBatch): boolean {
    const { batch } = open
    // A batch of the poison detector gets nothing more to step.
    if (!(open instanceof BatchBuilder) || this.#state !== 'running' || batch.isFull) return false
    if (batch.isMostlyPending) return true
    return this.#commitSlot?.ask() === false
  }

  /** Commits the open batch, unless a commit is already being written. */
  #sendCommit(): void {
    const open = this.#open
    if (open === undefined || this.#inFlightCommit !== undefined || this.#mustWait(open)) return
    const { batch, observer } = open
    observer?.committing()
    this.#sentOpenedAt = this.#openedAt
    this.retention.prepare(batch)
    const stepped = batch.toCommit()
    const made = {
      ...stepped,
      ...this.#lostAttempts.offer(stepped.first + stepped.entries.length - 1),
      ...this.retention.offer(stepped, root => this.heldForCode.hasCommandsFor(root)),
    }
    this.#open = undefined
    const { areDueTaken } = this.#sources
    const inFlightCommit = prepareCommit(open, made, { base: this.#base, held: this.#held, areDueTaken })
    if (batch.isEmpty && made.losses === undefined && made.removals === undefined && !this.#isFull) {
      this.#applyCommitted(inFlightCommit)
      return this.#dispatch(inFlightCommit)
    }
    this.#inFlightCommit = inFlightCommit
    this.#commitSlot?.sent(batch.size)
    const { log = this.#options.journal } = this.#options
    log.append(inFlightCommit.commit).then(
      () => this.#onDurable(inFlightCommit),
      (error: unknown) => this.#onCommitFailed(inFlightCommit, error),
    )
    this.#overlap.sent()
  }

  #onDurable(inFlightCommit: InFlightCommit): void {
    this.#inFlightCommit = undefined
    this.#commitSlot?.completed()
    this.#overlap.completed()
    this.#options.storage?.works('journal')
    // The host may have been killed while the commit was being written.
    if (this.isOver) return abandonSent(inFlightCommit, ENDED)
    try {
      assertOwned(inFlightCommit, this.#options)
      this.#applyCommitted(inFlightCommit)
      // Start the next commit before dispatching this one, to keep the disk busy.
      this.#sendCommit()
      this.#dispatch(inFlightCommit)
    } catch (error) {
      this.#fail(error)
    }
    this.#scheduleNext()
  }

  /** Makes the results of a durable batch the current state. */
  #applyCommitted({ batch, commit, base, holdsDue, observer }: InFlightCommit): void {
    const now = this.#options.clock.now()
    this.#lostAttempts.committed()
    this.#poisonDetector.committed(batch)
    observer?.committed(batch.isEmpty ? undefined : commit, batch.bytes)
    this.loadHistory.committed(commit.entries, this.#options.clock.elapsed() - this.#sentOpenedAt, now)
    this.#base = base
    for (const change of commit.records) this.#sources.note(change.index)
    this.#pace.committed(commit)
    if (holdsDue) this.#sources.committed()
    for (const instance of batch.instances.values()) {
      this.cache.committed(instance, now)
      if (instance.binding.behavior.keep !== undefined) this.retention.pruner.noteGrowth()
    }
    if (commit.removals !== undefined) {
      this.retention.committed(commit.removals)
      this.#held = notRemovedBy(commit, this.#held)
    }
    this.heldForCode.committed(commit)
    this.#workScan.note(batch.instances.values())
    this.cache.sweep(now)
  }

  #dispatch({ batch, commit, taken }: InFlightCommit): void {
    this.#dispatcher.actionSends.committed(taken)
    this.#dispatcher.dispatch(batch, this.#options.clock.now())
    this.#sampler?.note(commit)
    this.deadLetterLimiter.committed(commit)
    this.#options.onCommitted?.(batch.instances.values())
  }

  #onCommitFailed(inFlightCommit: InFlightCommit, error: unknown): void {
    const open = this.#open
    const reason = commitFailed(error)
    this.#inFlightCommit = undefined
    this.#commitSlot?.completed()
    this.#open = undefined
    if (!isJournalFull(error) || this.isOver) {
      abandonSent(inFlightCommit, this.isOver ? ENDED : reason, open)
      return this.#fail(error)
    }
    const from = {
      sources: this.#sources,
      cache: this.cache,
      poisonDetector: this.#poisonDetector,
      lostAttempts: this.#lostAttempts,
    }
    this.retention.lost(error)
    rollBack([inFlightCommit, open], error, from)
    this.queues.discardAfter(this.#base.position)
    this.heldForCode.load()
    this.#options.storage?.fails('journal', error.message)
    this.#loopTimer.backOff(this.#options.limits.journalFullRetryMs)
  }

  #fail(cause: unknown): void {
    if (this.isOver) return
    const error = asError(cause)
    this.#options.logger.error({ error: toErrorValue(error) }, 'the runtime failed')
    this.#end('failed')
    this.runner.abort('the runtime failed')
    this.#options.onFailed?.(error)
  }

  /** Schedules the next turn: immediately if there is work, else at the next due time, materializing meanwhile. */
  #scheduleNext(): void {
    if (this.isOver) return this.#idle.notify()
    const { clock, limits } = this.#options
    this.#loopTimer.cancel()
    if (this.#canTurn) return this.#wake()
    if (this.#inFlightCommit !== undefined || this.#commitSlot?.isWaiting === true) return
    if (this.#hasMore && this.#isBlocked) return
    this.#idle.notify()
    const sweepAt = this.#state === 'running' ? this.retention.nextAt : Number.POSITIVE_INFINITY
    const waitMs = Math.min(this.#sources.nextAt, sweepAt) - clock.now()
    this.#loopTimer.in(Math.max(limits.settleAfterMs, this.#pace.leftMs(clock.elapsed())), () =>
      this.#materialize(),
    )
    this.#loopTimer.in(waitMs)
  }

  #materialize(): void {
    if (this.isOver || this.#turning || this.#inFlightCommit !== undefined) return
    this.#pace.materialized(this.#options.clock.elapsed())
    try {
      materializeRows(this.#options)
    } catch (error) {
      this.#fail(error)
    }
  }
}

/** A full disk is not fatal here: tables may lag, because the segments hold the same data. */
function materializeRows({ journal, logger }: Pick<ShardHostOptions, 'journal' | 'logger'>): void {
  try {
    journal.materialize()
  } catch (error) {
    if (!isJournalFull(error)) throw error
    logger.warn({ error: toErrorValue(error) }, 'no disk space to update the tables of the journal')
  }
}

interface EndingHost {
  readonly runner: ActivityRunner
  readonly isIdle: boolean
  readonly isOver: boolean
  whenIdle(): Promise<void>
  submit(command: Command): void
}

/** Time allowed for committing the results of attempts, however short the grace period was. */
const COMMIT_MS = 5_000

/**
 * Signals attempts to stop, waits up to `withinMs` for them, and commits their results. No attempt is active
 * afterwards.
 */
async function drain(
  host: EndingHost,
  workScan: Pick<PendingWorkScan, 'leaveCleanly'>,
  clock: Clock,
  withinMs: number,
): Promise<void> {
  host.runner.stop('the runtime is stopping')
  await within(clock, withinMs, async () => {
    // Accepted commands may have started more attempts.
    for (await host.runner.drain(); !host.isIdle && !host.isOver; await host.runner.drain())
      await host.whenIdle()
  })
  host.runner.abandon()
  await within(clock, COMMIT_MS, async () => {
    await host.whenIdle()
    if (host.isOver) return
    workScan.leaveCleanly()
    await host.whenIdle()
  })
}

/**
 * Commits that the running attempts continue in this member's session, and returns whether that succeeded in time. If
 * not, they are aborted. Commits made or still being written may then say that they continue, so the next owner is
 * notified that they are lost.
 */
async function detach(host: EndingHost, clock: Clock, withinMs: number, at: MemberSession): Promise<boolean> {
  host.runner.close()
  let leaving: readonly Command[] = []
  const isInTime = await within(clock, withinMs, async () => {
    await host.whenIdle()
    leaving = host.runner.leaving(at)
    for (const operation of leaving) host.submit(operation)
    await host.whenIdle()
  })
  if (isInTime && !host.isOver) return true
  host.runner.abort('the shard is moving to another member')
  for (const { target } of leaving) host.submit(memberGoneCommand(target, at))
  return false
}
