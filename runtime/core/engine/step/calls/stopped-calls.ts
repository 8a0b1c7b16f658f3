/**
 * Finds the calls that a step has stopped, by comparing the actor's record before and after the step. So it makes no
 * difference what has stopped a call: an event, a timer, a parent, a lost race, a termination or a reset.
 *
 * Also finds the call that a step has failed without an answer, whose effect its code does not learn either.
 */

import type { Failure, InvocationToken, Outcome } from '#actors/model/command.ts'
import {
  type ActorRecord,
  type Invocation,
  indexesIn,
  invocationChanges,
  invocationIn,
  type Task,
  taskAt,
} from '#actors/model/record.ts'
import { required } from '#actors/util/invariant.ts'
import { itemsOf } from '#actors/util/shared-list.ts'
import type { Applied } from '../step-result.ts'
import { idempotencyKeyOf } from './attempt-commands.ts'

/** A task that has left the record without its code getting a result for it. It is as it was before the step. */
export interface StoppedTask {
  readonly token: InvocationToken
  readonly invocation: Invocation
  readonly task: Task
  /** The result that has ended the task, and that the code does not get. */
  readonly outcome: Outcome | undefined
}

/** A task whose code has got a failure, although one of its attempts has had no answer. */
export interface UnansweredTask extends StoppedTask {
  readonly outcome: Failure
}

const NONE: readonly never[] = []

export function stoppedTasks(before: ActorRecord, { instance, entry }: Applied): readonly StoppedTask[] {
  const { invocations } = instance.record
  if (before.invocations.length === 0 || before.invocations === invocations) return NONE
  const result = entry.command.kind === 'result' ? entry.command : undefined
  const ended = result && invocationIn(before.invocations, result.token)
  const isTaken = ended !== undefined && !countsAsStop(ended, result!.token.task, result!.outcome)
  // Most steps end here: the actor has had one call, and has got its result.
  if (isTaken && before.invocations.length === 1 && ended.tasks.length === 1) return NONE

  const stopped: StoppedTask[] = []
  for (const change of invocationChanges(before.invocations, invocations)) {
    const { before: invocation, after } = change
    if (invocation === undefined) continue
    const { id, epoch } = invocation
    for (const index of indexesIn(invocation, change)) {
      const task = taskAt(invocation, index)!
      const goesOn = after?.epoch === epoch && isUnfinished(taskAt(after, index))
      const isEnded = invocation === ended && index === result!.token.task
      if (goesOn || !isUnfinished(task) || (isEnded && isTaken)) continue
      const { address: actor, incarnation } = before
      const token = { actor, incarnation, id, epoch, task: index, attempt: task.attempt }
      stopped.push({ token, invocation, task, outcome: isEnded ? result!.outcome : undefined })
    }
  }
  return stopped
}

/** Whether a call that ends with this outcome counts as stopped. */
function countsAsStop(invocation: Invocation, index: number, outcome: Outcome): boolean {
  // The code gets no result of a call that it has stopped.
  if (invocation.isStopping) return true
  if (outcome.status !== 'error') return false
  // No code gets the error of a last attempt. A paused call that reaches its deadline is still in doubt.
  return invocation.isLastAttempt === true || taskAt(invocation, index)?.state === 'paused'
}

/** Returns the task that the step has ended with a failure, if that does not rule out an effect. */
export function unansweredTask(
  before: ActorRecord,
  { entry, failedAttempt }: Applied,
): UnansweredTask | undefined {
  const { command } = entry
  if (!failedAttempt?.isUnanswered || command.kind !== 'result' || command.outcome.status !== 'error')
    return undefined
  const { token, outcome } = command
  const invocation = required(invocationIn(before.invocations, token), 'a failed attempt has an invocation')
  if (countsAsStop(invocation, token.task, outcome)) return undefined
  return { token, invocation, task: taskAt(invocation, token.task)!, outcome }
}

/** Whether the task may be that of an activity, and has no outcome yet. */
function isUnfinished(task: Task | undefined): boolean {
  return task !== undefined && !['done', 'failed', 'asked', 'linked'].includes(task.state)
}

/** The idempotency keys of the actor's unfinished calls. */
export function pendingKeys(record: ActorRecord): Set<string> {
  return new Set(
    itemsOf(record.invocations).flatMap(invocation =>
      itemsOf(invocation.tasks).flatMap((task, index) =>
        isUnfinished(task) ? idempotencyKeyOf(record, invocation, index) : [],
      ),
    ),
  )
}
