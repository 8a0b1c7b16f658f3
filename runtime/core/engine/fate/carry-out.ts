/**
 * Carries out the fate of a command that its actor has not taken. No other code refuses such a command, lets its actor
 * hold it, or makes a dead letter of it.
 *
 * Invariant: a client either gets a refusal or has its command kept, never both.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import { typeOf } from '#actors/model/address.ts'
import type { Command } from '#actors/model/command.ts'
import type { Steps } from '../commit/extension.ts'
import { addDeadLetter } from '../commit/unapplied.ts'
import type { ActorInstance } from '../step/actor-instance.ts'
import { timeOf } from '../step/draft.ts'
import { deferIfRoom, heldForm, markIfDeferrable } from '../step/held/deferred-events.ts'
import { cannotWaitForRelease, holdIfRoom } from '../step/held/held-commands.ts'
import { cannotWaitForFix } from '../step/held/suspension.ts'
import { repetitionOfHeld } from '../step/recent-commands.ts'
import type { Applied, StepResult } from '../step/step-result.ts'
import { errorFor, LOGGED_TYPE_CHARS_MAX, notHandled, refusedError } from './errors.ts'
import { findSuspended, pauseIfSettled, requireOperator, suspendIfBug } from './failed-steps.ts'
import { fateOf, isWaiting } from './fate.ts'
import { refuseIfOtherInput } from './second-starts.ts'
import { type EventArrival, senderOf } from './sender.ts'
import { addUnexpectedLetter } from './unexpected-letters.ts'
import { eventTypeOf, isRefusedByOption, type Untaken, type Verdict, verdictOf } from './verdict.ts'

/**
 * Returns the result to record in place of `result`, for a command that its actor has not handled. This may add a
 * suspension, a dead letter or a warning to the commit.
 */
export function carryOutFate(
  steps: Steps,
  result: StepResult,
  given: Command,
  arrival: EventArrival,
): StepResult {
  const { open } = steps
  const actor = open.tryActor(given.target)
  if (result.kind === 'existing') return refuseIfOtherInput(open, actor, given) ?? result
  // An event of the machine's `defer` list is marked with its time of arrival, which it keeps while it is held.
  const command = actor?.binding.defer
    ? markIfDeferrable(given, actor, open.stepDeps(), arrival.sentAt)
    : given
  const sender = senderOf(command, arrival, actor)
  if (sender !== 'retried' && pauseIfSettled(steps, result, command)) return { kind: 'dropped' }
  const suspended = findSuspended(open, result, command) ?? suspendIfBug(steps, result, command, sender)
  const untaken = { open, command, sender, arrival, result, actor, suspended }
  const verdict = verdictOf(untaken)
  // A sender may repeat a command that the failed actor holds already.
  const repeated = verdict === 'failed' ? repetitionOfHeld(actor!.record, command) : undefined
  return repeated ?? (verdict === undefined ? result : carryOut(steps, verdict, untaken))
}

/**
 * Returns the refusal, if there is one, of a message that implies its actor's start. The start is then not recorded.
 * @param started the actor after that start
 */
export function refusalOfFirstMessage(
  started: ActorInstance,
  result: StepResult,
  command: Command,
): StepResult | undefined {
  if (result.kind === 'refused') return result
  const isUnhandled = result.kind === 'applied' && result.entry.outcome === 'unhandled'
  if (!isUnhandled || command.kind !== 'message' || !isRefusedByOption(started, command)) return undefined
  const error = refusedError(started, command.event.type)
  return { kind: 'refused', error, ...(command.ask && { needsNoLetter: true }) }
}

function carryOut(steps: Steps, verdict: Verdict, untaken: Untaken): StepResult {
  const { result, sender } = untaken
  switch (fateOf(verdict, sender)) {
    case 'told':
    case 'answer':
    case 'nothing':
      return result
    case 'log':
      return warn(verdict, untaken)
    case 'error':
      // A step that has thrown has made its entry and its dead letter already.
      if (verdict === 'threw') return { ...(result as Applied), deadLetter: undefined }
      return {
        ...refusal(verdict, untaken),
        needsNoLetter: true,
        ...(verdict === 'early' && { isEarly: true }),
      }
    case 'letter':
      return verdict === 'threw' ? result : refusal(verdict, untaken)
    case 'both':
      return addLetterBesideEntry(verdict, untaken)
    case 'deferred':
      return defer(steps, untaken)
    case 'held':
      return verdict === 'failed' ? holdForRetry(untaken) : holdForRelease(steps, verdict, untaken)
  }
}

/** A refusal becomes a dead letter when it is recorded, unless it has `needsNoLetter` (commit/unapplied.ts). */
function refusal(verdict: Verdict, untaken: Untaken): Extract<StepResult, { kind: 'refused' }> {
  const { result } = untaken
  const needsNoLetter = result.kind === 'refused' && 'needsNoLetter' in result
  return { kind: 'refused', error: errorFor(verdict, untaken), ...(needsNoLetter && { needsNoLetter }) }
}

/** Logs a warning, once in a shard for each combination of actor type and event type. */
function warn(verdict: Verdict, untaken: Untaken): StepResult {
  const { open, command, actor, result } = untaken
  const { target: address, commandId } = command
  const event = eventTypeOf(command, actor)?.slice(0, LOGGED_TYPE_CHARS_MAX)
  const isUnknown = verdict === 'unknown'
  const message = isUnknown
    ? `'${event}' for an actor of type '${typeOf(address)}' had no effect, since it has no code for that. If that is expected, set unhandled: 'ignore'`
    : errorFor(verdict, untaken).message
  const fields = isUnknown ? {} : { event, commandId }
  open.afterCommit.push({ address, line: { level: 'warn', fields, message, isOnce: 'type' } })
  return isUnknown ? { ...(result as Applied), isLost: true } : result
}

function addLetterBesideEntry(verdict: Verdict, untaken: Untaken): StepResult {
  const { open } = untaken
  const result = untaken.result as Applied
  const error = errorFor(verdict, untaken)
  // A double click may have been a second payment, so its letter has no cap, and keeps its name.
  if (verdict === 'doubleClick') {
    addDeadLetter(open, asLetter(untaken), toErrorValue(error))
    return warn(verdict, untaken)
  }
  const letter = asLetter(untaken)
  const isCapped = letter.sender === undefined && letter.redriven === undefined
  addUnexpectedLetter(open, letter, error, isCapped ? result.entry.seq : undefined)
  return verdict === 'early' ? { ...result, isEarly: true } : { ...result, isLost: true }
}

/** A timer is gone after its step, so its event is kept as a message. A delayed event has come from outside. */
function asLetter({ command, sender, actor }: Untaken): Command {
  if (command.kind !== 'timer') return command
  const message = heldForm(actor!.record, command)
  const { sender: _, ...fromOutside } = message
  return sender === 'delayed' ? fromOutside : message
}

function defer(steps: Steps, untaken: Untaken): StepResult {
  const { open, arrival, sender } = untaken
  const actor = untaken.actor!
  // The entry has the event as its schema has returned it. What the machine forwards later keeps the time `at`.
  const { command, at } = (untaken.result as Applied).entry
  const timed = command.kind === 'timer' ? command : { ...command, at: arrival.sentAt ?? at }
  const deferred = deferIfRoom(actor, timed, eventTypeOf(command, actor)!, open.stepDeps())
  // If the machine has no room, a sender that waits may try again later.
  return deferred.kind === 'applied' || isWaiting(sender) ? deferred : carryOut(steps, 'early', untaken)
}

function holdForRetry({ open, command, actor }: Untaken): StepResult {
  const held = holdIfRoom(actor!, command, open.stepDeps())
  if (held !== undefined) return held
  const message =
    `${command.target} has failed, and has no room for more than the ${actor!.record.undelivered?.length ?? 0} ` +
    'commands that it holds: retry or reset it, then send this one again'
  return { kind: 'refused', error: notHandled(command, message) }
}

/**
 * Lets a quarantined or suspended actor hold the command. Refuses it if its sender cannot wait, or there is no room.
 */
function holdForRelease(steps: Steps, verdict: Verdict, untaken: Untaken): StepResult {
  const { open, sender, arrival, actor, suspended } = untaken
  // A timer stays in the record.
  if (untaken.command.kind === 'timer') return { kind: 'dropped' }
  const command = arrival.condition ? { ...untaken.command, onlyIf: arrival.condition } : untaken.command
  // An actor that waits gets the error and continues, so it needs no dead letter.
  const refused: StepResult = {
    ...refusal(verdict, untaken),
    ...((sender === 'asks' || sender === 'calls') && { needsNoLetter: true }),
  }
  if (suspended !== undefined) return holdUntilFixed(steps, suspended, command, untaken, refused)
  if (actor?.record.quarantine === undefined || cannotWaitForRelease(command)) return refused
  return holdIfRoom(actor, command, open.stepDeps()) ?? refused
}

function holdUntilFixed(
  steps: Steps,
  holder: ActorInstance,
  command: Command,
  { open, sender }: Untaken,
  refused: StepResult,
): StepResult {
  const { record } = holder
  const isForChild = command.target !== record.address
  const getsReply = sender === 'send' || sender === 'batch'
  // A reply has its target's state, and a child that has not started has none.
  if ((getsReply && isForChild) || cannotWaitForFix(command, holder)) return refused
  // A sender outside may repeat a command that the actor holds already. That command must not be held twice.
  const repeated = command.sender === undefined && repetitionOfHeld(record, command)
  if (repeated) return repeated
  const deps = open.stepDeps()
  // The time of a held command orders it against the holder's timers. That of a child's start sets the child's clock.
  const at = (isForChild ? undefined : open.storedAt) ?? command.at ?? timeOf(record, command, deps)
  const held = holdIfRoom(holder, { ...command, at }, deps)
  if (held === undefined && !getsReply) requireOperator(steps, holder, command, refused)
  return held ?? refused
}
