/**
 * A shard at work, and the whole of Perdure in one loop: take a batch from the inbox, step it, make one
 * commit of it, and once that is durable let out what it holds.
 *
 * While one commit is on its way to the disk (the flight), the next batch is stepped on what it made, and
 * flies when the first has arrived.
 *
 * Invariants
 * 1. Nothing leaves before its commit is durable: answers, events, custom actions, attempts all wait for it.
 * 2. One commit is on its way at a time. Who reads sees what is durable; only the batch being filled sees more.
 * 3. A batch that could not be committed changed nothing, nor did the one stepped on it. What came from inside
 *    is stepped again later, and so is what an inbox delivers once; who else sent from outside is told.
 * 4. Recovery runs no user code: it reads positions, and has attempts that were lost made again.
 */

import type { Address } from '../../actors/address.js'
import { toErrorValue } from '../../actors/codec.js'
import type { Command, MemberSession } from '../../actors/command.js'
import { isJournalFull, type PerdureError, UnavailableError } from '../../actors/errors.js'
import { CURRENT_FORMAT } from '../../actors/formats.js'
import type { Delivery } from '../../actors/inbox.js'
import type { BatchObserver } from '../observe/observer.js'
import { ActorCache, activated } from './commit/actor-cache.js'
import { AttributeWalk } from './commit/attribute-walk.js'
import { Batch } from './commit/batch.js'
import {
  type Base,
  BatchBuilder,
  type Filled,
  flightOf,
  groundOf,
  type InFlightCommit,
  notRemovedBy,
} from './commit/batch-builder.js'
import type { BatchDeps } from './commit/batch-deps.js'
import type { CommitSlot } from './commit/commit-scheduler.js'
import { sortPending } from './commit/held-commands.js'
import { LetterBounds } from './commit/letter-bounds.js'
import { abandon, abandonSent, assertOurs, takeBack } from './commit/lost-batches.js'
import { PoisonDetector } from './commit/poison-detector.js'
import {
  asError,
  commitFailed,
  delayForRoom,
  deliveriesOf,
  ENDED,
  leaveUnknown,
  REFUSALS,
  refuse,
} from './commit/refusals.js'
import { Retention } from './commit/retention.js'
import { settleRows } from './commit/settling.js'
import type { ActivityRunner } from './dispatch/activity-runner.js'
import { createDispatch } from './dispatch/create-dispatch.js'
import type { Dispatcher } from './dispatch/dispatcher.js'
import type { Followers } from './dispatch/followers.js'
import { CommandSources } from './inbox/command-sources.js'
import { Idle } from './inbox/idle.js'
import { LoopTimer } from './inbox/loop-timer.js'
import { ShardQueues } from './queues/shard-queues.js'
import { LostAttempts } from './recovery/lost-attempts.js'
import type { PendingWorkScan } from './recovery/pending-work-scan.js'
import { type Sampler, samplerFor } from './sampler.js'
import type { ShardHostOptions } from './shard-host-options.js'
import { letGoOn, runOut } from './shutdown.js'
import type { ActorInstance } from './step/actor-instance.js'

export class ShardHost {
  readonly followers: Followers
  readonly cache: ActorCache
  readonly runner: ActivityRunner
  readonly queues: ShardQueues
  readonly retention: Retention
  readonly #options: ShardHostOptions
  readonly #sources: CommandSources
  readonly #dispatcher: Dispatcher
  readonly #poisonDetector: PoisonDetector
  readonly #sampler: Sampler | undefined
  readonly #attributeWalk: AttributeWalk
  readonly #letterBounds: LetterBounds
  readonly #lostAttempts: LostAttempts
  readonly #walk: PendingWorkScan
  readonly #commitSlot: CommitSlot | undefined
  /** What is durable: the next batch is stepped on it, or on the flight that will be. */
  #base: Base
  /** Pending as well, for whoever has their actors' versions. */
  #held: readonly Command[]
  /** The batch being filled. */
  #open: Filled | undefined
  /** The batch whose commit is on its way. */
  #inFlightCommit: InFlightCommit | undefined
  #state: 'running' | 'stopping' | 'stopped' | 'failed' = 'running'
  #turning = false
  readonly #loopTimer: LoopTimer
  readonly #idle = new Idle()

  constructor(options: ShardHostOptions) {
    const { journal, bindings, limits, clock } = options
    this.#options = options
    this.#loopTimer = new LoopTimer(clock, () => this.#turn())
    this.followers = options.followers
    this.cache = new ActorCache(journal, bindings, limits, options.hosts)
    this.#lostAttempts = new LostAttempts(options)
    const { pending, held } = sortPending(options)
    this.#base = { position: journal.position, pending }
    this.#held = held
    this.#sources = new CommandSources(options)
    this.retention = new Retention(options, this.cache, () => this.#wake())
    const wasKilled = options.wasKilled ?? journal.wasKilled
    this.#poisonDetector = new PoisonDetector(wasKilled, pending, limits, journal, options.poisonLock)
    this.#sampler = samplerFor(options, command => this.submit(command))
    this.#attributeWalk = new AttributeWalk(options)
    this.#letterBounds = new LetterBounds(options, command => this.submit(command))
    this.queues = new ShardQueues(options, this)
    const { runner, dispatcher, walk } = createDispatch(options, this.#lostAttempts, this.#sources, this)
    this.runner = runner
    this.#dispatcher = dispatcher
    this.#walk = walk
    this.#commitSlot = options.commitScheduler?.slot({
      depart: () => this.#go(() => this.#depart()),
      gathered: () => this.#open?.batch.size ?? 0,
    })
    options.inbox.onArrival(() => this.#wake())
  }

  start(): void {
    this.#wake()
  }

  /** A command from inside: a result, an order of the engine. There is always room for it. */
  submit(command: Command): void {
    if (this.isOver) return this.#options.onLate?.(command)
    this.#sources.submit(command)
    this.#wake()
  }

  /** A command of the engine that needs an answer. It does not wait for room in the inbox. Only while there is no `refusal`. */
  deliver(delivery: Delivery): void {
    this.#sources.deliver(delivery)
    this.#wake()
  }

  /** The log has no room for what is on its way, and goes on trying: whoever sent it is told. */
  delayed(reason: string): void {
    const waiting = [this.#inFlightCommit, this.#open].flatMap(one => one?.taken ?? [])
    delayForRoom(deliveriesOf(waiting), reason)
  }

  /** The actor as last committed; undefined when never born, or its version is not here. */
  read(address: Address): ActorInstance | undefined {
    return activated(this.cache, address, this.#options)
  }

  /** Why nothing can be sent now, or undefined. */
  get refusal(): PerdureError | undefined {
    if (this.#state === 'running') return undefined
    return new UnavailableError(REFUSALS[this.#state])
  }

  /** Whether it has ended, and will do nothing more. */
  get isOver(): boolean {
    return this.#state === 'stopped' || this.#state === 'failed'
  }

  /** Whether nothing waits to be stepped. Activities may still run. */
  get isIdle(): boolean {
    return !this.#turning && this.#inFlightCommit === undefined && this.#open === undefined && !this.#hasMore
  }

  /** Commands that wait inside, that actors sent, and that wait for a version. */
  get waiting(): { readonly inside: number; readonly pending: readonly Command[]; readonly held: number } {
    return { inside: this.#sources.insideSize, pending: this.#base.pending, held: this.#held.length }
  }

  /** Resolves when nothing waits to be stepped. */
  whenIdle(): Promise<void> {
    if (this.isIdle || this.isOver) return Promise.resolve()
    this.#wake()
    return this.#idle.wait()
  }

  /** Looks once more at all that is owed: whoever ran what is away may be gone. */
  review(): void {
    this.#walk.again()
    this.#wake()
  }

  /** Steps all that was accepted, lets attempts end for up to `withinMs`, and commits what came of them. */
  async stop(withinMs: number): Promise<void> {
    await this.#ending(() => runOut(this, this.#walk, this.#options.clock, withinMs))
  }

  /** Ends, and what runs goes on: `onLate` is told of its results. Answers false when that was not to be had in time. */
  async leave(withinMs: number, at: MemberSession): Promise<boolean> {
    this.#walk.leave()
    return (await this.#ending(() => letGoOn(this, this.#options.clock, withinMs, at))) === true
  }

  async #ending<T>(ending: () => Promise<T>): Promise<T | undefined> {
    if (this.#state !== 'running') return undefined
    this.#state = 'stopping'
    this.queues.close()
    const how = await ending()
    this.#end('stopped')
    for (const late of this.#sources.leftInside()) this.submit(late)
    return how
  }

  /** Ends at once, as a crash would: nothing is committed any more. */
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
    this.#attributeWalk.stop()
    this.retention.stop()
    this.#letterBounds.stop()
    refuse(this.#sources.leftOutside(), 'the runtime ended before the command was taken')
    leaveUnknown(this.#poisonDetector.waiting, ENDED)
    this.#poisonDetector.end()
    abandon(this.#open, 'the runtime ended before the command was committed')
    this.#open = undefined
    this.#idle.tell()
  }

  /** Whether there is anything to step beside what the batch at hand holds. */
  get #hasMore(): boolean {
    const isRunning = this.#state === 'running'
    const pending =
      this.#open?.batch.pending.size ?? (this.#inFlightCommit?.base ?? this.#base).pending.length
    return (
      pending > 0 ||
      this.#sources.hasWork(this.#options.clock.now(), isRunning) ||
      (isRunning && this.#walk.canGoOn) ||
      (this.#open === undefined && this.#wantsCommit)
    )
  }

  /** Whether a turn could do anything now: what cannot be stepped on a flight waits until that has arrived. */
  get #canTurn(): boolean {
    if (this.#inFlightCommit === undefined && this.#commitSlot?.isWaiting !== true)
      return this.#open !== undefined || (this.#hasMore && !this.#isBarred)
    if (this.#open === undefined) return !this.#poisonDetector.isInCharge && this.#hasMore
    return !this.#open.batch.isFull && this.#hasMore
  }

  get #isBarred(): boolean {
    return this.#poisonDetector.isBarred(() => this.#wake())
  }

  /** Whether a commit is needed even without commands. */
  get #wantsCommit(): boolean {
    return this.#lostAttempts.wantsCommit || (this.#state === 'running' && this.retention.wantsCommit)
  }

  #wake(): void {
    if (!this.#turning && !this.isOver) this.#loopTimer.soon()
  }

  #turn(): void {
    this.#go(() => {
      this.#fill()
      this.#depart()
    })
  }

  #go(work: () => void): void {
    if (this.isOver) return
    this.#turning = true
    try {
      work()
    } catch (error) {
      this.#fail(error)
    }
    this.#turning = false
    this.#rest()
  }

  /** Steps what there is to step, as far as the batch at hand has room. */
  #fill(): void {
    const { limits, clock } = this.#options
    // The poison detector steps only on what is durable.
    if (this.#open === undefined && this.#inFlightCommit !== undefined && this.#poisonDetector.isInCharge)
      return
    const now = clock.now()
    if (this.#state === 'running') {
      this.#sources.replenish(now, address => this.read(address))
      this.#walk.goOn(this.#sources.insideSize === 0 && this.#base.pending.length === 0)
    }
    const observer = this.#open === undefined ? this.#options.observer?.batch() : this.#open.observer
    const deps = this.#deps(now, observer)
    if (this.#poisonDetector.isInCharge) {
      if (this.#isBarred) return
      this.#open = { ...this.#poisonDetector.next(deps, this.#sources), observer }
      observer?.paused()
      return
    }
    const batchBuilder =
      this.#open instanceof BatchBuilder ? this.#open : new BatchBuilder(new Batch(deps), limits, observer)
    this.#open = batchBuilder
    batchBuilder.batch.timed(deps)
    observer?.resumed()
    // What flies may arrive at any moment: it is looked for between slices. While none does one slice departs alone, and
    // the rest is stepped meanwhile: of all that waits in one commit, what comes of it would wait for the next, in step.
    batchBuilder.fill(this.#sources, limits.sliceCommandsMax)
    observer?.paused()
    this.#open = batchBuilder.isOfUse || this.#wantsCommit || this.#isFull ? batchBuilder : undefined
  }

  /** Commits are tried then, though nothing be in them: who is told to send nothing meanwhile must learn when it is over. */
  get #isFull(): boolean {
    return this.#options.storage?.has('journal') === true
  }

  #deps(now: number, observer: BatchObserver | undefined): BatchDeps {
    const { bindings, limits, journal, time, isHere } = this.#options
    const format = this.#options.format?.() ?? CURRENT_FORMAT
    const stamp = time === 'event' ? Number.NEGATIVE_INFINITY : now
    const ground = groundOf(this.#inFlightCommit, { base: this.#base, instances: this.cache, journal })
    const before = { lostAttempts: this.#lostAttempts, unborn: this.#poisonDetector.unborn }
    return { bindings, limits, format, now, stamp, observer, isHere, ...ground, ...before }
  }

  /** Whether the batch at hand has more to step first, or has to wait for those of other shards. */
  #isHeldBack(open: Filled): boolean {
    const { batch } = open
    // A batch of the poison detector gets nothing more to step.
    if (!(open instanceof BatchBuilder) || this.#state !== 'running' || batch.isFull) return false
    if (batch.isMostlyPending) return true
    return this.#commitSlot?.ask() === false
  }

  /** Sends the batch at hand on its way, unless one is. */
  #depart(): void {
    const open = this.#open
    if (open === undefined || this.#inFlightCommit !== undefined || this.#isHeldBack(open)) return
    const { batch, observer } = open
    observer?.committing()
    const stepped = batch.toCommit()
    const made = {
      ...stepped,
      ...this.#lostAttempts.offer(stepped.first + stepped.entries.length - 1),
      ...this.retention.offer(stepped),
    }
    this.#open = undefined
    const { areDueTaken } = this.#sources
    const inFlightCommit = flightOf(open, made, { base: this.#base, held: this.#held, areDueTaken })
    if (batch.isEmpty && made.losses === undefined && made.removals === undefined && !this.#isFull) {
      this.#arrived(inFlightCommit)
      return this.#letOut(inFlightCommit)
    }
    this.#inFlightCommit = inFlightCommit
    this.#commitSlot?.departed(batch.size)
    const { log = this.#options.journal } = this.#options
    log.append(inFlightCommit.commit).then(
      () => this.#landed(inFlightCommit),
      (error: unknown) => this.#lost(inFlightCommit, error),
    )
  }

  /** A commit is durable. */
  #landed(inFlightCommit: InFlightCommit): void {
    this.#inFlightCommit = undefined
    this.#commitSlot?.landed()
    this.#options.storage?.works('journal')
    // A kill may have come while the commit was on its way.
    if (this.isOver) return abandonSent(inFlightCommit, ENDED)
    try {
      assertOurs(inFlightCommit, this.#options)
      this.#arrived(inFlightCommit)
      // The next is on its way while this one is let out: the disk need not wait for it.
      this.#depart()
      this.#letOut(inFlightCommit)
    } catch (error) {
      this.#fail(error)
    }
    this.#rest()
  }

  /** What a batch made is what there is from now on. */
  #arrived({ batch, commit, base, holdsDue, observer }: InFlightCommit): void {
    const now = this.#options.clock.now()
    this.#lostAttempts.committed()
    this.#poisonDetector.committed(batch)
    observer?.committed(batch.isEmpty ? undefined : commit, batch.bytes)
    this.#base = base
    for (const change of commit.records) this.#sources.note(change.index)
    if (holdsDue) this.#sources.committed()
    for (const instance of batch.instances.values()) {
      this.cache.committed(instance, now)
      if (instance.binding.behaviour.keep !== undefined) this.retention.pruner.noteGrowth()
    }
    if (commit.removals !== undefined) {
      this.retention.committed(commit.removals)
      this.#held = notRemovedBy(commit, this.#held)
    }
    this.#walk.note(batch.instances.values())
    this.cache.sweep(now)
  }

  /** Lets out what a durable batch holds. */
  #letOut({ batch, commit }: InFlightCommit): void {
    this.#dispatcher.dispatch(batch, this.#options.clock.now())
    this.#sampler?.note(commit)
    this.#letterBounds.committed(commit)
    this.#options.onCommitted?.(batch.instances.values())
  }

  /** A commit did not become durable. */
  #lost(inFlightCommit: InFlightCommit, error: unknown): void {
    const open = this.#open
    const reason = commitFailed(error)
    this.#inFlightCommit = undefined
    this.#commitSlot?.landed()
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
    takeBack([inFlightCommit, open], error, from)
    this.#options.storage?.fails('journal', error.message)
    this.#loopTimer.leaveAlone(this.#options.limits.journalFullRetryMs)
  }

  #fail(cause: unknown): void {
    if (this.isOver) return
    const error = asError(cause)
    this.#options.logger.error({ error: toErrorValue(error) }, 'the runtime failed')
    this.#end('failed')
    this.runner.abort('the runtime failed')
    this.#options.onFailed?.(error)
  }

  /** Nothing to do for now: set the alarm for what is due next, and settle the journal meanwhile. */
  #rest(): void {
    if (this.isOver) return this.#idle.tell()
    const { clock, limits } = this.#options
    this.#loopTimer.cancel()
    if (this.#canTurn) return this.#wake()
    if (this.#inFlightCommit !== undefined || this.#commitSlot?.isWaiting === true) return
    if (this.#hasMore && this.#isBarred) return
    this.#idle.tell()
    const sweepAt = this.#state === 'running' ? this.retention.nextAt : Number.POSITIVE_INFINITY
    const waitMs = Math.min(this.#sources.nextAt, sweepAt) - clock.now()
    this.#loopTimer.in(limits.settleAfterMs, () => this.#settle())
    this.#loopTimer.in(waitMs)
  }

  #settle(): void {
    if (this.isOver || this.#turning || this.#inFlightCommit !== undefined) return
    try {
      settleRows(this.#options)
    } catch (error) {
      this.#fail(error)
    }
  }
}
