/**
 * Decides on an event that an active machine has not taken, although the machine has not said to ignore it. A machine
 * says so by a guard, by an empty transition, or by the option `unhandled`.
 *
 * Suppose `CONFIRM` arrives while a booking still charges its deposit. That event is **early**: the machine is busy,
 * and only a later state takes the event.
 * 1. If the charge is being retried, or the event comes from a backlog, the machine is **late**. Without that trouble
 *    the machine would have taken the event, so it defers the event (step/held/deferred-events.ts).
 * 2. Otherwise the event is refused. So is an event that the state before the charge takes too, since only its sender
 *    knows whether it is a second click.
 *
 * A client gets a refusal as an error. If nobody waits, the event keeps its entry with the outcome `unhandled`, and
 * also becomes a dead letter (fate/unexpected-letters.ts). The same happens to such an event if it is not early,
 * but only another state takes it, and to any deferred event that has no effect in the end.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import { PerdureError } from '#actors/errors/errors.ts'
import { childAddress, childIdOf, parentOf } from '#actors/model/address.ts'
import { type Command, isOfOtherTree } from '#actors/model/command.ts'
import type { ActorRecord, Task } from '#actors/model/record.ts'
import type { Delivery } from '#actors/ports/inbox.ts'
import { itemIn, itemsOf } from '#actors/util/shared-list.ts'
import { type BusyMachine, guardsFor, isStatechart, knowsEvent, namesEvent } from '#machines/index.ts'
import { type ActorInstance, isDelayedEvent, snapshotOf } from '../step/actor-instance.ts'
import { clientLearnsOfRefusal } from '../step/command-origin.ts'
import { deferrableEventOf, earlyFor } from '../step/held/busy-machine.ts'
import { deferIfRoom, heldForm } from '../step/held/deferred-events.ts'
import type { Applied, StepResult } from '../step/step-result.ts'
import {
  addUnexpectedLetter,
  expectsIgnored,
  isFromWithin,
  isSecondCancellation,
  isWatched,
  LOGGED_TYPE_CHARS_MAX,
  UNEXPECTED_EVENT,
} from './lost-messages.ts'
import type { OpenCommit } from './open-commit.ts'
import { addDeadLetter } from './unapplied.ts'

/** What tells whether an event has waited, and whether its sender does. */
export interface EventArrival {
  readonly delivery?: Delivery
  /** When the command was first stored, if it may have waited since. */
  readonly sentAt?: number
  /** Whether its actor has held or deferred it. */
  readonly wasHeld: boolean
}

/**
 * Returns the result to record in place of `result`. It may add a dead letter to the commit.
 * @param actor before the step
 * @param sent the command before its schema has parsed it, since the retry of a dead letter runs that schema
 */
export function orUnexpected(
  open: OpenCommit,
  actor: ActorInstance,
  result: StepResult,
  sent: Command,
  arrival: EventArrival,
): StepResult {
  if (result.kind !== 'applied' || result.entry.outcome !== 'unhandled' || result.isLost) return result
  // The entry has the event as its schema has returned it.
  const { command } = result.entry
  const type = isExpected(open, actor, command) ? undefined : deferrableEventOf(command, actor)?.type
  if (type === undefined) return result
  const clientWaits = clientLearnsOfRefusal(command, arrival.delivery)
  const early = earlyFor(type, actor)
  if (
    early !== undefined &&
    isMeantForLater(early, command) &&
    isLate(open, actor.record, early.running, command, arrival)
  ) {
    // What the machine forwards later keeps this time.
    const timed = command.kind === 'timer' ? command : { ...command, at: arrival.sentAt ?? result.entry.at }
    const deferred = deferIfRoom(actor, timed, type, open.stepDeps())
    if (deferred.kind === 'applied' || clientWaits) return deferred
  }
  if (isFromWithin(command) && command.kind !== 'timer') return result
  const counted: Applied = early === undefined ? { ...result, isLost: true } : { ...result, isEarly: true }
  if (command.deferredSeq !== undefined) return reportDeferred(open, actor, counted, type) ?? result
  // For any event but an early one, `handled: false` tells the client enough.
  if (clientWaits && early === undefined) return result
  if (early === undefined && !isForOtherState(actor, command, type)) return result

  const error = unexpectedError(actor, type, early !== undefined)
  if (clientWaits) return { kind: 'refused', error, isEarly: true }
  // A dead letter that is retried too soon stays as it is.
  if (command.redriven !== undefined) return { kind: 'refused', error }
  addUnexpectedLetter(open, asLetter(actor.record, sent), error)
  return counted
}

/** Whether the actor may ignore the command in any state. As in XState, that holds for a machine's own timers. */
function isExpected(open: OpenCommit, actor: ActorInstance, command: Command): boolean {
  const { record, binding } = actor
  if (record.status !== 'active' || !isStatechart(binding.logic) || expectsIgnored(open, actor)) return true
  if (command.kind !== 'timer') return command.sender === command.target
  return !record.timers.some(timer => timer.number === command.timer && isDelayedEvent(timer))
}

/**
 * Whether the early event can only be meant for a later state. That is not so if it comes from the invoked child that
 * the machine is waiting for: without any trouble, the machine would have got that event in the same state.
 */
function isMeantForLater(early: BusyMachine, { sender, target }: Command): boolean {
  const isOfChild = sender !== undefined && parentOf(sender) === target
  if (isOfChild && early.mustFirstStop(childIdOf(sender))) return false
  return !early.mayBeStale()
}

/** Whether the event has waited while the machine began its work, or that work is held up. */
function isLate(
  open: OpenCommit,
  record: ActorRecord,
  running: readonly string[],
  command: Command,
  { sentAt = Number.POSITIVE_INFINITY, wasHeld }: EventArrival,
): boolean {
  // An event that follows deferred ones must stay behind them.
  if (wasHeld || record.earlyEvents !== undefined) return true
  // Within a tree, `at` is the time of the sender's step, which a step of the receiver may follow without any backlog.
  const isStepTime = command.sender !== undefined && !isOfOtherTree(command) && sentAt === command.at
  return (sentAt < record.at && !isStepTime) || running.some(id => isHeldUp(open, record, id))
}

/** Whether the invocation or child with that id is retried or overdue, or waits for a fix. */
function isHeldUp(open: OpenCommit, { address, invocations }: ActorRecord, id: string): boolean {
  const invocation = itemIn(invocations, id)
  if (invocation !== undefined) return itemsOf(invocation.tasks).some(isRetriedOrOverdue)
  const child = open.tryActor(childAddress(address, id))?.record
  if (child === undefined) return false
  const work = [...itemsOf(child.invocations), ...itemsOf(child.children)]
  return child.quarantine !== undefined || work.some(one => isHeldUp(open, child, one.id))
}

function isRetriedOrOverdue({ attempt, state, dueAt }: Task): boolean {
  return attempt > 1 || (state === 'asked' && dueAt !== undefined)
}

/** Whether the command is an independent sender's event that the machine names, but not in its present state. */
function isForOtherState(actor: ActorInstance, command: Command, type: string): boolean {
  const { logic } = actor.binding
  // An event that was sent with a delay, and the cancellation by a starter, often come when they are no longer needed.
  const isIndependent = command.kind === 'message' ? isWatched(command) : command.sender === undefined
  return isIndependent && knowsEvent(logic, type) && !namesEvent(logic, snapshotOf(actor).value, type)
}

/**
 * Makes a dead letter of a deferred event, since its sender was told that it is held. Returns undefined if the event is
 * harmless. Only an empty transition says so here, and a guard does not.
 */
function reportDeferred(
  open: OpenCommit,
  actor: ActorInstance,
  step: Applied,
  type: string,
): StepResult | undefined {
  const { command, address: actorId } = step.entry
  const { logic } = actor.binding
  const { value } = snapshotOf(actor)
  if (namesEvent(logic, value, type) && guardsFor(logic, value, type).length === 0) return undefined
  if (isSecondCancellation(command, actor)) return undefined
  const event = type.slice(0, LOGGED_TYPE_CHARS_MAX)
  const message = `${actorId} had deferred '${event}', and then did not take it in state ${JSON.stringify(value)}`
  const error = new PerdureError('NotHandled', message, { actorId, details: { event, value } })
  if (command.redriven !== undefined) return { kind: 'refused', error }
  // A machine may defer heartbeats in vain at each of its retries, so only the letters of `sends` have no limit.
  if (command.kind === 'message' && command.mustArrive === true)
    addDeadLetter(open, command, toErrorValue(error))
  else addUnexpectedLetter(open, command, error)
  return step
}

function unexpectedError(actor: ActorInstance, type: string, isEarly: boolean): PerdureError {
  const actorId = actor.record.address
  const { value } = snapshotOf(actor)
  const event = type.slice(0, LOGGED_TYPE_CHARS_MAX)
  const state = `state ${JSON.stringify(value)}`
  const problem = isEarly
    ? `is busy in ${state}, and cannot take '${event}' yet: try again later, or list it under 'defer'`
    : `does not take '${event}' in ${state}`
  const message = `${actorId} ${problem}. If the event is harmless there, add the empty transition '${event}': {}`
  const error = new PerdureError('NotHandled', message, { actorId, details: { event, value } })
  error.name = UNEXPECTED_EVENT
  return error
}

/** A timer is gone after its step, so its event is kept as a message from outside. */
function asLetter(record: ActorRecord, command: Command): Command {
  if (command.kind !== 'timer') return command
  const { sender: _, ...message } = heldForm(record, command)
  return message
}
