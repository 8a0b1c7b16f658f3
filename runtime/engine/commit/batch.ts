/**
 * A batch of steps that becomes one commit. Nothing in it is visible before the commit is durable. If the commit fails,
 * the batch is discarded without any effect.
 */

import { encodedLength, toErrorValue, toTracedError } from '../../../actors/codec/codec.js'
import { DeadLetterNotFoundError, type ErrorValue, type PerdureError } from '../../../actors/errors/errors.js'
import { stepFailed } from '../../../actors/errors/wire-error.js'
import type { Limits } from '../../../actors/limits/limits.js'
import { type Address, parentOf } from '../../../actors/model/address.js'
import type { AuditRecord } from '../../../actors/model/audit.js'
import type { Command } from '../../../actors/model/command.js'
import { type IdIndex, IdMap } from '../../../actors/model/command-id.js'
import type {
  Commit,
  InboxPosition,
  JournalEntry,
  PublishedEvent,
  RecordChange,
} from '../../../actors/model/commit.js'
import { FORMAT_OF } from '../../../actors/model/formats.js'
import { type ActorRecord, areLong } from '../../../actors/model/record.js'
import { isResumption, isRevision } from '../../../actors/model/revision.js'
import { droppingBaggage } from '../../../actors/model/trace-context.js'
import type { AppliedCommand, CommandOutcome, Delivery } from '../../../actors/ports/inbox.js'
import type { StoredDeadLetter } from '../../../actors/ports/journal.js'
import type { BatchObserver } from '../ports/observer.js'
import type { Deploy, ErasingBatch } from '../ports/shard-options.js'
import { type ActorInstance, addedBytes, isSnapshotDue, revive } from '../step/actor-instance.js'
import type { Application, Applied, OlderIds, StepDeps } from '../step/application.js'
import { applyCommand, failCommand } from '../step/apply-command.js'
import { awaits } from '../step/apply-result.js'
import type { Bindings } from '../step/bindings.js'
import { callerVersionFor, implicitStartFor, NotStarted } from '../step/create-actor.js'
import type { Act } from '../step/draft.js'
import { holdInstead, mayHold } from '../step/held-commands.js'
import { indexedIdsOf, olderIdsIn, repetition } from '../step/recent-commands.js'
import { assertKnownState, versionedChild } from '../step/until.js'
import { auditRecordOf, isSameRetry, withoutCaller } from './audit-records.js'
import { unmetCondition, withoutCondition } from './conditions.js'
import {
  awaitingToken,
  DeadLetterChanges,
  type DeadLetterCommand,
  isDeadLetterCommand,
  redrivenCommand,
} from './dead-letters.js'
import { deadLetterFailure, type FailureReport, failuresIn } from './failure-report.js'
import { type HeldForCode, type Target, withoutDeployFields } from './held-for-code.js'
import {
  applyOrHold,
  isInRecord,
  isKept,
  mayBeHeld,
  outcomeOf,
  refusal,
  refusedBy,
  replyToDropped,
  unchangedResult,
  waitingToken,
  wantsNoReply,
  wasCreatedBy,
} from './outcomes.js'
import { PendingCommands } from './pending-commands.js'
import { indexOf } from './record-index.js'

/** A reply to send once the commit is durable. */
export interface DueReply {
  readonly delivery: Delivery
  readonly outcome: CommandOutcome
  /** For a duplicate command: the entry whose state the original reply contained. */
  readonly repeatOf?: { readonly address: Address; readonly seq: number }
}

/** The result of a command, and the implicit start of its actor, which must be recorded first. */
interface Stepped {
  readonly application: Application
  readonly implicitStart?: Applied
}

/**
 * Every commit stores all pending commands. A batch therefore steps at least one in this many, so that each command is
 * stored only a few times on average, however many a step has sent.
 */
const PENDING_RATIO = 4

export class Batch {
  readonly pending: PendingCommands
  /** Commands for actors in other shards. */
  readonly #sent: Command[] = []
  readonly #taken = new Map<InboxPosition['inbox'], InboxPosition>()
  readonly entries: JournalEntry[] = []
  readonly published: PublishedEvent[] = []
  readonly acts: Act[] = []
  readonly replies: DueReply[] = []
  readonly failures: FailureReport[] = []
  /** The instance after each entry, for subscribers. */
  readonly stepped: ActorInstance[] = []
  readonly instances = new Map<Address, ActorInstance>()
  /** For actors with long lists: the instance before the batch, so that only their changes are written and dispatched. */
  readonly predecessors = new Map<Address, ActorInstance>()
  /** The ids that its steps have moved out of records. */
  readonly ids = new IdMap()
  readonly #olderId: OlderIds
  /** The records to which an erasure prunes histories in this commit. */
  readonly bases: ActorRecord[] = []
  readonly #letters: DeadLetterChanges
  readonly #audit: AuditRecord[] = []
  readonly #snapshots = new Set<Address>()
  #deps: BatchDeps
  /** Whether the pending commands must be committed although nothing was stepped. */
  changesPending = false
  /** If set, collects the commands released from quarantine instead of stepping them immediately. */
  released: Command[] | undefined
  /** Commands processed, whether applied or not. */
  size = 0
  /** Maximum number of commands. */
  readonly sizeMax: number
  /** Size so far, slightly overestimated. */
  #bytes = 0

  constructor(deps: BatchDeps) {
    this.#deps = deps
    this.#letters = new DeadLetterChanges(id => deps.letter(id))
    this.#olderId = olderIdsIn((of, id) => this.ids.get(of, id) ?? deps.indexedId?.(of, id), deps.now)
    this.pending = new PendingCommands(deps.pending)
    this.sizeMax = Math.max(deps.limits.commitCommandsMax, Math.floor(this.pending.size / PENDING_RATIO))
  }

  /** Updates time and format for the following steps, since a batch is filled over several turns. */
  setTime({ now, stamp, format }: Pick<BatchDeps, 'now' | 'stamp' | 'format'>): void {
    this.#deps = { ...this.#deps, now, stamp, format }
  }

  /** Ids of the dead letters that this batch redrives or drops. */
  get settled(): ReadonlySet<string> {
    return new Set(this.#letters.settled.map(one => one.id))
  }

  get bytes(): number {
    return this.#bytes
  }

  get isFull(): boolean {
    // Always step at least one command, however many are pending.
    if (this.size === 0) return false
    const { commitBytesMax, commitMessagesMax } = this.#deps.limits
    const messages = this.published.length + this.#sent.length
    const bytes = this.#bytes + this.pending.bytes
    return this.size >= this.sizeMax || bytes >= commitBytesMax || messages >= commitMessagesMax
  }

  /** Whether it should step more before it is committed, because its commit would contain mostly pending commands. */
  get isMostlyPending(): boolean {
    return this.pending.size > PENDING_RATIO * this.size && !this.isFull
  }

  /** Steps pending commands until the batch has `max` commands. */
  cascade(max: number): void {
    while (this.size < max && !this.isFull) {
      const next = this.pending.shift()
      if (next === undefined) return
      // Even a command without effect must be removed from the stored pending list.
      if (this.#deps.pending.length > 0) this.changesPending = true
      this.apply(next)
    }
  }

  apply(sent: Command, delivery?: Delivery): void {
    const given = this.#inFormat(sent)
    this.size++
    this.#bytes += delivery?.bytes ?? 0
    if (delivery !== undefined) this.consumeOffset(delivery)
    if (!this.holds(given, delivery) && this.#takesHeld(given))
      this.#apply(withoutDeployFields(given), delivery, this.#deps.deploy?.startVersionOf(given))
  }

  /** Holds the command if its actor's code is missing, or earlier ones wait for that. Returns false if it is to be stepped. */
  holds(command: Command, delivery: Delivery | undefined): boolean {
    const { heldForCode, format, position, now: at } = this.#deps
    if (heldForCode?.isActive !== true || format < FORMAT_OF.heldForCode) return false
    const target = () => this.#targetOf(command.target)
    const hold = heldForCode.hold(command, delivery, target, { position: position + this.entries.length, at })
    if (hold === undefined) return false
    if (hold.kind === 'refused') this.#refuse(withoutDeployFields(command), hold.error, delivery, true)
    else {
      if (hold.letter !== undefined) this.#letters.dead.push(hold.letter)
      if (delivery !== undefined) this.replies.push({ delivery, outcome: hold.outcome })
    }
    return true
  }

  #targetOf(address: Address): Target {
    const record = this.#before(address)?.record
    try {
      return { record: record ?? this.#deps.record?.(address), isLoaded: record !== undefined }
    } catch {
      // The record is damaged, which the step will report.
      return { record, isLoaded: false }
    }
  }

  /** Removes the letter of a command that was held. Returns false if the command must not be stepped. */
  #takesHeld({ heldAs }: Command): boolean {
    if (heldAs === undefined) return true
    if (this.#deps.heldForCode?.take(heldAs) !== true) return false
    this.#letters.release(heldAs)
    return true
  }

  /** @param version on which it starts its actor; default: the newest */
  #apply(given: Command, delivery?: Delivery, version?: string): void {
    if (delivery?.refusal !== undefined) return this.#refuseUnlessRepeated(given, delivery.refusal, delivery)
    const refusal = this.#refusedWait(delivery)
    if (refusal !== undefined) return this.#refuse(given, refusal, delivery, true)
    const unmet = given.onlyIf && this.#unmetCondition(given)
    if (unmet !== undefined) return this.#refuse(given, unmet, delivery, false)
    this.countLosses(given)
    if (isDeadLetterCommand(given)) return this.#resolveDeadLetter(given, delivery)
    const command = this.#announce(withoutCondition(given))
    const { application, implicitStart } = this.#step(command, version)
    if (implicitStart !== undefined) this.#takeStart(implicitStart)
    // A command that is held in quarantine keeps its condition, which is checked again at the release.
    const toHold = application.kind === 'refused' && given.onlyIf ? given : command
    this.#take(this.#orHeld(application, toHold, delivery), command, delivery, implicitStart !== undefined)
  }

  /** The entry that holds the command in its actor's record, if that is quarantined or has failed. */
  #orHeld(application: Application, command: Command, delivery: Delivery | undefined): Application {
    const before = mayBeHeld(application) ? this.#before(command.target) : undefined
    if (before === undefined || (!mayHold(before.record) && application.kind !== 'refused'))
      return application
    return holdInstead(application, before, command, delivery, this.#stepDeps())
  }

  #unmetCondition(command: Command): PerdureError | undefined {
    const { cache, now, limits } = this.#deps
    try {
      return unmetCondition(
        this.instances.get(command.target) ?? cache.get(command.target, now),
        command,
        limits,
        this.#olderId,
      )
    } catch (error) {
      return refusedBy(error, command.target).error
    }
  }

  /** Refuses an `until` that names no state of the target child. Only its shard knows a child's states. */
  #refusedWait(delivery: Delivery | undefined): PerdureError | undefined {
    if (delivery?.until === undefined || parentOf(delivery.command.target) === undefined) return undefined
    const { target } = delivery.command
    const child = this.#before(target)
    try {
      if (child !== undefined) assertKnownState(target, delivery.until, versionedChild(child))
      return undefined
    } catch (error) {
      return error as PerdureError
    }
  }

  /** Makes the target count the attempts lost in earlier crashes, before it gets the command. */
  countLosses(given: Command): void {
    const { lostAttempts } = this.#deps
    const before = lostAttempts?.isOver === false ? this.#before(given.target) : undefined
    const recover = before && lostAttempts?.before(given, before)
    if (recover === undefined) return
    const command = this.#announce(recover)
    this.#take(this.#tryApply(command), command, undefined)
  }

  /** Refuses a command that failed validation, without stepping it. */
  reject(delivery: Delivery, refusal: PerdureError): void {
    if (this.#takesHeld(delivery.command))
      this.#refuseUnlessRepeated(withoutDeployFields(this.#inFormat(delivery.command)), refusal, delivery)
  }

  /** A schema may refuse today what it has accepted before. */
  #refuseUnlessRepeated(command: Command, error: PerdureError, delivery: Delivery | undefined): void {
    const before = this.#before(command.target)
    const repeated = before && repetition(before, command, this.#olderId)
    if (repeated?.kind === 'repeated') this.#take(repeated, command, delivery)
    else this.#refuse(command, error, delivery, true)
  }

  /** Records the delivery's inbox offset as consumed by this commit. */
  consumeOffset({ place }: Delivery): void {
    if (place !== undefined) this.#taken.set(place.inbox, place)
  }

  get forErasure(): ErasingBatch {
    return {
      rewrite: (command, change) => {
        const before =
          this.instances.get(command.target) ?? this.#deps.cache.get(command.target, this.#deps.now)
        const base = before && change(before)
        if (base === undefined) return false
        this.#takeApplied(applyOrHold(revive(base, before!.binding), command, this.#stepDeps()))
        this.bases.push(base)
        return true
      },
      dropLetters: (stored, matches) => this.#letters.erase(stored, matches),
    }
  }

  /** Takes the event of a custom action: it follows the messages that steps have sent, and its target may be in any shard. */
  forward(command: Command): void {
    this.size++
    this.#bytes += encodedLength(command)
    this.changesPending = true
    this.#send(command)
  }

  #send(command: Command): void {
    if (this.#deps.isHere?.(command.target) === false) this.#sent.push(this.#withCallerVersion(command))
    else this.pending.pushSent(command)
  }

  /** The owner of the other shard may start actors on another version. */
  #withCallerVersion(command: Command): Command {
    const { bindings, deploy, format } = this.#deps
    const callerVersion =
      deploy && format >= FORMAT_OF.callerVersions ? callerVersionFor(command, bindings, deploy) : undefined
    return callerVersion === undefined ? command : { callerVersion, ...command }
  }

  /** Applies a command, first starting its actor if that does not exist. */
  #step(command: Command, version?: string): Stepped {
    const application = this.#tryApply(
      version !== undefined && command.kind === 'start' ? { ...command, version } : command,
    )
    if (!(application instanceof NotStarted)) return { application }
    const implicitStart = this.#startImplicitly(command, version)
    if (implicitStart === undefined) return { application }
    // The dead letter holds the original message, not the start derived from it.
    if (implicitStart.kind === 'startFailed')
      return { application: { ...implicitStart, deadLetter: { ...implicitStart.deadLetter, command } } }
    if (implicitStart.kind !== 'applied') return { application: implicitStart }
    const started = this.#tryApply(command, { started: implicitStart })
    // A refused message does not create its actor.
    return started.kind === 'refused' ? { application: started } : { application: started, implicitStart }
  }

  /** Drops or redrives a dead letter. If the redriven command is refused, the letter stays. */
  #resolveDeadLetter(request: DeadLetterCommand, delivery: Delivery | undefined): void {
    const reply = (outcome: CommandOutcome) => {
      if (delivery !== undefined) this.replies.push({ delivery, outcome })
    }
    const letter = this.#letters.find(request)
    if (letter === undefined)
      return reply({ ok: false, error: new DeadLetterNotFoundError(request.order.letter) })
    const { commandId } = request
    const receipt = (handled: boolean): CommandOutcome => ({
      ok: true,
      letter: { commandId, position: this.#deps.position + this.entries.length, handled },
    })
    if (request.order.type === 'drop') {
      this.#letters.settle(request)
      this.#record(request)
      return reply(receipt(true))
    }
    const command = this.#announce(redrivenCommand(letter))
    const { application: stepped, implicitStart } = this.#stepAgain(command)
    const application = stepped.kind === 'refused' ? stepped : this.#orHeld(stepped, command, undefined)
    if (application.kind === 'refused') {
      this.#deps.observer?.stepped(command, application)
      return reply({ ok: false, error: application.error })
    }
    this.#letters.settle(request)
    this.#record(request)
    if (implicitStart !== undefined) this.#takeStart(implicitStart)
    this.#take(application, command, undefined)
    if (application.kind === 'applied' && application.entry.outcome === 'failed')
      return reply(outcomeOf(application))
    if (application.kind === 'startFailed')
      return reply({ ok: false, error: stepFailed(command.target, 1, application.error) })
    reply(receipt(application.kind === 'applied' && application.entry.outcome === 'applied'))
  }

  #stepAgain(command: Command): Stepped {
    const token = awaitingToken(command)
    if (token === undefined) return this.#step(command)
    try {
      const asker = this.instances.get(token.actor) ?? this.#deps.cache.get(token.actor, this.#deps.now)
      const isAwaited = asker !== undefined && awaits(asker, { token })
      return isAwaited ? this.#step(command) : { application: { kind: 'dropped' } }
    } catch (error) {
      return { application: refusedBy(error, token.actor) }
    }
  }

  /** Notifies the observer, which may return a modified command. */
  #announce(given: Command): Command {
    const { observer, format } = this.#deps
    const command =
      given.trace === undefined || (observer?.isTracing === true && format >= FORMAT_OF.baggage)
        ? given
        : droppingBaggage(given)
    return observer === undefined ? command : observer.stepping(command, this.#before(command.target))
  }

  /** The actor before the step. Load errors are ignored here, because the step reports them. */
  #before(address: Address): ActorInstance | undefined {
    try {
      return this.instances.get(address) ?? this.#deps.cache.get(address, this.#deps.now)
    } catch {
      return undefined
    }
  }

  /** Fails a poison command without stepping it. */
  abandon(given: Command, error: ErrorValue): void {
    // The dead letter that the operation refers to stays unchanged.
    if (isDeadLetterCommand(given) || !this.#takesHeld(given)) return
    this.countLosses(given)
    const command = this.#announce(withoutDeployFields(given))
    const application = this.#tryApply(command, { failure: error })
    if (application.kind === 'refused' && command.sender === undefined) this.#addDeadLetter(command, error)
    this.#take(application, command, undefined)
  }

  /** Starts the target of a message. Undefined if neither message nor definition provides an input. */
  #startImplicitly(command: Command, version: string | undefined): Application | undefined {
    try {
      const start = implicitStartFor(command, this.#deps, version)
      if (start === undefined) return undefined
      return this.#tryApply(start)
    } catch (error) {
      return { kind: 'refused', error: stepFailed(command.target, 1, toTracedError(error)) }
    }
  }

  /** `started`: the actor's start, not yet recorded. `failure`: fail the command with this error instead. */
  #tryApply(
    command: Command,
    { started, failure }: { started?: Applied; failure?: ErrorValue } = {},
  ): Application {
    try {
      const before =
        started?.instance ??
        this.instances.get(command.target) ??
        this.#deps.cache.get(command.target, this.#deps.now)
      const known =
        before === undefined && failure === undefined && this.#deps.poisonLetters?.refusal(command)
      if (known) return { kind: 'refused', error: known, isKept: true }
      const deps = this.#stepDeps(started)
      return failure === undefined
        ? applyCommand(before, command, deps)
        : failCommand(before, command, deps, failure)
    } catch (error) {
      return refusedBy(error, command.target)
    }
  }

  /** @param started the actor's start, not yet recorded in the batch. */
  #stepDeps(started?: Applied): StepDeps {
    const { bindings, limits, format, stamp: now, position } = this.#deps
    return {
      position: position + this.entries.length + (started === undefined ? 1 : 2),
      now,
      limits,
      bindings,
      format,
      olderId: this.#olderId,
      storeId: this.#deps.storeId,
      isJustStarted: started !== undefined,
      sendsMax: limits.pendingCommandsMax - this.pending.size - (started?.sends.length ?? 0),
      sendsBytesMax: limits.pendingBytesMax - this.pending.bytes - (started?.outgoingBytes ?? 0),
    }
  }

  #takeStart(implicitStart: Applied): void {
    this.#take(implicitStart, implicitStart.entry.command, undefined)
  }

  /** @param isCreated whether this command has just created the actor */
  #take(application: Application, command: Command, delivery: Delivery | undefined, isCreated = false): void {
    this.#deps.observer?.stepped(command, application)
    for (const failure of failuresIn(command, application)) this.failures.push(failure)
    switch (application.kind) {
      case 'applied': {
        this.#takeApplied(application)
        if (delivery !== undefined)
          this.replies.push({ delivery, outcome: outcomeOf(application, isCreated) })
        // Released commands go before anything that was sent later.
        if (this.released !== undefined) this.released.push(...application.released)
        else
          for (const held of application.released) {
            this.size++
            this.#apply(held)
          }
        return
      }
      case 'repeated': {
        const { seq, position, handled, error } = application.recent
        if (delivery === undefined) return
        const created = wasCreatedBy(application.recent, this.#before(command.target), this.#olderId)
        const outcome: CommandOutcome =
          error === undefined
            ? {
                ok: true,
                applied: {
                  ...this.#unchangedResult(command),
                  seq,
                  position,
                  handled,
                  created,
                  duplicate: true,
                },
              }
            : { ok: false, error: stepFailed(command.target, seq, error) }
        this.replies.push({ delivery, outcome, repeatOf: { address: command.target, seq } })
        return
      }
      case 'existing':
        if (delivery !== undefined)
          this.replies.push({ delivery, outcome: { ok: true, applied: this.#unchangedResult(command) } })
        return
      case 'startFailed':
        this.#letters.dead.push(application.deadLetter)
        for (const send of application.sends) this.#send(send)
        return this.#refuse(command, stepFailed(command.target, 1, application.error), delivery, false)
      case 'refused':
        return this.#refuse(command, application.error, delivery, !isKept(command, application))
      case 'dropped':
        if (delivery !== undefined)
          this.replies.push({ delivery, outcome: replyToDropped(command, this.#before(command.target)) })
        return
    }
  }

  #takeApplied(application: Applied): void {
    const { instance, entry, sends, published, acts, outgoingBytes, deadLetter } = application
    // From such a snapshot, later states can be folded without the code of the version before.
    const isSuccessor = instance.record.incarnation === entry.position && entry.seq > 1
    const replaced = isSuccessor ? this.#before(entry.address)?.record : instance.record
    const { version, generation } = instance.record
    if (
      isRevision(entry.command) ||
      isResumption(entry.command) ||
      entry.upgrade !== undefined ||
      replaced?.version !== version ||
      replaced.generation !== generation
    )
      this.#snapshots.add(entry.address)
    const before = this.instances.get(entry.address)
    if (before === undefined && areLong(instance.record)) this.#keepPredecessor(instance.record)
    this.instances.set(entry.address, instance)
    this.#bytes +=
      (before === undefined ? instance.weight : addedBytes(before, instance, entry)) + outgoingBytes
    this.entries.push(entry)
    if (entry.outcome !== 'held') this.#record(entry.command, entry.seq)
    this.stepped.push(instance)
    for (const send of sends) this.#send(send)
    for (const event of published) this.published.push(event)
    for (const act of acts) this.acts.push(act)
    if (application.movedIds.length > 0)
      for (const id of indexedIdsOf(application, this.#deps.now)) this.ids.add(id)
    if (deadLetter !== undefined) this.#letters.dead.push(deadLetter)
    if (isSnapshotDue(instance)) this.#snapshots.add(entry.address)
  }

  #keepPredecessor({ address, incarnation }: ActorRecord): void {
    const before = this.#before(address)
    if (before?.record.incarnation === incarnation) this.predecessors.set(address, before)
  }

  #inFormat(command: Command): Command {
    return this.#deps.format < FORMAT_OF.audit ? withoutCaller(command) : command
  }

  /** Adds the command to the audit log, if it belongs there. */
  #record(command: Command, seq?: number): void {
    const record = auditRecordOf(command, this.#deps.now, seq)
    if (record === undefined || this.#deps.format < FORMAT_OF.audit) return
    if (!isSameRetry(this.#audit.at(-1), record)) this.#audit.push(record)
  }

  /** Notifies the sender. If no client waits for the reply, the command becomes a dead letter. */
  #refuse(command: Command, error: PerdureError, delivery: Delivery | undefined, keep: boolean): void {
    if (delivery !== undefined) this.replies.push({ delivery, outcome: { ok: false, error } })
    const value = toErrorValue(error)
    const token = waitingToken(command)
    if (token !== undefined) this.#send(refusal(token, command, value))
    if (wantsNoReply(command, delivery) && keep && !isInRecord(command)) this.#addDeadLetter(command, value)
  }

  #addDeadLetter(command: Command, error: ErrorValue): void {
    this.failures.push(deadLetterFailure(command, error))
    this.#letters.dead.push({
      position: this.#deps.position + this.entries.length,
      at: this.#deps.now,
      command,
      error,
    })
  }

  /** The reply to a command that changed nothing. */
  #unchangedResult(command: Command): AppliedCommand {
    const instance =
      this.instances.get(command.target) ?? this.#deps.cache.get(command.target, this.#deps.now)!
    return unchangedResult(command, instance)
  }

  get isEmpty(): boolean {
    return (
      !this.changesPending &&
      this.entries.length === 0 &&
      this.#letters.isEmpty &&
      this.#sent.length === 0 &&
      this.#taken.size === 0
    )
  }

  toCommit(): Commit {
    return {
      first: this.#deps.position + 1,
      at: this.#deps.now,
      entries: this.entries,
      records: [...this.instances.values()].map(instance => this.#changeOf(instance)),
      pending: this.pending.toArray(),
      published: this.published,
      deadLetters: this.#letters.dead,
      settledLetters: this.#letters.settled,
      ...(this.#audit.length === 0 ? {} : { audit: this.#audit }),
      ...(this.ids.isEmpty ? {} : { ids: this.ids.all() }),
      ...(this.#sent.length === 0 ? {} : { sent: this.#sent }),
      ...(this.#taken.size === 0 ? {} : { taken: [...this.#taken.values()].map(plainPosition) }),
    }
  }

  #changeOf(instance: ActorInstance): RecordChange {
    const { record } = instance
    const change = { record, index: indexOf(instance), persistSnapshot: this.#snapshots.has(record.address) }
    const before = this.predecessors.get(record.address)?.record
    return before === undefined || this.#deps.format < FORMAT_OF.listChanges ? change : { before, ...change }
  }
}

/** An inbox may compute these fields lazily, so they are read only for the offsets that are committed. */
function plainPosition({ inbox, sequence, hash, index }: InboxPosition): InboxPosition {
  return index === undefined ? { inbox, sequence, hash } : { inbox, sequence, hash, index }
}

/** Looks up the actors that the batch has not changed. */
export interface ActorInstances {
  get(address: Address, now: number): ActorInstance | undefined
}

export interface BatchDeps {
  readonly cache: ActorInstances
  readonly bindings: Bindings
  readonly limits: Limits
  /** The newest format that may be written. */
  readonly format: number
  readonly storeId?: string | undefined
  /** Position of the last entry committed. */
  readonly position: number
  readonly now: number
  /** The time for commands that carry none, unless their actor's time is later. */
  readonly stamp: number
  /** Commands left pending by earlier commits. */
  readonly pending: readonly Command[]
  /** A committed dead letter; undefined once it is redriven or dropped. */
  letter(id: string): StoredDeadLetter | undefined
  /** The committed record of an actor that `cache` cannot load. */
  record?(address: Address): ActorRecord | undefined
  /** The committed index of ids. Default: it is empty. */
  readonly indexedId?: IdIndex
  /** Whether an actor belongs to this shard. Default: all do. */
  readonly isHere?: ((address: Address) => boolean) | undefined
  /** Lost attempts, which an actor must count before its next command. Default: none. */
  readonly lostAttempts?: {
    readonly isOver: boolean
    before(command: Command, actor: ActorInstance): Command | undefined
  }
  /** Poison commands whose actors were never created. Default: none. */
  readonly poisonLetters?: { refusal(command: Command): PerdureError | undefined }
  readonly deploy?: Deploy | undefined
  /** Default: no command is held for its actor's code. */
  readonly heldForCode?: Pick<HeldForCode, 'isActive' | 'hold' | 'take'>
  readonly observer?: BatchObserver | undefined
}
