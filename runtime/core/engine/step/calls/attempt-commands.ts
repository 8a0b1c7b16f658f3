/**
 * Makes the commands by which attempts report to their actors: results, heartbeats, hand-offs and losses.
 */

import type { Address } from '#actors/model/address.ts'
import { numbersOfKey } from '#actors/model/attempt-token.ts'
import type {
  Command,
  Failure,
  InvocationToken,
  MemberSession,
  OperationOf,
  OperatorCommand,
  Outcome,
  ResultCommand,
} from '#actors/model/command.ts'
import type { ActivitySource } from '#actors/model/logic.ts'
import { type ActorRecord, type Invocation, type Task, taskAt } from '#actors/model/record.ts'
import { carried } from '#actors/model/trace-context.ts'
import { required } from '#actors/util/invariant.ts'
import { plainConstructor } from '#actors/util/short-lived.ts'
import { ownOperation } from '../own-operation.ts'
import type { Writable } from '../step-result.ts'
import { keyNumberOf } from './key-hashes.ts'

/** An attempt that was running at several crashes in a row, and may have caused them (dispatch/suspects.ts). */
export interface Suspect {
  readonly token: InvocationToken
  readonly src: string
  readonly task: Task
  readonly trace: string | undefined
}

export interface AttemptRequest {
  readonly token: InvocationToken
  readonly task: Task
  readonly idempotencyKey: string
  readonly source: ActivitySource
  readonly isInline?: boolean
  readonly src: string
  readonly deadlineAt: number
  /** Trace context of the step that started its invocation. */
  readonly trace: string | undefined
}

/**
 * The attempt begins, has a heartbeat, is handed off to an external worker, leaves or rejoins its queue, or is paused.
 */
export type AttemptReport = OperationOf<
  | 'attempt'
  | 'beat'
  | 'handOff'
  | 'claim'
  | 'unclaim'
  | 'useKey'
  | 'readKey'
  | 'loseAnswer'
  | 'pauseCall'
  | 'extendAsk'
>

export const TOO_LATE: Failure = {
  status: 'error',
  error: {
    name: 'Timeout',
    message: 'its overall deadline passed before the attempt could begin',
    code: 'Timeout',
  },
  retry: false,
}

export function noAnswer(timeoutMs: number): Outcome {
  const error = { name: 'Timeout', message: `no answer within ${timeoutMs} ms`, code: 'Timeout' }
  return { status: 'error', error, retry: false }
}

/** Ends an attempt of a stopped invocation that is not running, or that has given up on its signal. */
export const STOPPED: Outcome = {
  status: 'error',
  error: { name: 'Stopped', message: 'the step was stopped', code: 'Stopped' },
  retry: false,
}

/** Unique name of an attempt. */
export function nameOf({ actor, incarnation, epoch, task, attempt }: InvocationToken): string {
  return `${actor}:${incarnation}.${epoch}.${task}.${attempt}`
}

/** Wraps a report in a command that the actor sends to itself. Its id names the attempt and the kind of report. */
export function reportCommand(operation: AttemptReport, trace: string | undefined): OperatorCommand {
  const { type, token } = operation
  const what = type === 'attempt' ? 'begin' : type
  return {
    kind: 'operator',
    commandId: `${taskNameOf(token)}.${what}.${token.attempt}`,
    sender: token.actor,
    target: token.actor,
    ...carried(trace),
    order: operation,
  }
}

const Result = plainConstructor(function (
  this: Writable<ResultCommand>,
  token: InvocationToken,
  outcome: Outcome,
) {
  const { actor, attempt } = token
  this.kind = 'result'
  this.commandId = `${taskNameOf(token)}.${attempt}`
  this.sender = actor
  this.target = actor
  this.token = token
  this.outcome = outcome
})

export function resultOf(token: InvocationToken, outcome: Outcome, trace: string | undefined): ResultCommand {
  const result = new Result(token, outcome)
  return trace === undefined ? result : { trace, ...result }
}

/** The suffix of the id of a result that an operator has given by `settle`. */
export const SETTLED = '.settled'

export function isSettlement({ commandId, sender, target }: ResultCommand): boolean {
  return sender === target && commandId.endsWith(SETTLED)
}

/** Whether a running attempt sent the command: a result, a heartbeat or a hand-off. */
export function isOfAttempt(command: Command): boolean {
  // An event that a plain promise has sent counts too. Its id has this form (dispatch/action-sends.ts).
  if (command.kind === 'message')
    return command.sender !== undefined && /\.p[\d-]+\.a\d+$/.test(command.commandId)
  if (command.kind !== 'operator') return command.kind === 'result'
  return command.order.type === 'beat' || command.order.type === 'handOff'
}

/**
 * Returns the operation that starts a suspect attempt together with `begunWith` others. Without that number, the
 * operation clears the attempt of suspicion.
 */
export function trialCommand({ token, trace }: Suspect, begunWith?: number): OperatorCommand {
  const operation = { type: 'attempt', token, ...(begunWith !== undefined && { begunWith }) } as const
  return reportCommand(operation, trace)
}

/**
 * Returns the operation `away`, which records that these attempts continue on that member, and the actor's others do
 * not.
 */
export function detachCommand(
  target: Address,
  at: MemberSession,
  running: readonly InvocationToken[],
): OperatorCommand {
  return ownOperation(target, `away.${at.member}.${at.life}`, { type: 'away', at, running })
}

/**
 * Returns the operation `gone`, which records that the actor's attempts on that member have ended with an unknown
 * outcome.
 * @param isInOrder whether the member shut down gracefully
 */
export function memberGoneCommand(target: Address, at: MemberSession, isInOrder = false): OperatorCommand {
  const operation = { type: 'gone', at, ...(isInOrder && { isInOrder }) } as const
  return ownOperation(target, `gone.${at.member}.${at.life}`, operation)
}

/**
 * Returns a name that all attempts of a task share and that is unique in the store. The ids of the task's
 * commands begin with it.
 */
export function taskNameOf(token: Pick<InvocationToken, 'actor' | 'incarnation' | 'epoch' | 'task'>): string {
  return `${token.actor}:${token.incarnation}.${token.epoch}.${token.task}`
}

/**
 * The idempotency key of an unfinished task: an address and three numbers, on which tokens rely
 * (actors/model/attempt-token.ts).
 */
export function idempotencyKeyOf(
  { address, incarnation }: Pick<ActorRecord, 'address' | 'incarnation'>,
  invocation: Invocation,
  index: number,
): string {
  const { key } = required(taskAt(invocation, index), 'an idempotency key is that of a task')
  const { keyPrefix = `${incarnation}.${invocation.epoch}` } = invocation
  return key ?? `${address}:${keyPrefix}.${keyNumberOf(invocation, index)}`
}

/**
 * Whether the token's idempotency key, if it has one, is that of the task. A token from another store, or
 * from before a restore, may name the same position but belong to a different call.
 */
export function hasKeyOf(token: InvocationToken, invocation: Invocation): boolean {
  const { actor: address, incarnation, task, key } = token
  return (
    key === undefined || key === numbersOfKey(idempotencyKeyOf({ address, incarnation }, invocation, task))
  )
}

/** Which attempts a scan of the records looks for. */
export type PoolKind = 'users' | 'builtIn'
