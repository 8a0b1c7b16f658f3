/**
 * Names the reason why an actor has not taken a command, which is the row of the table in fate.ts. The option
 * `unhandled` takes effect here, by choosing the row.
 */

import { QuarantinedError } from '#actors/errors/errors.ts'
import { isBuiltIn, typeOf } from '#actors/model/address.ts'
import { type Command, isOfOtherTree, type MessageCommand } from '#actors/model/command.ts'
import { ignoresUnhandled } from '#actors/model/definition.ts'
import { holdsTermination } from '#actors/model/revision.ts'
import { guardsFor, isStatechart, knowsEvent, namesEvent } from '#machines/index.ts'
import { isOfAction } from '../commit/failure-report.ts'
import type { OpenCommit } from '../commit/open-commit.ts'
import { type ActorInstance, snapshotOf } from '../step/actor-instance.ts'
import { busyFor, deferrableEventOf, earlyFor } from '../step/held/busy-machine.ts'
import { hasFailedForGood, isEndRequest, mayHold } from '../step/held/held-commands.ts'
import type { StepResult } from '../step/step-result.ts'
import { isLate, isMeantForLater } from './late-machines.ts'
import { type EventArrival, mustArrive, type Sender } from './sender.ts'

export type Verdict =
  /** The definition has said that the event is harmless, by an empty transition, by `'ignore'` or by `'record'`. */
  | 'ignored'
  /** The state has a transition for the event, but a guard has turned the event down. */
  | 'guarded'
  /** The actor has no code at all for the type of the event. */
  | 'unknown'
  /** The machine takes the event only in another state. */
  | 'otherState'
  /** The machine is busy, and only a later state takes the event. */
  | 'early'
  /** The event is early only because the machine is late (late-machines.ts). */
  | 'late'
  /** The event repeats the last one of the machine's `defer` list. It may be a second payment. */
  | 'doubleClick'
  /** Like `doubleClick`, but the machine could never take the event a second time. */
  | 'harmlessClick'
  /** The actor's version has `unhandled: 'refuse'`. */
  | 'refused'
  /** The step has refused the event, as for a missing actor or by a schema. */
  | 'invalid'
  /** The actor's code has thrown on the event, and the actor goes on (failed-steps.ts). */
  | 'threw'
  | 'ended'
  /** The actor has failed, and a retry may give it the command. */
  | 'failed'
  | 'quarantined'
  /** A bug has suspended the actor, or the parent that holds the actor's start (failed-steps.ts). */
  | 'suspended'

/** A command that its actor has not taken. */
export interface Untaken {
  readonly open: OpenCommit
  /** The command before its schema has parsed it, since the retry of a dead letter runs that schema. */
  readonly command: Command
  readonly sender: Sender
  readonly arrival: EventArrival
  readonly result: StepResult
  /** The receiver before the step, if it exists and can be loaded. */
  readonly actor: ActorInstance | undefined
  /** The suspended actor in whose record the command would have to wait. */
  readonly suspended: ActorInstance | undefined
}

/**
 * Returns undefined if there is nothing to decide, as for a duplicate, or an obsolete result that nobody has retried.
 */
export function verdictOf(untaken: Untaken): Verdict | undefined {
  const { command, result, actor } = untaken
  if (untaken.suspended !== undefined) return 'suspended'
  if (result.kind === 'refused') {
    if (result.error instanceof QuarantinedError) return 'quarantined'
    return command.kind === 'message' ? 'invalid' : undefined
  }
  // The dead letter of a timer, a result or an operation must stay, even if a client gets the error.
  if ('fault' in result) return command.kind === 'message' || command.kind === 'start' ? 'threw' : undefined
  if (result.kind === 'dropped')
    return verdictOfEnded(untaken) ?? (untaken.sender === 'retried' ? 'ended' : undefined)
  if (result.kind !== 'applied' || result.entry.outcome !== 'unhandled' || actor === undefined)
    return undefined
  if (isRefusedByOption(actor, command)) return 'refused'
  return actor.record.status === 'active' ? verdictOfActive(untaken, actor) : verdictOfEnded(untaken)
}

/** Only a message can be refused. A delayed event or a cancellation has the fate that it has by default. */
export function isRefusedByOption(actor: ActorInstance, command: Command): boolean {
  if (command.kind !== 'message' || actor.binding.behavior.unhandled !== 'refuse') return false
  return !awaitsRetry(actor, command)
}

/** The receiver has ended, or another actor has taken its address, or the command is obsolete for another reason. */
function verdictOfEnded(untaken: Untaken): Verdict | undefined {
  const { command, sender, result, actor } = untaken
  if (command.kind !== 'message') {
    if (actor !== undefined && mayHold(actor.record) && isEndRequest(command)) return 'failed'
    // Only a cancellation that was deferred is of interest, since its sender was told that it is kept.
    if (sender !== 'deferred' || actor?.record.status === 'active' || isSecondCancellation(command, actor))
      return undefined
    return recordsLateEvent(untaken) ? 'ignored' : 'ended'
  }
  // The step has given a call an error of its own, which says why there is no reply.
  if (command.isCall && sender !== 'retried') return undefined
  if (actor !== undefined && awaitsRetry(actor, command)) return 'failed'
  // An ask is dropped only if its sender no longer waits, and a custom action reports its own failure.
  if (result.kind === 'dropped' && (command.ask !== undefined || isOfAction(command))) return undefined
  if (expectsAnyOutcome(command)) return 'ignored'
  return recordsLateEvent(untaken) ? 'ignored' : 'ended'
}

/**
 * Whether `unhandled: 'record'` covers a command that has come after its actor's end. The newest version decides, so
 * that the option also reaches actors that ended before it was set.
 */
function recordsLateEvent({ open, command, sender, result, actor }: Untaken): boolean {
  const { bindings } = open.options
  const type = typeOf(command.target)
  if (!bindings.has(type) || bindings.current(type).unhandled !== 'record') return false
  // The option is for actors that are done, but an ask may read the last state of any actor. If the step has dropped
  // the command, nothing tells how its actor has ended, or the command is a cancellation.
  return actor?.record.status === 'done' || sender === 'asks' || result.kind === 'dropped'
}

/** Whether the actor has failed, and a retry could give it the event. */
function awaitsRetry(actor: ActorInstance, command: MessageCommand): boolean {
  if (actor.record.status !== 'error' || command.ask !== undefined || command.isCall) return false
  // A message that must arrive is not held if no retry will come.
  return !mustArrive(command) || !(holdsTermination(actor.record) || hasFailedForGood(actor))
}

function verdictOfActive(untaken: Untaken, actor: ActorInstance): Verdict | undefined {
  const { open, command, sender, arrival } = untaken
  const { logic, behavior } = actor.binding
  const type = eventTypeOf(command, actor)
  if (type === undefined) return undefined
  const click = clickVerdictOf(command, actor)
  if (click !== undefined) return click
  if (expectsIgnored(open, actor)) return 'ignored'
  if (sender === 'deferred' && isSecondCancellation(command, actor)) return 'ignored'

  // A store has no code for an event that it has not handled, since it handles every type that it knows.
  const isKnown = behavior.kind !== 'store' && knowsEvent(logic, type)
  if (!isKnown && command.kind !== 'operator') return expectsAnyOutcome(command) ? 'ignored' : 'unknown'
  if (!isStatechart(logic)) return 'guarded'
  // As in XState, a machine may ignore its own events in any state.
  if (sender === 'sends' && command.sender === command.target) return 'ignored'

  const early = earlyFor(type, actor)
  if (early !== undefined) {
    const isToBlame =
      isMeantForLater(early, command) && isLate(open, actor.record, early.running, command, arrival)
    return isToBlame ? 'late' : 'early'
  }
  const { value } = snapshotOf(actor)
  if (!namesEvent(logic, value, type))
    return isKnown && !expectsAnyOutcome(command) ? 'otherState' : 'guarded'
  return guardsFor(logic, value, type).length === 0 ? 'ignored' : 'guarded'
}

/**
 * Returns a verdict if the command was a double click (step/held/deferred-events.ts). A busy machine has deferred every
 * other event of its `defer` list that it does not take.
 */
export function clickVerdictOf(command: Command, actor: ActorInstance): Verdict | undefined {
  const type = command.listedAt === undefined ? undefined : eventTypeOf(command, actor)
  const busy = type === undefined ? undefined : busyFor(type, actor)
  if (busy === undefined) return undefined
  // After a first cancellation, which is an operation, the actor is already asked to end.
  return command.kind !== 'operator' && busy.mayTakeTwice() ? 'doubleClick' : 'harmlessClick'
}

/** The type of the event that the command gives its actor: a message's, a timer's, or the actor's `cancelEvent`. */
export function eventTypeOf(command: Command, actor: ActorInstance | undefined): string | undefined {
  return command.kind === 'message' ? command.event.type : actor && deferrableEventOf(command, actor)?.type
}

/**
 * Whether the option `unhandled` says that ignored events are expected. The newest version decides, so that the option
 * also reaches actors that began before it was set. But its `'refuse'` refuses nothing for an actor of an older
 * version, so it must not hide what that actor ignores.
 */
export function expectsIgnored(open: OpenCommit, { record, binding }: ActorInstance): boolean {
  const newest = open.options.bindings.current(typeOf(record.address))
  return ignoresUnhandled(newest.unhandled === 'refuse' ? binding.behavior : newest)
}

/**
 * Whether the sender reads from the reply what its event has done. That holds for the clients of built-in actors, and
 * for an ask within a tree.
 */
function expectsAnyOutcome(command: Command): boolean {
  if (command.sender === undefined) return isBuiltIn(command.target)
  return command.kind === 'message' && command.ask !== undefined && !isOfOtherTree(command)
}

/** Whether the command is a cancellation for an actor that has already been asked to end. */
function isSecondCancellation(command: Command, actor: ActorInstance | undefined): boolean {
  return command.kind === 'operator' && (actor?.record.cancelled ?? actor?.record.terminated) !== undefined
}
