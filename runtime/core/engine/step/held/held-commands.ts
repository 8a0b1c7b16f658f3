/**
 * Commands that an actor holds in its record until it can take them. They move and are restored with the actor, and
 * need no action by their senders. `hold` stores them, and they are stepped before any other command when a step
 * releases them (`Applied.released`). fate/fate.ts says which commands are held.
 *
 * The record has four fields for them:
 * - `quarantine`: a quarantined actor holds the commands of streams, actors and batches, and the results of its own
 *   work, until its release. A client gets an error at once, and so does an ask or call with little time. Timers and
 *   attempts are already in the record. A suspension uses the same field.
 * - `earlyEvents`: a busy machine holds the events that it defers (deferred-events.ts).
 * - `successor`: a parent may start a child at the address of one that is still running its clean-up. Until the old
 *   child has ended, its record holds the `spawn` operation and the messages for the new child.
 * - `undelivered`: an operator may retry or reset a failed actor, so it holds the commands whose senders learn only
 *   that they are stored. A sender that learns that its event was not handled may send it again under the same id. An
 *   actor that was stopped by the actor that waits for it holds only cancellations and terminations: its history shows
 *   the events, and a retry checks for those.
 *
 * Invariants:
 * - Holding a command runs none of the actor's logic.
 * - Replaying the entries, including those with the outcome `held`, gives the record.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import { endRequestIn } from '#actors/contract/command-verbs.ts'
import { ERASED } from '#actors/model/audit.ts'
import type { Command } from '#actors/model/command.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import { type ActorRecord, isInstance } from '#actors/model/record.ts'
import { holdsTermination, wasStoppedByWaiter } from '#actors/model/revision.ts'
import type { AppliedCommand } from '#actors/ports/inbox.ts'
import type { ActorInstance } from '../actor-instance.ts'
import { parkResult } from '../apply-result.ts'
import { Draft } from '../draft.ts'
import { failedStart } from '../failed-step.ts'
import type { Applied, StepDeps, StepResult } from '../step-result.ts'
import { deferEvent } from './deferred-events.ts'
import { checkHeldSize, reserveToHold } from './full-record.ts'

/** Adds the command to the actor's record. @throws TooLargeError when the record would exceed its limit. */
export function hold(before: ActorInstance, command: Command, deps: StepDeps): Applied {
  const isRunning = before.record.status === 'active' && before.record.quarantine === undefined
  // A replay calls this function for every entry with the outcome `held`. If the machine was running, that entry has
  // deferred an event.
  if (isRunning && !isForSuccessor(before.record, command)) return deferEvent(before, command, deps)
  const draft = new Draft(before, command, deps)
  const { record } = draft
  // `attempts` counts the crashes during this delivery, and does not apply to the later step.
  const { attempts: _, ...kept } = command
  const { quarantine, successor = [], undelivered = [] } = record
  if (isForSuccessor(record, command) && draft.format >= PAST_FORMAT_OF.successors)
    record.successor = [...successor, kept]
  else if (quarantine !== undefined) record.quarantine = { ...quarantine, held: [...quarantine.held, kept] }
  else if (draft.format >= PAST_FORMAT_OF.undeliveredCommands) record.undelivered = [...undelivered, kept]
  draft.addSize(kept)
  // The result is now stored in the record, so the attempt must not run again.
  if (command.kind === 'result') parkResult(draft, command.token)
  // The room that a command gets depends on whether it was added to `successor` above.
  if (record.successor === before.record.successor) draft.assertFits(reserveToHold(draft, command))
  else checkHeldSize(draft)
  return draft.finish(draft.entry(command, 'held'))
}

/**
 * Holds a command for the next child at this address. A `spawn` that does not fit becomes a failed start,
 * since the parent waits for the child. @throws TooLargeError if a message does not fit
 */
export function holdForSuccessor(before: ActorInstance, command: Command, deps: StepDeps): StepResult {
  try {
    return hold(before, command, deps)
  } catch (thrown) {
    if (command.kind !== 'operator' || command.order.type !== 'spawn') throw thrown
    const error = toErrorValue(thrown)
    const deadLetter = { position: deps.position, at: command.at ?? deps.now, command, error }
    return failedStart(command, deadLetter, error, command.order.token)
  }
}

/**
 * Whether it is an ask or call that a quarantine refuses. If it were held, its sender would give up, and it would still
 * take effect.
 */
export function cannotWaitForRelease(command: Command): boolean {
  if (command.kind !== 'message' || command.ask === undefined) return false
  return command.ask.mayWait !== true
}

/** Whether the actor has ended, and a retry may resume it. */
export function mayHold(record: ActorRecord): boolean {
  return record.status === 'error' || wasStoppedByWaiter(record)
}

/** A cache for `hasFailedForGood`, which would otherwise replay the workflow for each event that arrives. */
const finalFailures = new WeakMap<ActorInstance, boolean>()

/** Whether neither a retry nor a new start would give the failed actor its events. */
export function hasFailedForGood(actor: ActorInstance): boolean {
  const { binding, state, record } = actor
  if (binding.behavior.reopen === 'ended' || binding.behavior.reopen === 'failed') return false
  if (holdsTermination(record)) return true
  const isFinal =
    finalFailures.get(actor) ?? binding.logic.compensations?.isFinal(state, record.address) === true
  finalFailures.set(actor, isFinal)
  return isFinal
}

/** Like `hold`, but returns undefined if the actor holds too many commands, or its record would be too large. */
export function holdIfRoom(before: ActorInstance, command: Command, deps: StepDeps): Applied | undefined {
  const { quarantine, undelivered = [] } = before.record
  // Results are sent only once, and their number is limited by the actor's invocations.
  const isFull =
    command.kind !== 'result' && (quarantine?.held ?? undelivered).length >= deps.limits.heldCommandsMax
  // Even a full quarantine holds one cancellation, which thereby passes the events that are queued for the actor.
  if (isFull && !(isEndRequest(command) && quarantine?.held.some(isEndRequest) === false)) return undefined
  try {
    return hold(before, command, deps)
  } catch {
    // The record would be too large.
    return undefined
  }
}

/** A cancellation or termination from outside. */
export function isEndRequest(command: Command): boolean {
  const request = endRequestIn(command)
  return request !== undefined && command.sender === undefined && request.reason !== ERASED
}

/** Whether the command is for the child that follows this one at its address. */
export function isForSuccessor(record: ActorRecord, command: Command): boolean {
  if (record.child === undefined || record.status !== 'active' || command.target !== record.address)
    return false
  if (command.kind === 'operator') return command.order.type === 'spawn'
  const instance = command.kind === 'message' ? command.instance : undefined
  return record.successor !== undefined && instance !== undefined && !isInstance(record, instance)
}

/**
 * Releases the commands that an ended actor holds, once a step resumes or replaces it. They stay held if the
 * step leaves the actor failed or with the same status. A reset discards a held termination, and a new actor
 * at the same address gets only the events.
 */
export function releaseUndelivered(draft: Draft, { status, undelivered: held = [] }: ActorRecord): void {
  if ((draft.record.status === 'error' || draft.record.status === status) && !draft.before.isNew) return
  const isReleased = (held: Command) => (draft.before.isNew ? held.kind === 'message' : !isTermination(held))
  delete draft.record.undelivered
  draft.released = [...held.filter(isReleased), ...draft.released]
}

/** What the reply says of a held command. A termination does not wait: holding it is what dismisses a failed actor. */
export function heldOutcome(command: Command): Pick<AppliedCommand, 'handled' | 'held'> {
  return isTermination(command) ? { handled: true } : { handled: false, held: true }
}

function isTermination(command: Command): boolean {
  return endRequestIn(command)?.type === 'terminate'
}
