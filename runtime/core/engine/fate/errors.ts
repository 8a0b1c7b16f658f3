/** Says in an error why an actor has not taken a command. The error goes to the sender, or into the dead letter. */

import { commandAsEvent } from '#actors/contract/command-as-event.ts'
import { DOUBLE_CLICK } from '#actors/errors/double-click.ts'
import { NotHandledError, PerdureError, SuspendedError } from '#actors/errors/errors.ts'
import type { Command } from '#actors/model/command.ts'
import { guardsFor } from '#machines/index.ts'
import { type ActorInstance, snapshotOf } from '../step/actor-instance.ts'
import { NoRoomToDeferError } from '../step/held/deferred-events.ts'
import { isWaiting } from './fate.ts'
import { clickVerdictOf, eventTypeOf, type Untaken, type Verdict } from './verdict.ts'

export const LOGGED_TYPE_CHARS_MAX = 100
/** The stored name of the error of an event that has an entry, and is a dead letter too. */
export const UNEXPECTED_EVENT = 'UnexpectedEvent'

export function errorFor(verdict: Verdict, untaken: Untaken): PerdureError {
  const { command, sender, result, actor, suspended } = untaken
  if (suspended !== undefined) return suspensionError(suspended, isWaiting(sender))
  if (result.kind === 'refused') {
    // That error may be retried, so a source would stop for the sake of one actor. This error is final.
    const isFinal = result.error instanceof NoRoomToDeferError && !isWaiting(sender)
    return isFinal ? notHandled(command, result.error.message) : result.error
  }
  const type = eventTypeOf(command, actor) ?? commandAsEvent(command).type
  const event = type.slice(0, LOGGED_TYPE_CHARS_MAX)
  if (sender === 'retried' && result.kind === 'dropped') return obsoleteError(command, event)
  if (actor === undefined || verdict === 'ended' || verdict === 'failed') return endedError(untaken, event)
  if (verdict === 'doubleClick' || verdict === 'harmlessClick') return doubleClickError(command, event)
  if (verdict === 'unknown') return unknownError(untaken, event)
  if (verdict === 'guarded' && sender === 'retried') return refusedError(actor, type)
  if (verdict !== 'refused') return stateError(verdict, untaken, actor, event)
  const isClick = !isWaiting(sender) && clickVerdictOf(command, actor) !== undefined
  return isClick ? doubleClickError(command, event) : refusedError(actor, type)
}

export function doubleClickError(command: Command, type: string): PerdureError {
  const event = type.slice(0, LOGGED_TYPE_CHARS_MAX)
  const message = `'${event}' was ignored as a double click. If equal events must all count, set doubleClickMs: 0`
  return Object.assign(notHandled(command, message, { event }), { name: DOUBLE_CLICK })
}

/** The stored reason is shortened. A sender that waits gets the whole message, which may end with advice. */
function suspensionError({ record }: ActorInstance, isWhole: boolean): PerdureError {
  const { reason, suspension } = record.quarantine!
  const bug = isWhole ? suspension?.error : undefined
  return new SuspendedError(record.address, bug ? `${bug.name}: ${bug.message}` : reason)
}

function endedError({ command, sender, actor }: Untaken, event: string): PerdureError {
  const { target } = command
  const status = actor?.record.status
  if (command.kind === 'message' && command.sender === undefined) {
    const message = `${target} has ended (status '${status}'), so it cannot take '${event}'`
    return notHandled(command, message, { event, status })
  }
  const mayRecord = sender !== 'asks' && status !== 'stopped' && status !== 'error'
  const advice = mayRecord ? ". If that is harmless, set unhandled: 'record'" : ''
  return notHandled(command, `${target} has ended, so it cannot take '${event}'${advice}`, { event })
}

function obsoleteError(command: Command, event: string): PerdureError {
  const message = `'${event}' can have no effect on ${command.target} now, since nothing waits for it. Unless the actor is quarantined or suspended, drop the dead letter`
  return notHandled(command, message, { event })
}

function unknownError({ command, sender }: Untaken, event: string): PerdureError {
  const advice =
    sender === 'asks'
      ? ''
      : ': deploy that code, and retry the dead letter. ' +
        "If the event is harmless, add an empty transition for it, or set unhandled: 'ignore'"
  return notHandled(command, `${command.target} has no code for '${event}'${advice}`, { event })
}

export function refusedError(actor: ActorInstance, type: string): PerdureError {
  const { value } = snapshotOf(actor)
  const { address, status } = actor.record
  const guards = status === 'active' ? guardsFor(actor.binding.logic, value, type) : []
  return new NotHandledError(address, type, value, guards)
}

/** The error of an event that the machine's present state does not take. */
function stateError(
  verdict: Verdict,
  { command }: Untaken,
  actor: ActorInstance,
  event: string,
): PerdureError {
  const { value } = snapshotOf(actor)
  const state = `state ${JSON.stringify(value)}`
  if (command.deferredSeq !== undefined) {
    const message = `${command.target} had deferred '${event}', and then did not take it in ${state}`
    return notHandled(command, message, { event, value })
  }
  const problem =
    verdict === 'early'
      ? `is busy in ${state}, and cannot take '${event}' yet: try again later, or list it under 'defer'`
      : `does not take '${event}' in ${state}`
  const message = `${command.target} ${problem}. If the event is harmless there, add the empty transition '${event}': {}`
  return Object.assign(notHandled(command, message, { event, value }), { name: UNEXPECTED_EVENT })
}

export function notHandled(
  { target }: Command,
  message: string,
  details?: Record<string, unknown>,
): PerdureError {
  return new PerdureError('NotHandled', message, { actorId: target, ...(details && { details }) })
}
