/**
 * Commands for an actor that has failed. An operator may retry or reset it, so a command whose sender learns only that it
 * is stored is held in the record, and stepped first when the actor continues. A sender that learns the outcome is told
 * that its event was not handled, and may send it again under the same id.
 */

import { endRequestIn } from '../../../actors/contract/command-verbs.js'
import { IdConflictError, PerdureError } from '../../../actors/errors/errors.js'
import { ERASED } from '../../../actors/model/audit.js'
import type { Command } from '../../../actors/model/command.js'
import { FORMAT_OF } from '../../../actors/model/formats.js'
import type { ActorRecord } from '../../../actors/model/record.js'
import type { ActorInstance } from './actor-instance.js'
import type { Application, StepDeps } from './application.js'
import { commandHash } from './recent-commands.js'

/** Whether the step of a command has had no effect, as every step of a failed actor. */
export function isIgnored(application: Application): boolean {
  return application.kind === 'applied'
    ? application.entry.outcome === 'unhandled'
    : application.kind === 'dropped'
}

/**
 * What becomes of a command that a failed actor has ignored.
 * @param isOnlyStored whether its sender does not learn if it was handled
 * @returns undefined if it stays ignored
 */
export function whenFailed(
  { record }: ActorInstance,
  command: Command,
  isOnlyStored: boolean,
  { format, limits }: StepDeps,
): Application | 'hold' | undefined {
  if (format < FORMAT_OF.undeliveredCommands) return undefined
  const isEvent = command.kind === 'message' && command.ask === undefined
  if (!isEvent && !isEndRequest(command)) return undefined
  const { address, seq, position, at, undelivered = [] } = record
  const { commandId } = command
  const same = undelivered.find(one => one.commandId === commandId && one.sender === command.sender)
  if (same !== undefined) {
    const payload = commandHash(same)
    return payload === commandHash(command)
      ? {
          kind: 'repeated',
          recent: { commandId, payload, seq, position, at, handled: false, created: false },
        }
      : { kind: 'refused', error: new IdConflictError(address, commandId) }
  }
  if (isEvent && (!isOnlyStored || command.isCall === true)) return undefined
  return undelivered.length < limits.heldCommandsMax ? 'hold' : noRoom(record)
}

/** A cancellation or termination from outside. Its receipt never says whether the actor was active. */
function isEndRequest(command: Command): boolean {
  const request = endRequestIn(command)
  return request !== undefined && command.sender === undefined && request.reason !== ERASED
}

export function noRoom({ address: actorId, undelivered = [] }: ActorRecord): Application {
  const message =
    `${actorId} has failed, and has no room for more than the ${undelivered.length} commands that it holds: ` +
    'retry or reset it, then send this one again'
  return { kind: 'refused', error: new PerdureError('NotHandled', message, { actorId }) }
}

/** Whether it was terminated after it had failed. */
export function holdsTermination({ undelivered = [] }: ActorRecord): boolean {
  return undelivered.some(one => endRequestIn(one)?.type === 'terminate')
}

/** The commands to step when a failed actor is reset: an operator who does that overrules a termination. */
export function undeliveredAtReset({ undelivered = [] }: ActorRecord): readonly Command[] {
  return undelivered.filter(one => endRequestIn(one)?.type !== 'terminate')
}

/** The commands to step when another actor starts at the address of a failed one. Requests to end were for that one. */
export function undeliveredAtStart({ undelivered = [] }: ActorRecord): readonly Command[] {
  return undelivered.filter(one => one.kind === 'message')
}
