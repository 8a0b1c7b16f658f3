/**
 * Converts the outcomes of steps into replies for clients and actors, and decides which refused commands are held or
 * become dead letters.
 */

import { toErrorValue } from '../../../actors/codec/codec.js'
import {
  AttemptOverError,
  type ErrorValue,
  NotStartedError,
  PerdureError,
  QuarantinedError,
  UnavailableError,
} from '../../../actors/errors/errors.js'
import { stepFailed } from '../../../actors/errors/wire-error.js'
import type { Address } from '../../../actors/model/address.js'
import type { Command, InvocationToken, Operation, ResultCommand } from '../../../actors/model/command.js'
import { implicitStartIdOf } from '../../../actors/model/command-id.js'
import type { RecentCommand } from '../../../actors/model/record.js'
import { carried } from '../../../actors/model/trace-context.js'
import type { AppliedCommand, CommandOutcome, Delivery } from '../../../actors/ports/inbox.js'
import { type ActorInstance, NO_STATE, snapshotOf, withState } from '../step/actor-instance.js'
import type { Application, Applied, OlderIds, StepDeps } from '../step/application.js'
import { applyCommand } from '../step/apply-command.js'
import { hold } from '../step/held-commands.js'
import { findId } from '../step/recent-commands.js'

/** A refusal, not a failed step: the actor's definition or record is unavailable. */
export function refusedBy(error: unknown, address: Address): Extract<Application, { kind: 'refused' }> {
  const refusal =
    error instanceof PerdureError ? error : new UnavailableError(toErrorValue(error).message, address, false)
  return { kind: 'refused', error: refusal }
}

/**
 * The reply to an applied command.
 * @param isCreated whether the command created the actor
 */
export function outcomeOf(application: Applied, isCreated = false): CommandOutcome {
  const { entry, instance, thrown } = application
  if (thrown !== undefined) return { ok: false, error: stepFailed(entry.address, entry.seq, thrown) }
  return {
    ok: true,
    applied: withState(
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
        created: isCreated || entry.command.kind === 'start',
        snapshot: snapshotOf(instance),
      },
      instance,
    ),
  }
}

/** Whether a remembered command created its actor, as a start or as a message with an implicit start. */
export function wasCreatedBy(
  { commandId, position, created }: RecentCommand,
  instance: ActorInstance | undefined,
  olderId: OlderIds,
): boolean {
  if (created !== undefined) return created
  const implicitStart = instance && findId(instance.record, implicitStartIdOf(commandId), olderId)
  return implicitStart?.created === true && implicitStart.position === position - 1
}

/** The reply to a command that changed nothing: the actor's current state. */
export function unchangedResult({ commandId }: Command, instance: ActorInstance): AppliedCommand {
  const { position, seq, version, at } = instance.record
  return withState(
    {
      commandId,
      position,
      seq,
      version,
      at,
      state: NO_STATE,
      logic: instance.binding.logic,
      duplicate: false,
      handled: true,
      created: false,
      snapshot: snapshotOf(instance),
    },
    instance,
  )
}

const ENGINE_OPERATIONS: ReadonlySet<Operation['type']> = new Set([
  'attempt',
  'recover',
  'away',
  'gone',
  'handOff',
  'claim',
  'unclaim',
  'watch',
  'resume',
])

/** Whether the engine regenerates this command from the record, so that it needs no dead letter. */
export function isInRecord(command: Command): boolean {
  if (command.kind === 'timer') return true
  return command.kind === 'operator' && ENGINE_OPERATIONS.has(command.order.type)
}

/**
 * Whether no client would receive a refusal. A command marked before a crash had a waiting client unless it has
 * `unheard` set.
 */
export function wantsNoReply(command: Command, delivery: Delivery | undefined): boolean {
  if (command.sender !== undefined) return true
  if (delivery !== undefined) return delivery.wantsNoReply === true
  return command.attempts === undefined || command.unheard === true
}

/** The reply to a dropped command. An external result or heartbeat for an obsolete attempt gets an error. */
export function replyToDropped(command: Command, instance: ActorInstance | undefined): CommandOutcome {
  if (instance === undefined) return { ok: false, error: new NotStartedError(command.target) }
  const token = attemptOf(command)
  if (token !== undefined) return { ok: false, error: new AttemptOverError(command.target, token.attempt) }
  return { ok: true, applied: unchangedResult(command, instance) }
}

function attemptOf(command: Command): InvocationToken | undefined {
  if (command.kind === 'result') return command.token
  return command.kind === 'operator' && command.order.type === 'beat' ? command.order.token : undefined
}

/** The token of the invocation that waits for this ask, watch, linked start or resumed actor. */
export function waitingToken(command: Command): InvocationToken | undefined {
  if (command.kind === 'message') return command.ask?.replyTo
  if (command.kind === 'operator' && (command.order.type === 'watch' || command.order.type === 'resume'))
    return command.order.token
  return command.kind === 'start' ? command.link : undefined
}

/** The error result for an actor whose ask or start was refused. */
export function refusal(token: InvocationToken, command: Command, error: ErrorValue): ResultCommand {
  return {
    kind: 'result',
    commandId: `${command.commandId}.refused`,
    sender: command.target,
    target: token.actor,
    ...(command.at === undefined ? {} : { at: command.at }),
    ...carried(command.trace),
    token,
    outcome: { status: 'error', error, retry: false },
  }
}

type Refused = Extract<Application, { kind: 'refused' }>

/** Whether the command has had no effect, as at a failed actor, or was refused because of a quarantine. */
export function mayBeHeld(application: Application): boolean {
  if (application.kind === 'applied') return application.entry.outcome === 'unhandled'
  return application.kind === 'refused'
    ? application.error instanceof QuarantinedError
    : application.kind === 'dropped'
}

/**
 * Whether a refused command needs no dead letter: it has one already, or it is an ask to a quarantined actor, whose
 * sender gets the error and continues.
 */
export function isKept(command: Command, { isKept, error }: Refused): boolean {
  if (isKept === true) return true
  return error instanceof QuarantinedError && command.kind === 'message' && command.ask !== undefined
}

/** Makes an entry for a command of the engine, also while its actor is quarantined. @throws Error if it makes none */
export function applyOrHold(before: ActorInstance, command: Command, deps: StepDeps): Applied {
  const application = (before.record.quarantine === undefined ? applyCommand : hold)(before, command, deps)
  if (application.kind === 'applied') return application
  throw new Error(
    `internal error: ${command.target} did not take a command of the engine: ${application.kind}`,
  )
}
