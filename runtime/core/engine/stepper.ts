/**
 * Steps commands into an open commit. This file has the whole way of a command, from top to bottom:
 * 1. `take` gets the command from commit/filler.ts. `stopOnArrival` may refuse it, or store it to wait outside its
 *    actor.
 * 2. `#answerWithoutStep` checks its conditions, and carries out the operations that need more than their actor.
 * 3. `prepare` steps what the actor must get first, and `#stopBeforeStep` makes the last checks.
 * 4. `#apply` calls the pure function `applyCommand`. If the actor must start first, `#startAndApply` does both.
 * 5. If the actor has not taken the command, `carryOutFate` does what the table in fate/fate.ts says.
 * 6. `record` adds the result to the commit.
 *
 * The stepper enters itself, because some commands must be stepped right before or after another:
 * - Before it: the timers that were due when it was stored enter at 1, and `prepare` records an upgrade or a resume.
 * - After it: `#stepReleased` steps the commands that the step has released, and `#stepDeferredEvents` the deferred
 *   events for which the actor is now ready. Both enter at 2.
 */

import { toTracedError } from '#actors/codec/codec.ts'
import { endRequestIn } from '#actors/contract/command-verbs.ts'
import type { ErrorValue, PerdureError } from '#actors/errors/errors.ts'
import { stepFailed } from '#actors/errors/wire-error.ts'
import type { Address } from '#actors/model/address.ts'
import { approvalsIn } from '#actors/model/audit.ts'
import type { Command } from '#actors/model/command.ts'
import type { Debt } from '#actors/model/debt.ts'
import { droppingBaggage } from '#actors/model/trace-context.ts'
import type { AppliedCommand, CommandOutcome, Delivery } from '#actors/ports/inbox.ts'
import { audit } from './audit/audit-records.ts'
import { droppedDebts, reportDropped } from './audit/dropped-debts.ts'
import { adoptEdit, bringUpToDate } from './commit/code-changes.ts'
import {
  withLastingCondition,
  withoutCondition,
  withoutDeployFields,
  withoutSeen,
} from './commit/command-fields.ts'
import { refuseIfUnmet } from './commit/conditions.ts'
import type { Collected, Steps } from './commit/extension.ts'
import { stepFailures, suspensionFailure } from './commit/failure-report.ts'
import type { OpenCommit } from './commit/open-commit.ts'
import { staleDecision } from './commit/stale-decisions.ts'
import { addDeadLetter, recordUnapplied, refuse, refusedBy, withoutErased } from './commit/unapplied.ts'
import { checkAsk, extendIfDefault, type IsQueued, refuseIfStopped } from './dispatch/overdue-asks.ts'
import type { PausedLookups } from './dispatch/paused-lookups.ts'
import type { Settlements } from './dispatch/settlements.ts'
import { reportIfPaused } from './dispatch/stuck-calls.ts'
import type { TimersFirst } from './dispatch/timers-first.ts'
import { carryOutFate, refusalOfFirstMessage } from './fate/carry-out.ts'
import { resolveDeadLetter } from './fate/dead-letters.ts'
import { addLettersOfEndedRun, mailboxLetters } from './fate/mailbox-letters.ts'
import type { EventArrival } from './fate/sender.ts'
import type { RemovedIds } from './maintenance/removed-ids.ts'
import type { ShardOptions } from './ports/shard-options.ts'
import type { LostAttempts } from './recovery/lost-attempts.ts'
import type { PoisonLetters } from './recovery/poison-letters.ts'
import type { ShardPause } from './recovery/shard-pause.ts'
import type { SuspendedActors } from './recovery/suspended-actors.ts'
import { type ActorInstance, NO_STATE, revive, snapshotOf, withState } from './step/actor-instance.ts'
import { applyCommand, failCommand } from './step/apply-command.ts'
import { isDeadLetterCommand } from './step/apply-operation.ts'
import { implicitStartFor, NotStarted } from './step/create-actor.ts'
import { markIfDeferrable, nextUndefer } from './step/held/deferred-events.ts'
import { heldOutcome } from './step/held/held-commands.ts'
import { repetition } from './step/recent-commands.ts'
import { type Applied, isHandled, type StepDeps, type StepResult } from './step/step-result.ts'
import type { CatchUp } from './stored-input/catch-up.ts'
import type { SourceIntake } from './stored-input/source-intake.ts'
import { BEFORE_TIMERS, fireEarlierTimers } from './stored-input/stored-time.ts'
import { fireEarlierTimersOfTree } from './stored-input/tree-timers.ts'
import type { Overflow } from './waiting/overflow.ts'
import type { WaitingCommands } from './waiting/waiting-commands.ts'
import type { WaitingForCode } from './waiting/waiting-for-code.ts'

interface Arrival extends EventArrival {
  /** The version on which a new actor starts; by default the newest. */
  readonly version?: string
  /** Its time in the order of its actor's timers, if those may be waiting (stored-time.ts). */
  readonly storedAt: number | undefined
}

interface ApplyOptions extends Pick<Arrival, 'sentAt'> {
  readonly deps?: StepDeps
  /** The actor after a start that is not recorded yet. */
  readonly actor?: ActorInstance
}

/** What the reply to a message says about the start that the message has implied. */
interface Creation {
  readonly dropped: readonly Debt[] | undefined
}

/** The result of a message that implies a start, or the events that the reopened actor must get before it. */
type Started = ({ readonly result: StepResult } | { readonly held: readonly Command[] }) & {
  /** Set if the start was recorded. */
  readonly creation?: Creation
}

/** The parts of a shard that have a say in a command. */
export interface StepperParts extends Pick<ShardOptions, 'withholds'> {
  readonly pause: Pick<ShardPause, 'refuseIfPaused'>
  readonly sourceIntake: Pick<SourceIntake, 'refuseIfBlocked' | 'redriveOwn'>
  /** Absent unless commands may have to wait for code, as in a cluster. */
  readonly waitingForCode: Pick<WaitingForCode, 'storeIfNoCode' | 'release'> | undefined
  readonly overflow: Pick<Overflow, 'queueBehindOthers' | 'queueIfNoRoom' | 'release' | 'storedTime'>
  readonly waitingCommands: Pick<WaitingCommands, 'queues'>
  /** Absent if the shard has no stored input for which timers could have to wait. */
  readonly catchUp: Pick<CatchUp, 'storedTime' | 'stepped'> | undefined
  readonly lostAttempts: Pick<LostAttempts, 'beforeStep'>
  readonly suspended: Pick<SuspendedActors, 'beforeStep' | 'tryFirst'>
  readonly removedIds: Pick<RemovedIds, 'refuseIfRemoved' | 'keepIdOfIgnored'>
  readonly pausedLookups: Pick<PausedLookups, 'pauseIfUnknown'>
  readonly timersFirst: Pick<TimersFirst, 'fireBeforeClaim'>
  readonly settlements: Pick<Settlements, 'pauseIfExpired' | 'refuseIfUnfit' | 'noteSettled'>
  readonly poisonLetters: Pick<PoisonLetters, 'refuseStart'>
  readonly isAskWaiting: IsQueued
}

export class Stepper implements Steps {
  readonly open: OpenCommit
  readonly #parts: StepperParts
  /** Set by `collectReleased`, which the poison detector calls in order to step one command per commit. */
  #collected: Collected | undefined

  constructor(open: OpenCommit, parts: StepperParts) {
    this.open = open
    this.#parts = parts
  }

  /** Steps one command, unless a check refuses it or lets it wait. */
  take(command: Command, delivery?: Delivery): void {
    const { open } = this
    open.size++
    if (delivery !== undefined) {
      open.bytes += delivery.bytes
      open.consume(delivery)
    }
    if (this.stopOnArrival(command, delivery) || !this.#endWait(command)) return
    const storedAt = this.storedTime(command, delivery)
    // The timers that were due when the command was stored go first, unless it has already failed validation.
    if (storedAt !== undefined && delivery?.refusal === undefined) {
      fireEarlierTimersOfTree(command, storedAt, this)
      fireEarlierTimers(command, storedAt, this)
    }
    this.#stepAtStoredTime(withoutDeployFields(withoutSeen(command)), {
      delivery,
      version: open.options.deploy?.startVersionOf(command),
      sentAt: command.storedAt ?? command.at ?? delivery?.storedAt,
      storedAt,
      wasHeld: false,
    })
    // The step may have made a machine ready for the events that it has deferred.
    const hasDeferredEvents = open.instances.get(command.target)?.record.earlyEvents !== undefined
    if (hasDeferredEvents || command.deferredSeq !== undefined) this.#stepDeferredEvents(command.target)
  }

  /**
   * Refuses a command that the shard cannot take now, or stores it to wait outside its actor. Returns true if the
   * command is not to be stepped.
   */
  stopOnArrival(given: Command, delivery: Delivery | undefined): boolean {
    const { open } = this
    const { pause, sourceIntake, waitingForCode, overflow } = this.#parts
    const command = withoutSeen(given)
    // The refusals come before anything is stored.
    const stale = given.seen === undefined ? undefined : staleDecision(open, given)
    if (stale !== undefined) {
      refuse(open, command, delivery, stale)
      return true
    }
    if (pause.refuseIfPaused(command, delivery, open)) return true
    if (sourceIntake.refuseIfBlocked(delivery, open)) return true
    // No event is queued for an actor without code.
    if (waitingForCode?.storeIfNoCode(command, delivery, open)) return true
    return overflow.queueBehindOthers(command, delivery, open)
  }

  /**
   * If the command has waited outside its actor, removes it from there. Returns false if it no longer waits there, and
   * so must not be stepped.
   */
  #endWait(command: Command): boolean {
    const { heldAs: id } = command
    if (id === undefined) return true
    const { waitingForCode, overflow } = this.#parts
    return waitingForCode?.release(id, this.open) || overflow.release(id, this.open, command, this)
  }

  /** When the command was stored, if timers of its actor may be waiting. */
  storedTime(command: Command, delivery: Delivery | undefined): number | undefined {
    const { catchUp, overflow } = this.#parts
    return (
      catchUp?.storedTime(command, delivery, this.open) ?? overflow.storedTime(command, delivery, this.open)
    )
  }

  /**
   * Steps the command with `open.storedAt` set to its stored time. Only this method sets that field, and it restores
   * the field afterwards, because the step may be nested in the step of another command.
   */
  #stepAtStoredTime(command: Command, arrival: Arrival): void {
    const { open } = this
    const outer = open.storedAt
    open.storedAt = arrival.storedAt
    this.#checkAndStep(command, arrival)
    open.storedAt = outer
  }

  /** Applies the command and records the result, unless a part of the shard deals with it instead. */
  #checkAndStep(given: Command, arrival: Arrival): void {
    const { open } = this
    const { delivery, version, sentAt, wasHeld } = arrival
    if (delivery?.refusal !== undefined) return this.#refuseUnlessRepeated(given, delivery, delivery.refusal)
    if (this.#answerWithoutStep(given, arrival)) return

    const entriesBefore = open.entries.length
    this.prepare(given)
    // An edit of the code, or the end of a suspension, may have made the machine ready for older events.
    const mayHaveBecomeReady = wasHeld || open.entries.length > entriesBefore
    if (mayHaveBecomeReady && given.deferredSeq === undefined && racesEvents(given))
      this.#stepDeferredEvents(given.target)

    // A command that waits keeps its condition (`onlyIf`). A command that is stepped loses it.
    const withCondition = given.onlyIf ? withLastingCondition(given) : given
    if (this.#stopBeforeStep(withCondition, delivery, wasHeld)) return
    const command = this.observe(given.onlyIf ? withoutCondition(given) : given)

    // If the actor does not exist, the result is `NotStarted`. A message may then start the actor implicitly.
    const versioned = version !== undefined && command.kind === 'start' ? { ...command, version } : command
    let result = this.#apply(versioned, { sentAt })
    const started = result instanceof NotStarted ? this.#startAndApply(command, arrival) : undefined
    if (started !== undefined) {
      // The message has reopened an actor whose held events go first. The poison detector steps those one at a time.
      if ('held' in started && this.#collected !== undefined) {
        this.#collected.released.push(...started.held)
        this.#collected.isPostponed = true
        return
      }
      result = this.#finishStarted(command, started)
    }

    if (!isHandled(result))
      result = carryOutFate(this, result, command, { ...arrival, condition: withCondition.onlyIf })
    if (result.kind === 'dropped') this.#parts.removedIds.keepIdOfIgnored(command, open)
    this.record(result, command, delivery, started?.creation)
  }

  /**
   * Checks a command's conditions, and carries out the operations that need more than their actor. Returns true if the
   * command is done with.
   */
  #answerWithoutStep(command: Command, { delivery, wasHeld }: Arrival): boolean {
    const { sourceIntake, removedIds, suspended, timersFirst, settlements, isAskWaiting } = this.#parts
    if (isDeadLetterCommand(command) && sourceIntake.redriveOwn(command, delivery, this)) return true
    // A command that fails one of these two checks must have no effect, so they precede the operations.
    if (refuseIfUnmet(command, delivery, this.open)) return true
    if (removedIds.refuseIfRemoved(command, delivery, this, wasHeld)) return true
    if (command.kind !== 'operator') return false
    const { order: operation } = command
    switch (operation.type) {
      case 'redrive':
      case 'drop':
        this.prepare(command)
        this.open.reply(delivery, resolveDeadLetter({ ...command, order: operation }, this))
        return true
      case 'checkAsk':
        checkAsk(command, operation, delivery, this, isAskWaiting)
        return true
      case 'adoptEdit':
        adoptEdit(this, command)
        return true
      case 'retry':
      case 'release':
        return suspended.tryFirst(command, delivery, this)
      case 'claim':
        // A due timer may end the call, so it goes before the check of the call's key.
        if (timersFirst.fireBeforeClaim(command, delivery, this)) return true
        // Only the claim of a worker has a lease.
        if (operation.leaseMs !== undefined) settlements.pauseIfExpired(command, operation.token, this)
        return false
      case 'settle':
        return settlements.refuseIfUnfit(command, operation, delivery, this)
      default:
        return false
    }
  }

  /** Steps the commands that the target must get before this one: an upgrade, the count of lost attempts, a resume. */
  prepare(command: Command): void {
    bringUpToDate(this, command)
    this.#stepBefore(command, this.#parts.lostAttempts.beforeStep(command, this.open))
    this.#stepBefore(command, this.#parts.suspended.beforeStep(command, this.open))
  }

  #stepBefore(command: Command, operation: Command | undefined): void {
    if (operation === undefined) return
    const earlier = this.observe(operation)
    this.record(this.#apply(earlier), earlier)
    // That step may have ended a suspension, during which no timer could fire.
    const { storedAt } = this.open
    if (storedAt !== undefined) fireEarlierTimers(command, storedAt, this)
  }

  /** The last checks, which also apply to the commands that an actor has held. True if the command is not stepped. */
  #stopBeforeStep(command: Command, delivery: Delivery | undefined, wasHeld: boolean): boolean {
    const { open } = this
    const { overflow, pausedLookups, withholds } = this.#parts
    if (overflow.queueIfNoRoom(command, delivery, this, wasHeld)) return true
    if (wasHeld && refuseIfStopped(command, open)) return true
    if (command.kind === 'result' && command.outcome.status === 'error') {
      if (!wasHeld && extendIfDefault(command, this)) return true
      if (pausedLookups.pauseIfUnknown(command, delivery, this)) return true
    }
    // `explore` delays commands of its choice. It is last, so that it sees only commands that would be stepped.
    return withholds?.(command, address => open.tryActor(address)?.record) === true
  }

  /**
   * Applies a command for another part of the shard. If that needs a start of its actor, the start is added to the
   * commit; the command's own result is not.
   */
  step(command: Command): StepResult {
    bringUpToDate(this, command)
    const result = this.#apply(command)
    const started = result instanceof NotStarted ? this.#startAndApply(command) : undefined
    return started === undefined ? result : this.#finishStarted(command, started)
  }

  /** Records the start that a message implies, and applies the message. Undefined if there is no input for a start. */
  #startAndApply(command: Command, { version, sentAt }: Partial<Arrival> = {}): Started | undefined {
    const start = this.#startImplicitly(command, version)
    if (start === undefined) return undefined
    // The dead letter holds the original message, not the start derived from it.
    if (start.kind === 'startFailed')
      return { result: { ...start, deadLetter: start.deadLetter && { ...start.deadLetter, command } } }
    // The poison detector has postponed this message after it reopened its actor, and the held events have ended the
    // actor again. The message must not reopen the actor a second time.
    if (start.kind === 'repeated' && command.attempts !== undefined)
      return { result: this.#finishStarted(command, { held: [] }) }
    if (start.kind !== 'applied') return { result: start }
    const result = this.#apply(command, { sentAt, deps: this.open.stepDeps(start), actor: start.instance })
    // A refused message does not create its actor.
    const refusal = refusalOfFirstMessage(start.instance, result, command)
    if (refusal !== undefined) return { result: refusal }
    if (start.released.length === 0) return { result, creation: this.#recordStart(start) }
    // The events that the ended actor has held come first, so the message is stepped again after them. The state is
    // decoded anew, since the discarded step may have changed it in place.
    const instance = revive(start.instance.record, start.instance.binding)
    return { held: start.released, creation: this.#recordStart({ ...start, instance, released: [] }) }
  }

  #recordStart(start: Applied): Creation {
    return { dropped: this.#recordApplied(start, start.entry.command) }
  }

  /** Returns the result of the message, after stepping the events that must come before it. */
  #finishStarted(command: Command, started: Started): StepResult {
    if ('result' in started) return started.result
    this.#stepReleased(started.held)
    return this.#apply(command, { deps: { ...this.open.stepDeps(), isJustStarted: true } })
  }

  /** Applies the start that a message implies. Returns undefined if there is no input for one. */
  #startImplicitly(command: Command, version: string | undefined): StepResult | undefined {
    try {
      const start = implicitStartFor(command, this.open.options, version)
      return start && this.#apply(start)
    } catch (error) {
      return { kind: 'refused', error: stepFailed(command.target, 1, toTracedError(error)) }
    }
  }

  /** Calls the step function, and adds nothing to the commit. An actor that cannot be loaded refuses the command. */
  #apply(command: Command, { sentAt, deps = this.open.stepDeps(), actor }: ApplyOptions = {}): StepResult {
    try {
      const before = actor ?? this.open.actor(command.target)
      if (before === undefined) {
        const error = this.#parts.poisonLetters.refuseStart(command)
        if (error !== undefined) return { kind: 'refused', error, needsNoLetter: true }
      }
      return applyCommand(
        before,
        before?.binding.defer ? markIfDeferrable(command, before, deps, sentAt) : command,
        deps,
      )
    } catch (error) {
      return refusedBy(error, command.target)
    }
  }

  /** Adds the result of a step to the commit, with its reply. */
  record(stepResult: StepResult, command: Command, delivery?: Delivery, creation?: Creation): void {
    if (stepResult.kind === 'applied') this.#recordApplied(stepResult, command, delivery, creation)
    else {
      this.open.observer?.stepped(command, stepResult)
      recordUnapplied(this.open, stepResult, command, delivery)
    }
  }

  /**
   * Adds an entry to the commit, with its failure reports, audit records and reply. Then steps the commands that the
   * step has released. Returns the debts that the step has dropped (step/debts.ts).
   */
  #recordApplied(
    stepResult: Applied,
    command: Command,
    delivery?: Delivery,
    creation?: Creation,
  ): readonly Debt[] | undefined {
    const { open } = this
    open.observer?.stepped(command, stepResult)
    const hasFailed = (stepResult.thrown ?? stepResult.endedIn) !== undefined
    // A result may tell of a failed activity, even if its own step succeeds.
    if (hasFailed || command.kind === 'result') open.failures.push(...stepFailures(command, stepResult))
    const suspension = stepResult.instance.record.quarantine?.suspension
    if (suspension?.seq === stepResult.entry.seq) open.failures.push(suspensionFailure(command, suspension))

    // Up to `open.add`, the commit still has the actor as it was before the step.
    let { released } = stepResult
    if (open.storedAt !== undefined) {
      this.#parts.catchUp?.stepped(stepResult, open)
      // While the shard catches up, the due timers at the end of the released commands wait like any other timers.
      released = released.slice(0, released.findLastIndex(({ kind }) => kind !== 'timer') + 1)
    }
    const { entry } = stepResult
    // An actor that replaces an ended one continues the numbers of its entries, so its start has a `seq` above 1.
    const reopensActor = command.kind === 'start' && entry.seq > 1
    if (reopensActor) {
      for (const letter of mailboxLetters(open, stepResult)) addDeadLetter(open, letter.command, letter.error)
    }
    if (stepResult.lostEvents !== undefined) addLettersOfEndedRun(open, stepResult)
    const mayDrop = reopensActor || (command.kind === 'operator' && entry.seq > 1)
    const dropped = mayDrop ? droppedDebts(stepResult, open, this.#parts.waitingCommands.queues) : undefined
    open.add(stepResult)

    if (released.length > 0) released = withoutErased(open, entry.address, released)
    // A held command has had no effect yet. The exception is a termination, which dismisses a failed actor by being
    // held.
    if (entry.outcome !== 'held' || endRequestIn(command)?.type === 'terminate')
      this.tookEffect(entry.command, entry.seq)
    if (dropped !== undefined) reportDropped(entry, dropped, open)
    if (delivery !== undefined) open.reply(delivery, appliedOutcome(stepResult, dropped, creation))
    if (this.#collected !== undefined) this.#collected.released.push(...released)
    else if (released.length > 0) this.#stepReleased(released)
    return dropped
  }

  /** Tells the audit log and the calls in trouble of an operation, an approval or a command with a known caller. */
  tookEffect(command: Command, seq?: number): void {
    const isApproval = command.kind === 'message' && approvalsIn(command.event).length > 0
    if (command.kind !== 'operator' && command.caller === undefined && !isApproval) return
    audit(command, seq, this.open)
    this.#parts.settlements.noteSettled(command, this.open)
    reportIfPaused(command, seq, this.open)
  }

  /** Steps the commands that an actor has held and now releases. They go before anything that was sent later. */
  #stepReleased(released: readonly Command[]): void {
    const { open } = this
    const doTimersWait = open.storedAt !== undefined
    for (const held of released) {
      open.size++
      if (doTimersWait && held.at !== undefined) fireEarlierTimers(held, held.at, this)
      const storedAt = doTimersWait ? (held.at ?? BEFORE_TIMERS) : undefined
      this.#stepAtStoredTime(held, { storedAt, wasHeld: true })
      this.#stepDeferredEvents(held.target)
    }
  }

  /**
   * Steps the events that the actor has deferred and is ready for. They go into the commit of the step that has made it
   * ready, even after `collectReleased`, so that no timer or later command can come between.
   */
  #stepDeferredEvents(address: Address): void {
    const { open } = this
    // The end of a suspension may have released an older deferred event, which the poison detector steps later. The
    // other deferred events follow that step.
    const isOlderEventWaiting = this.#collected?.released.some(
      ({ target, deferredSeq }) => target === address && deferredSeq !== undefined,
    )
    if (isOlderEventWaiting) return
    // The bound is for a guard that accepts an event when it is asked, and refuses it in the step.
    for (let left = open.tryActor(address)?.record.earlyEvents?.length ?? 0; left > 0; left--) {
      const next = nextUndefer(open.actor(address)!, open.stepDeps().now)
      if (next === undefined) break
      const operation = this.observe(next)
      const result = this.#apply(operation)
      const deferred = result.kind === 'applied' ? result.released[0] : undefined
      this.record(result.kind === 'applied' ? { ...result, released: [] } : result, operation)
      if (deferred === undefined) break
      // The operation `undefer` and the event are one command each.
      open.size += 2
      // What the machine forwards keeps this time, so its receiver can tell a later request from a double click.
      this.#stepAtStoredTime(deferred, { storedAt: deferred.listedAt ?? deferred.at, wasHeld: true })
    }
  }

  /** The command as it is stepped and stored: the observer may give it a trace context. */
  observe(given: Command): Command {
    const { observer } = this.open
    // Baggage is the application's own data in a trace context. It is stored only while tracing is on.
    const keepsBaggage = observer?.isTracing === true
    const command = given.trace === undefined || keepsBaggage ? given : droppingBaggage(given)
    return observer === undefined ? command : observer.stepping(command, this.open.tryActor(command.target))
  }

  /** From now on, the commands that steps release are added to the result, instead of being stepped at once. */
  collectReleased(): Readonly<Collected> {
    this.#collected = { released: [], isPostponed: false }
    return this.#collected
  }

  /** Refuses a command that failed validation, without stepping it. */
  reject(delivery: Delivery, error: PerdureError): void {
    if (this.#endWait(delivery.command))
      this.#refuseUnlessRepeated(withoutDeployFields(delivery.command), delivery, error)
  }

  /** A duplicate gets its first outcome, even if the present schema would refuse it. */
  #refuseUnlessRepeated(command: Command, delivery: Delivery, error: PerdureError): void {
    const before = this.open.tryActor(command.target)
    const repeated = before && repetition(before, command, this.open.olderId)
    if (repeated?.kind === 'repeated') this.record(repeated, command, delivery)
    else refuse(this.open, command, delivery, error)
  }

  /** Fails a poison command without running its step. */
  abandon(given: Command, error: ErrorValue): void {
    const { open } = this
    // The dead letter that the operation refers to stays unchanged.
    if (isDeadLetterCommand(given) || !this.#endWait(given)) return
    this.prepare(given)
    const command = this.observe(withoutDeployFields(given))
    let stepResult: StepResult
    try {
      stepResult = failCommand(open.actor(command.target), command, open.stepDeps(), error)
    } catch (thrown) {
      stepResult = refusedBy(thrown, command.target)
    }
    // An abandoned command has no delivery to reply to, so without a dead letter nobody would hear of the refusal.
    if (stepResult.kind === 'refused' && command.sender === undefined) addDeadLetter(open, command, error)
    this.record(stepResult, command)
    this.#stepDeferredEvents(command.target)
  }
}

/**
 * Whether a deferred event that is ready must come first. An operator who stops or resets the actor wants no further
 * step.
 */
function racesEvents(command: Command): boolean {
  return command.kind !== 'operator' || command.order.type === 'cancel'
}

/** The reply to an applied command. */
function appliedOutcome(
  stepResult: Applied,
  dropped: readonly Debt[] | undefined,
  creation: Creation | undefined,
): CommandOutcome {
  const { entry, instance, thrown } = stepResult
  if (thrown !== undefined) return { ok: false, error: stepFailed(entry.address, entry.seq, thrown) }
  const applied: AppliedCommand = withState(
    {
      commandId: entry.command.commandId,
      position: entry.position,
      seq: entry.seq,
      version: instance.record.version,
      at: entry.at,
      state: NO_STATE,
      logic: instance.binding.logic,
      duplicate: false,
      handled: entry.outcome === 'applied',
      created: creation !== undefined || entry.command.kind === 'start',
      snapshot: snapshotOf(instance),
      dropped: creation === undefined ? dropped : creation.dropped,
    },
    instance,
  )
  if (stepResult.notes !== undefined) Object.assign(applied, { notes: stepResult.notes })
  if (entry.outcome === 'held') Object.assign(applied, heldOutcome(entry.command))
  else if (stepResult.holdsStop && endRequestIn(entry.command)?.type === 'cancel')
    Object.assign(applied, { held: true })
  return { ok: true, applied }
}
