/**
 * The steps that pause a call and settle it. A call is **paused** when another attempt might repeat its effect, for
 * example because its idempotency key is too old. An operator or the call's `lookup` then **settles** it, by giving its
 * outcome or allowing another attempt. dispatch/settlements.ts decides whether a settlement is accepted.
 *
 * Both are operations, so a replay needs neither the clock nor the options that led to them.
 *
 * The outcomes `done` and `failed` become an ordinary result, which is stepped next, or held during a quarantine. Until
 * then the task is parked.
 */

import { NON_RETRYABLE_NAME } from '#actors/errors/class-names.ts'
import type { ErrorValue } from '#actors/errors/errors.ts'
import { withListedClass } from '#actors/errors/listed-class.ts'
import { NonRetryableError } from '#actors/errors/non-retryable.ts'
import type { Command, Failure, OperationOf, Outcome, ResultCommand } from '#actors/model/command.ts'
import { FORMAT_OF } from '#actors/model/formats.ts'
import {
  type ActorRecord,
  type Invocation,
  invocationIn,
  isKeyFresh,
  type Task,
  taskAt,
  withKeylessAttempt,
  withReadKey,
} from '#actors/model/record.ts'
import { defined } from '#actors/util/defined.ts'
import { required } from '#actors/util/invariant.ts'
import { itemIn } from '#actors/util/shared-list.ts'
import { isStopping } from '../apply-result.ts'
import { type Draft, invocationOf, replaceTask, taskOf, tokenOf } from '../draft.ts'
import { withUnansweredAttempt } from './attempt-answer.ts'
import { idempotencyKeyOf, resultOf, SETTLED } from './attempt-commands.ts'
import { taskFor } from './attempt-operations.ts'
import { numberOfHash, shortHash } from './key-hashes.ts'
import { activityOf } from './policies.ts'

const INTERRUPTED: ErrorValue = {
  name: 'OutcomeUnknown',
  code: 'OutcomeUnknown',
  message: 'an earlier attempt may have taken effect',
}

/** Whether the first use of the task's key is still to be stored. `keySince` is Infinity while a new key is unused. */
export function canUseKey(record: ActorRecord, { token }: OperationOf<'useKey'>): boolean {
  const task = taskFor(record, token)
  return task !== undefined && !Number.isFinite(task.keySince)
}

/** Stores when the task's key was first used. */
export function useKey(draft: Draft, { token, since }: OperationOf<'useKey'>): void {
  const invocation = invocationOf(draft, token)
  replaceTask(draft, invocation, token.task, { ...taskOf(invocation, token.task), keySince: since })
}

/** Whether the task counts the attempt among those that have not read the key, or may yet do so. */
export function canReadKey(record: ActorRecord, { token }: OperationOf<'readKey'>): boolean {
  const invocation = invocationIn(record.invocations, token)
  if (invocation === undefined || token.incarnation !== record.incarnation) return false
  const task = taskAt(invocation, token.task)
  if (task?.attempt === token.attempt) return isKeyFresh(task)
  return (task?.keylessAttempts ?? 0) >= token.attempt
}

export function readKey(draft: Draft, { token }: OperationOf<'readKey'>): void {
  const invocation = invocationOf(draft, token)
  replaceTask(draft, invocation, token.task, withReadKey(taskOf(invocation, token.task)))
}

export function canLoseAnswer(record: ActorRecord, { token }: OperationOf<'loseAnswer'>): boolean {
  const task = taskFor(record, token)
  return task !== undefined && task.isUnanswered === undefined
}

export function loseAnswer(draft: Draft, { token }: OperationOf<'loseAnswer'>): void {
  const invocation = invocationOf(draft, token)
  replaceTask(
    draft,
    invocation,
    token.task,
    withUnansweredAttempt(taskOf(invocation, token.task), draft.format),
  )
}

export function canPause(
  record: ActorRecord,
  { token, error, after, lookupAt }: OperationOf<'pauseCall'>,
): boolean {
  const task = taskFor(record, token)
  if (task === undefined) return false
  const { state } = task
  if (after === 'lookup')
    return state === 'paused' && (task.lookupAt !== lookupAt || task.error?.message !== error?.message)
  if (after === 'attempt') return state !== 'paused' && !isStopping(record, token)
  // With `error`, the actor's code has thrown on a settled outcome, for which the task is parked. It is paused again.
  if (error !== undefined) return state === 'parked'
  return (state === 'ready' || state === 'started' || state === 'offered') && !isStopping(record, token)
}

export function pause(
  draft: Draft,
  { token, error, after, lookupAt, isKeyUnread, isThrown }: OperationOf<'pauseCall'>,
): void {
  const invocation = invocationOf(draft, token)
  const pending = withoutAttempt(taskOf(invocation, token.task))
  const task = isKeyUnread ? withKeylessAttempt(pending) : pending
  replaceTask(draft, invocation, token.task, {
    ...task,
    attempt: after === 'attempt' ? task.attempt + 1 : task.attempt,
    state: 'paused',
    error: error ?? task.error ?? INTERRUPTED,
    ...defined({ lookupAt }),
    ...(isThrown && { thrownError: error }),
  })
}

export function settle(draft: Draft, operation: OperationOf<'settle'>): void {
  const { call, item = 0, as, result } = operation
  const { record } = draft
  const invocation = required(itemIn(record.invocations, call), 'a call that is settled is pending')
  const task = afterLastAttempt(draft, invocation, item)
  if (as === 'done' || as === 'failed') {
    const output = activityOf(draft.binding.logic, invocation)?.settledOutput?.(result, task.input) ?? result
    const outcome: Outcome =
      as === 'done' ? { status: 'done', output } : failureOf(operation, task, draft.format)
    const command = resultOf(tokenOf(draft, invocation, item, task.attempt), outcome, draft.trace)
    replaceTask(draft, invocation, item, { ...task, state: 'parked' })
    draft.released = [{ ...command, commandId: command.commandId + SETTLED }]
    return
  }
  // `newKey` says that no earlier attempt has taken effect.
  const { thrownError: _, isUnanswered, ...unsettled } = task
  replaceTask(draft, invocation, item, {
    ...unsettled,
    ...(as === 'sameKey' && defined({ isUnanswered })),
    // Another attempt is allowed. It is due at once, unless the task still waits for a slot in its `each`. With
    // `sameKey`, `allowed` lets that attempt run however old its key is. With `newKey`, the infinite `keySince` marks
    // the key as unused.
    ...(task.state !== 'queued' && { state: 'waiting', dueAt: record.at }),
    ...(as === 'sameKey'
      ? { allowed: { attempt: task.attempt, position: record.position } }
      : { key: nextKey(idempotencyKeyOf(record, invocation, item)), keySince: Number.POSITIVE_INFINITY }),
  })
}

/**
 * Returns a new idempotency key. It derives from the old one, so the same decision after a restore gives the same key.
 */
function nextKey(key: string): string {
  return key.replace(/\d+$/, numberOfHash(shortHash([key])))
}

function failureOf(
  { reason: message, pausedAttempt }: OperationOf<'settle'>,
  { error: cause, thrownError }: Task,
  format: number,
): Failure {
  const isOfLookup = pausedAttempt !== undefined
  if (isOfLookup && thrownError !== undefined) return { status: 'error', error: thrownError, retry: false }
  const error = { name: 'NonRetryableError', code: 'FailedByOperator', message, ...defined({ cause }) }
  const withClass =
    format >= FORMAT_OF.errorClasses
      ? { ...error, errorClasses: [NON_RETRYABLE_NAME] }
      : withListedClass(error, new NonRetryableError())
  return { status: 'error', error: withClass, retry: false }
}

/**
 * Returns the task as it is after its last attempt has ended. In a quarantine that end may not be recorded yet: the
 * attempt's failure is held, or an attempt that was lost or has timed out is still in the record. A held failure is
 * removed from the record here.
 */
function afterLastAttempt({ record }: Draft, invocation: Invocation, index: number): Task {
  const task = taskOf(invocation, index)
  const failure = heldFailure(record, invocation, index)
  const { quarantine } = record
  if (failure !== undefined && quarantine !== undefined)
    record.quarantine = { ...quarantine, held: quarantine.held.filter(held => held !== failure) }
  // An attempt that is still recorded as running outside the runtime (`elsewhere`) or on another member (`away`) is
  // counted below, like a failed one. For any other task, `attempt` is the next number already.
  else if (task.state !== 'elsewhere' && task.away === undefined) return withoutAttempt(task)
  const { error, heartbeat } = failure?.outcome ?? {}
  return { ...withoutAttempt(task), attempt: task.attempt + 1, ...defined({ error, heartbeat }) }
}

type FailedResult = ResultCommand & { readonly outcome: Failure }

/** The held result of a task, if another attempt may follow it. */
export function heldFailure(
  { quarantine }: ActorRecord,
  invocation: Invocation,
  index: number,
): FailedResult | undefined {
  const { attempt } = taskOf(invocation, index)
  return quarantine?.held.find((held: Command): held is FailedResult => {
    if (held.kind !== 'result' || held.outcome.status !== 'error' || !held.outcome.retry) return false
    return (
      held.token.epoch === invocation.epoch && held.token.task === index && held.token.attempt === attempt
    )
  })
}

function withoutAttempt({
  dueAt: _,
  endsAt: __,
  lease: ___,
  away: ____,
  allowed: _____,
  lookupAt: ______,
  ...task
}: Task): Task {
  return task
}
