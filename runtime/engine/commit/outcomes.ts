/**
 * What a step's outcome is to those who wait for it, in their words.
 */
import type { Address } from '../../../actors/address.js'
import { toErrorValue } from '../../../actors/codec.js'
import type { Command, InvocationToken, OperatorOrder, ResultCommand } from '../../../actors/command.js'
import {
  AttemptOverError,
  type ErrorValue,
  NotBornError,
  PerdureError,
  UnavailableError,
} from '../../../actors/errors.js'
import type { Answer, AppliedCommand, Delivery } from '../../../actors/inbox.js'
import type { RecentCommand } from '../../../actors/record.js'
import { stepFailed } from '../../../actors/restored-error.js'
import { type ActorInstance, snapshotOf } from '../step/actor-instance.js'
import type { Application, Applied } from '../step/application.js'
import { birthIdOf } from '../step/birth.js'
import { carried } from '../step/carried-trace.js'

/** Not a failed step: the actor's code or record is not to be had. */
export function refusedBy(error: unknown, address: Address): Application {
  const refusal =
    error instanceof PerdureError ? error : new UnavailableError(toErrorValue(error).message, address, false)
  return { kind: 'refused', error: refusal }
}

/**
 * What a step that was taken answers whoever sent its command.
 * @param isBornOnIt whether its actor was born for it
 */
export function answerTo(application: Applied, isBornOnIt = false): Answer {
  const { entry, instance, thrown } = application
  if (thrown !== undefined) return { ok: false, error: stepFailed(entry.address, entry.seq, thrown) }
  return {
    ok: true,
    applied: {
      commandId: entry.command.commandId,
      position: entry.position,
      seq: entry.seq,
      version: instance.record.version,
      at: entry.at,
      state: instance.record.state,
      logic: instance.binding.logic,
      duplicate: false,
      handled: entry.outcome === 'applied',
      created: isBornOnIt || entry.command.kind === 'start',
      snapshot: snapshotOf(instance),
    },
  }
}

/** Whether its actor was born on a command that it remembers, as a start or for a message that found nobody. */
export function wasBornOn(
  { commandId, position, created }: RecentCommand,
  instance: ActorInstance | undefined,
): boolean {
  if (created !== undefined) return created
  const birth = instance?.record.recent.find(one => one.position === position - 1)
  return birth?.created === true && birth.commandId === birthIdOf(commandId)
}

/** What a command that changed nothing is answered with: its actor as it is. */
export function seenBy({ commandId }: Command, instance: ActorInstance): AppliedCommand {
  const { position, seq, version, at, state } = instance.record
  return {
    commandId,
    position,
    seq,
    version,
    at,
    state,
    logic: instance.binding.logic,
    duplicate: false,
    handled: true,
    created: false,
    snapshot: snapshotOf(instance),
  }
}

const OF_THE_ENGINE: ReadonlySet<OperatorOrder['type']> = new Set([
  'attempt',
  'recover',
  'away',
  'gone',
  'handOff',
  'claim',
  'unclaim',
])

/** What the actor's record will ask for again by itself: no letter need hold it. */
export function isInRecord(command: Command): boolean {
  if (command.kind === 'timer') return true
  return command.kind === 'operator' && OF_THE_ENGINE.has(command.order.type)
}

/** Whether nobody is told when it is refused. Of one that was begun before its process died somebody waited there, or it says so. */
export function wantsNoReply(command: Command, delivery: Delivery | undefined): boolean {
  if (command.sender !== undefined) return true
  if (delivery !== undefined) return delivery.wantsNoReply === true
  return command.attempts === undefined || command.unheard === true
}

/** What is said of a command that nothing waits for. What somebody elsewhere says of an attempt does not count then. */
export function unmoved(command: Command, instance: ActorInstance | undefined): Answer {
  if (instance === undefined) return { ok: false, error: new NotBornError(command.target) }
  const token = attemptOf(command)
  if (token !== undefined) return { ok: false, error: new AttemptOverError(command.target, token.attempt) }
  return { ok: true, applied: seenBy(command, instance) }
}

function attemptOf(command: Command): InvocationToken | undefined {
  if (command.kind === 'result') return command.token
  return command.kind === 'operator' && command.order.type === 'beat' ? command.order.token : undefined
}

/** What waits for an answer to a question, or for the end of an actor that it starts. */
export function toldOfRefusal(command: Command): InvocationToken | undefined {
  if (command.kind === 'message') return command.ask?.replyTo
  return command.kind === 'start' ? command.link : undefined
}

/** Word to an actor whose question nobody will answer, or whose start was refused. */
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
