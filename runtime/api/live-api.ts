/**
 * The verbs of the contract on a runtime in this process. Commands are checked and sent like those of handles (runtime/client/).
 */

import { encode, normalize, toErrorValue } from '../../actors/codec/codec.js'
import type { AuditView } from '../../actors/contract/audit.js'
import { callerOf } from '../../actors/contract/command-verbs.js'
import type { Api, Input } from '../../actors/contract/contract.js'
import type { DefinitionView } from '../../actors/contract/definition.js'
import type {
  ProblemMember,
  ProblemsReply,
  RetryPreview,
  StateCount,
  Suggestions,
} from '../../actors/contract/problems.js'
import type { LeasedTask, ReportResult } from '../../actors/contract/queues.js'
import type { Finding, SystemView } from '../../actors/contract/system.js'
import type { Timeline } from '../../actors/contract/timeline.js'
import type { UpgradePreview } from '../../actors/contract/upgrade.js'
import type {
  ActorView,
  AskReply,
  BackupReply,
  BatchOutcome,
  BeatReply,
  CallReply,
  CompactReply,
  DeadLetterView,
  Description,
  EraseReply,
  ListedView,
  PublishedPage,
  ReceiptReply,
  RetryReply,
  StartReply,
  Stats,
  TellReply,
  WaitingRun,
} from '../../actors/contract/views.js'
import { InvalidEventError, NotStartedError } from '../../actors/errors/errors.js'
import { type Address, addressOf, idOf, parentOf } from '../../actors/model/address.js'
import { readAttemptToken } from '../../actors/model/attempt-token.js'
import type { Caller } from '../../actors/model/caller.js'
import type { ActorEvent, Command, Operation } from '../../actors/model/command.js'
import type { JournalEntry } from '../../actors/model/commit.js'
import type { Behavior } from '../../actors/model/definition.js'
import type { RestorePoint } from '../../actors/model/revision.js'
import type { EventPage } from '../../actors/ports/event-log.js'
import type { AppliedCommand } from '../../actors/ports/inbox.js'
import { defined } from '../../actors/util/defined.js'
import { admitReason, endCommand, messageCommand, startCommand } from '../client/handle/admission.js'
import { completed, recordHeartbeat } from '../client/handle/completing.js'
import { selected } from '../client/handle/durable-snapshot.js'
import { type EventSource, queuedEvents, resumedEvents } from '../client/handle/events.js'
import { Condition, firstSince, replyToCall } from '../client/handle/first-state.js'
import { inOrder, STORED, submitInOrder } from '../client/handle/send-order.js'
import type { CommittedState, Recipient } from '../client/handle/service.js'
import { changesOf } from '../client/handle/states.js'
import { Deadline } from '../client/handle/wait.js'
import { earlyRetries } from '../engine/inbox/due-actors.js'
import type { Bindings } from '../engine/step/bindings.js'
import { assertKnownState, type Versioned, versionedChild } from '../engine/step/until.js'
import { waitingRunOf } from '../engine/verify/waiting-run.js'
import { appliedIf } from '../features/batches/apply-if.js'
import { admitPoll, applyReports, releaseAll, stopRequestFor } from '../features/queues/worker-verbs.js'
import { eraseActor } from '../shard/erasure.js'
import { Retries } from '../shard/retry/retries.js'
import type { Shard, ShardService } from '../shard/shard-service.js'
import { FILES_NOT_CHECKED, findingsOf } from '../system/findings.js'
import { storedSystem } from '../system/shard-system.js'
import { auditPage } from './common/audit-page.js'
import { historyPage, lastSeqOf, withStacks } from './common/history-window.js'
import { assertTakesAddress } from './common/parameters.js'
import { publishedPage } from './common/published-page.js'
import { timelineOf } from './common/timeline.js'
import { actorView, letterView, typeView } from './common/views.js'
import { definitionView } from './definition.js'
import { counted, type ListingDeps, listed } from './listing.js'
import { problemMembersOf, problemsOf, statesOf, suggestionsOf } from './summaries.js'

export interface LiveDeps {
  readonly service: ShardService
  readonly bindings: Bindings
  readonly about: About
  /** Milliseconds since 1970. */
  readonly startedAt: number
  /** Durability stated in receipts; `disk` when absent. */
  readonly durability?: ReceiptReply['durability']
  /** In a cluster: erases what is left outside of this journal, of a root that was removed at a position: its events, or all. */
  readonly eraseCopies?: (root: Address, position: number, isComplete: boolean) => Promise<void>
  /** In a cluster: serves `doctor` for all of it. */
  readonly checkCluster?: Api['doctor']
  /** In a cluster: reaches the owners of other shards. */
  readonly owners?: Pick<Api, 'prepareResume'>
  /** Why the runtime accepts no commands, if so. */
  readonly trouble?: () => string | undefined
  /** The shard as it runs now. */
  shard(): Shard
}

/** What `describe` says about the process. */
export interface About {
  /** The version of Perdure. */
  readonly perdure: string
  /** Absolute path of the data directory. */
  readonly path: string
  readonly pid: number
  /** Set once the inspector's server listens. */
  inspectUrl?: string
  readonly redact?: readonly string[]
}

export class LiveApi implements Api {
  readonly #deps: LiveDeps
  readonly #storedSystem: () => Promise<SystemView>
  readonly #retries: Retries

  constructor(deps: LiveDeps) {
    this.#deps = deps
    const { service } = deps
    this.#retries = new Retries({
      service,
      history: () => service.history,
      format: () => deps.shard().host.format,
      owners: () => deps.owners ?? this,
    })
    this.#storedSystem = storedSystem({
      journal: () => service.journal,
      now: () => service.clock.now(),
      scan: slices => service.scan(slices),
    })
  }

  async describe(): Promise<Description> {
    const { about, startedAt, bindings, service } = this.#deps
    return {
      ...about,
      mode: 'live',
      startedAt,
      position: service.journal.position,
      types: bindings.types.map(type => typeView(bindings, type)),
    }
  }

  async definition(request: Input<'definition'>): Promise<DefinitionView> {
    return definitionView(request, { journal: this.#deps.service.journal, bindings: this.#deps.bindings })
  }

  async stats(): Promise<Stats> {
    const { service, startedAt } = this.#deps
    const { host, inbox } = this.#deps.shard()
    const { journal, clock } = service
    return {
      position: journal.position,
      bytes: journal.bytes(),
      actors: journal.counts(),
      deadLetters: journal.countDeadLetters() - host.heldForCode.count,
      ...defined({ deadLettersExpireAt: host.deadLetterLimiter.expiresSoonAt }),
      live: {
        uptimeMs: clock.now() - startedAt,
        commandsWaiting: inbox.size,
        activitiesRunning: host.runner.running,
        actorsInMemory: host.cache.size,
      },
    }
  }

  async system(): Promise<SystemView> {
    const stored = await this.#storedSystem()
    const { host, inbox } = this.#deps.shard()
    return {
      ...stored,
      position: this.#deps.service.journal.position,
      commandsWaiting: inbox.size,
      activitiesRunning: host.runner.running,
      load: host.loadHistory.view(stored.at),
      queues: host.queues.views(),
    }
  }

  async doctor(): Promise<readonly Finding[]> {
    if (this.#deps.checkCluster !== undefined) return this.#deps.checkCluster()
    const trouble = this.#deps.trouble?.()
    const advice = 'it is not accepting commands: check its log'
    return [
      trouble === undefined
        ? { about: 'runtime', verdict: 'good', found: 'accepts commands' }
        : { about: 'runtime', verdict: 'bad', found: trouble, advice },
      ...(await findingsOf(this)),
      FILES_NOT_CHECKED,
    ]
  }

  async start(request: Input<'start'>): Promise<StartReply> {
    const to = this.#root(request.address)
    return this.#applied(to, request, () =>
      startCommand(to, request.input, { ...request, caller: callerOf(request) }),
    )
  }

  async tell(request: Input<'tell'>): Promise<TellReply> {
    const to = this.#recipient(request)
    const command = messageCommand(to, request.event, request)
    return this.#tellReply(await submitInOrder(to, command, request.holdIfFailed ? STORED : undefined))
  }

  async ask(request: Input<'ask'>): Promise<AskReply> {
    const to = this.#recipient(request)
    return this.#applied(to, request, () => messageCommand(to, request.event, request))
  }

  /** Sends a command, and waits for the first state at or after it that matches `until`. */
  async #applied(
    to: Recipient,
    request: Omit<Input<'ask'>, 'event'>,
    command: () => Command | Promise<Command>,
  ): Promise<AskReply> {
    const condition = request.until === undefined ? undefined : this.#conditionOf(to, request.until)
    const deadline = new Deadline(to, request)
    const applied = await submitInOrder(to, command(), request.holdIfFailed ? STORED : undefined, deadline)
    const isReached = condition === undefined || condition.match(applied) !== undefined
    return this.#askReply(
      to.address,
      applied,
      isReached ? applied : await firstSince(to, applied, condition, deadline),
    )
  }

  #conditionOf(to: Recipient, until: string): Condition<CommittedState> {
    const of = this.#versioned(to)
    const condition = new Condition(to.address, until, committed => committed, of)
    if (of !== undefined) assertKnownState(to.address, until, of)
    return condition
  }

  /** The definition that knows the actor's states; undefined for a child that does not exist. */
  #versioned({ address, behavior }: Recipient): Versioned | undefined {
    if (parentOf(address) === undefined) return behavior
    const instance = this.#deps.shard().host.read(address)
    return instance && versionedChild(instance)
  }

  async call(request: Input<'call'>): Promise<CallReply> {
    const to = this.#recipient(request)
    const deadline = new Deadline(to, request)
    const command = messageCommand(to, request.event, { ...request, isCall: true })
    const applied = await submitInOrder(to, command, undefined, deadline)
    const reply = await replyToCall(to, applied, deadline)
    return { ...this.#receipt(applied), ...defined({ reply }) }
  }

  async cancel({ address, reason, ...names }: Input<'cancel'>): Promise<ReceiptReply> {
    const to = this.#recipient({ address })
    return this.#receipt(await submitInOrder(to, endCommand('cancel', to, reason, names)))
  }

  async terminate({ address, reason, ...names }: Input<'terminate'>): Promise<ReceiptReply> {
    const to = this.#recipient({ address })
    return this.#receipt(await submitInOrder(to, endCommand('terminate', to, reason, names)))
  }

  async quarantine({ address, reason, caller }: Input<'quarantine'>): Promise<ReceiptReply> {
    const to = this.#root(address, QUARANTINE_IS_FOR_ROOTS)
    return this.#operate(
      to,
      { type: 'quarantine', reason: admitReason(address, reason, to.service.limits) },
      caller,
    )
  }

  async release({ address, ...request }: Input<'release'>): Promise<ReceiptReply> {
    return this.#operate(this.#root(address, QUARANTINE_IS_FOR_ROOTS), { type: 'release' }, callerOf(request))
  }

  async #operate(to: Recipient, order: Operation, caller: Caller | undefined): Promise<ReceiptReply> {
    const command = { kind: 'operator', commandId: to.service.mintId(), target: to.address, order } as const
    return this.#receipt(await submitInOrder(to, { ...command, ...defined({ caller }) }))
  }

  async retry({ address, ...request }: Input<'retry'>): Promise<RetryReply> {
    this.#assertKnown(address)
    const instance = this.#deps.shard().host.read(address)
    if (instance === undefined) throw new NotStartedError(address)
    const attempts = earlyRetries(instance)
    const caller = callerOf(request) ?? PROGRAM
    await Promise.all(attempts.map(attempt => this.#deps.service.submit({ ...attempt, caller })))
    return { begun: attempts.length }
  }

  async applyIf(request: Input<'applyIf'>): Promise<BatchOutcome> {
    return appliedIf(() => this.#root(request.address), this.#deps.service, this.#retries, request)
  }

  async previewRetry({ address }: Input<'previewRetry'>): Promise<RetryPreview> {
    return this.#retries.preview(this.#root(address).address)
  }

  async prepareResume(request: Input<'prepareResume'>): Promise<RetryPreview> {
    assertTakesAddress('prepareResume', request.address)
    return this.#retries.prepareStarted(request)
  }

  async reset(request: Input<'reset'>): Promise<AskReply> {
    const applied = await this.#inOrder(request, () => this.#deps.service.revisions.reset(request))
    return this.#askReply(request.address, applied, applied)
  }

  async fork(request: Input<'fork'>): Promise<AskReply> {
    const applied = await this.#inOrder(request, () => this.#deps.service.revisions.fork(request))
    const address = addressOf(idOf(request.address).type, request.key)
    return { ...this.#askReply(address, applied, applied), created: true }
  }

  restorePoint(request: Input<'restorePoint'>): Promise<RestorePoint> {
    return this.#deps.service.revisions.restorePoint(request)
  }

  async waitingRun(request: Input<'waitingRun'>): Promise<WaitingRun | undefined> {
    return waitingRunOf(request, { journal: this.#deps.service.journal, bindings: this.#deps.bindings })
  }

  async remembers({ address, id }: Input<'remembers'>): Promise<boolean> {
    this.#assertKnown(address)
    return this.#deps.service.remembers(address, id)
  }

  previewUpgrade({ address }: Input<'previewUpgrade'>): Promise<UpgradePreview> {
    return this.#deps.service.revisions.previewUpgrade(address)
  }

  async upgrade(request: Input<'upgrade'>): Promise<AskReply> {
    const applied = await this.#inOrder(request, () => this.#deps.service.revisions.upgrade(request))
    return this.#askReply(request.address, applied, applied)
  }

  async complete(request: Input<'complete'>): Promise<ReceiptReply> {
    this.#assertKnown(readAttemptToken(request.token).actor)
    return this.#receipt(await completed(this.#deps.service, request))
  }

  async beat(request: { token: string; details?: unknown }): Promise<BeatReply> {
    this.#assertKnown(readAttemptToken(request.token).actor)
    const receipt = this.#receipt(await recordHeartbeat(this.#deps.service, request))
    return { ...receipt, ...stopRequestFor(request.token, this.#deps.shard()) }
  }

  async poll(request: Input<'poll'>): Promise<readonly LeasedTask[]> {
    const tasks = await this.#deps.shard().host.queues.poll(admitPoll(request, this.#deps.service.limits))
    return request.signal?.aborted === true ? releaseAll(this, tasks) : tasks
  }

  async report(request: Input<'report'>): Promise<readonly ReportResult[]> {
    return applyReports(request, this.#deps)
  }

  select(request: Input<'select'>): Promise<unknown> {
    return this.selectWith(request)
  }

  async selectWith({ address, selector, argument }: Input<'selectWith'>): Promise<unknown> {
    const result = await selected(this.#root(address), selector, argument)
    try {
      return normalize(result)
    } catch (error) {
      const found = `'${selector}': ${toErrorValue(error).message}`
      throw new InvalidEventError(address, 'a selector whose result can be encoded', found)
    }
  }

  async get({ address, atSeq }: { address: Address; atSeq?: number }): Promise<ActorView | undefined> {
    this.#assertKnown(address)
    const committed = await this.#deps.service.getState(address, atSeq)
    return committed && withStacks(actorView(address, committed), this.#deps.service.journal)
  }

  async history(request: Input<'history'>): Promise<readonly JournalEntry[]> {
    const { address } = request
    this.#assertKnown(address)
    const { service } = this.#deps
    return historyPage(request, {
      limits: service.limits,
      lastSeq: () => lastSeqOf(address, service.journal),
      page: (after, limit) => this.#entries(address, after, limit),
    })
  }

  async timeline(request: Input<'timeline'>): Promise<Timeline> {
    this.#assertKnown(request.address)
    const { service, bindings } = this.#deps
    const { clock, limits } = service
    return timelineOf(request, { journal: () => service.journal, bindings, clock, limits })
  }

  async #entries(address: Address, after: number, limit: number | undefined): Promise<JournalEntry[]> {
    const { service } = this.#deps
    const entries: JournalEntry[] = []
    const rows = this.#rows(limit)
    let bytes = 0
    for await (const entry of service.entries(address, after, rows)) {
      bytes += encode(entry).length
      if (entries.push(entry) >= rows || bytes >= service.limits.pageBytesMax) break
    }
    return entries
  }

  async published(request: Input<'published'>): Promise<PublishedPage> {
    this.#assertKnown(request.address)
    const { service } = this.#deps
    const { bindings, clock, limits } = service
    return publishedPage(request, { bindings, clock, limits, journal: () => service.journal })
  }

  changes({ address, after, signal }: Input<'changes'>): AsyncIterable<ActorView> {
    this.#assertFollowable(address)
    const options = {
      afterSeq: after,
      signal,
    }
    return views(address, changesOf(address, this.#deps.service, options))
  }

  events(request: Input<'events'>): AsyncIterable<ActorEvent> {
    const { address, signal } = request
    const { service } = this.#deps
    this.#assertFollowable(address)
    const follow: EventSource['follow'] = listener => service.followEvents(address, listener)
    const source: EventSource = { address, follow, onEnd: listener => service.onEnd(listener) }
    const live = queuedEvents(source, service.limits.eventsWaitingMax, signal)
    return resumedEvents(request, live, page => this.published(page))
  }

  eventLog(request: Input<'eventLog'>): AsyncIterable<EventPage> {
    this.#deps.bindings.current(request.type)
    return this.#deps.service.eventLog(request)
  }

  async list(request: Input<'list'> = {}): Promise<readonly ListedView[]> {
    return listed(request, this.#listing)
  }

  async count(request: Input<'count'> = {}): Promise<number> {
    return counted(request, this.#listing)
  }

  async problems(request: Input<'problems'> = {}): Promise<ProblemsReply> {
    return problemsOf(request, this.#listing)
  }

  async problemMembers(request: Input<'problemMembers'>): Promise<readonly ProblemMember[]> {
    return problemMembersOf(request, this.#listing)
  }

  async states(request: Input<'states'>): Promise<readonly StateCount[]> {
    return statesOf(request, this.#listing)
  }

  async suggest(request: Input<'suggest'>): Promise<Suggestions> {
    return suggestionsOf(request, this.#listing)
  }

  get #listing(): ListingDeps {
    const { service, bindings } = this.#deps
    const { journal, clock, limits } = service
    return { journal, clock, limits, bindings, scan: slices => service.scan(slices) }
  }

  async audit(request: Input<'audit'> = {}): Promise<readonly AuditView[]> {
    return auditPage(request, this.#deps.service)
  }

  async deadLetters({ after, limit }: Input<'deadLetters'> = {}): Promise<DeadLetterView[]> {
    return (await this.#deps.service.deadLetters(after, this.#rows(limit))).map(letterView)
  }

  async deadLetter({ id }: { id: string }): Promise<DeadLetterView | undefined> {
    const letter = this.#deps.service.journal.deadLetter(id)
    return letter && letterView(letter)
  }

  async retryDeadLetter({ id, ...request }: Input<'retryDeadLetter'>): Promise<TellReply> {
    const { commandId, position, handled } = await this.#deps.service.resolveDeadLetter(
      {
        type: 'redrive',
        letter: id,
      },
      callerOf(request) ?? PROGRAM,
    )
    return { ...this.#receiptAt(commandId, position), handled }
  }

  async dropDeadLetter({ id, reason, caller = PROGRAM }: Input<'dropDeadLetter'>): Promise<ReceiptReply> {
    const { service } = this.#deps
    const why = reason === undefined ? {} : { reason: admitReason(`letter ${id}`, reason, service.limits) }
    const { commandId, position } = await service.resolveDeadLetter(
      { type: 'drop', letter: id, ...why },
      caller,
    )
    return this.#receiptAt(commandId, position)
  }

  /** The type need not be known: its definition may be retired. */
  async erase({ address, wait, ...request }: Input<'erase'>): Promise<EraseReply> {
    const { service, eraseCopies } = this.#deps
    const reply = await this.#inOrder({ address }, async () => {
      const { blobs } = service
      const erased = await eraseActor(address, this.#deps.shard(), service, callerOf(request))
      // Other shards may not respond. The collector logs that and retries.
      await blobs.collected?.().catch(() => {})
      return erased
    })
    // An actor that has got the address since then keeps its events.
    const successor = service.journal.read(address)?.record.incarnation ?? service.journal.position + 1
    await eraseCopies?.(address, successor - 1, wait === true)
    return reply
  }

  async compact(): Promise<CompactReply> {
    return this.#deps.service.journal.compact()
  }

  async backup({ to }: { to: string }): Promise<BackupReply> {
    return { to, ...(await this.#deps.service.journal.backup(to)) }
  }

  #inOrder<Result>(
    { address }: { readonly address: Address },
    operate: () => Promise<Result>,
  ): Promise<Result> {
    return inOrder({ address, service: this.#deps.service }, undefined, operate)
  }

  #rows(limit: number | undefined): number {
    const { pageRowsMax } = this.#deps.service.limits
    return Math.min(limit ?? pageRowsMax, pageRowsMax)
  }

  /** @throws UnknownTypeError; UnavailableError once the runtime has ended, since a follower would never be notified. */
  #assertFollowable(address: Address): void {
    this.#assertKnown(address)
    void this.#deps.service.journal
  }

  /** @throws UnknownTypeError */
  #assertKnown(address: Address): Behavior {
    return this.#deps.bindings.current(idOf(address).type)
  }

  #recipient({ address, start }: { address: Address; start?: unknown }): Recipient {
    if (parentOf(address) === undefined) return this.#root(address)
    if (start !== undefined) throw notRoot(address)
    // The type's schema is for roots; events to children are checked by the child's machine.
    const behavior: Behavior = { ...this.#assertKnown(address), checkEvent: () => undefined }
    return { address, behavior, service: this.#deps.service }
  }

  #root(address: Address, why?: string): Recipient {
    if (parentOf(address) !== undefined) throw notRoot(address, why)
    return { address, behavior: this.#assertKnown(address), service: this.#deps.service }
  }

  #askReply(address: Address, applied: AppliedCommand, committed: CommittedState): AskReply {
    return { ...this.#tellReply(applied), snapshot: actorView(address, committed), created: applied.created }
  }

  #tellReply(applied: AppliedCommand): TellReply {
    return { ...this.#receipt(applied), handled: applied.handled }
  }

  #receipt({ commandId, position, duplicate }: AppliedCommand): ReceiptReply {
    return { ...this.#receiptAt(commandId, position), duplicate }
  }

  #receiptAt(id: string, position: number): ReceiptReply {
    const { durability = 'disk' } = this.#deps
    return { id, position, durability, duplicate: false }
  }
}

async function* views(address: Address, states: AsyncIterable<CommittedState>): AsyncGenerator<ActorView> {
  for await (const committed of states) yield actorView(address, committed)
}

/** Without a caller, a retry or a drop could not be told from those of the engine. */
const PROGRAM: Caller = { via: 'program' }

const QUARANTINE_IS_FOR_ROOTS = 'an actor is quarantined with all its children'

function notRoot(
  address: Address,
  why = 'children are started by their parent and have no selectors',
): InvalidEventError {
  return new InvalidEventError(address, `a root actor: ${why}`, 'the address of a child')
}
