/**
 * Counts attempts whose process ended before their outcome was recorded. Pure functions: used by the step that
 * records the loss, and before it to predict the result.
 */

import { isQueued } from '#actors/contract/queues.ts'
import type { ErrorValue } from '#actors/errors/errors.ts'
import type { ActivityPolicy } from '#actors/model/logic.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import type { Invocation, Task } from '#actors/model/record.ts'
import { itemsOf } from '#actors/util/shared-list.ts'
import type { ActorInstance } from '../actor-instance.ts'
import { withUnansweredAttempt } from './attempt-answer.ts'
import { sourceOf, taskSource } from './policies.ts'

/** An actor with its invocations. Its state is not needed to run them. */
export type ActorWork = Pick<ActorInstance, 'record' | 'binding'>

/** The outcome of a lost attempt that may run at most once. */
export const OUTCOME_UNKNOWN: ErrorValue = {
  name: 'OutcomeUnknown',
  message: 'this activity was interrupted before its result was recorded; it is run at most once',
  code: 'OutcomeUnknown',
}

/**
 * An attempt that was running when this many processes in a row ended is suspected of ending them. A lower number
 * would delay thousands of harmless attempts.
 */
export const SUSPECT_CRASHES = 3

/** An activity that has ended this many processes in a row suspends its actor. */
export const SUSPENDING_CRASHES = 10

/**
 * Whether the task is suspected of crashing its process. A suspect's attempt is started by a separate
 * operation, so that the record shows whether it was running at the next crash.
 */
export function isSuspect({ deaths = 0 }: Task): boolean {
  return deaths >= SUSPECT_CRASHES
}

/**
 * Returns the task after `lost` owners of the shard have crashed. A task that cannot have begun is returned
 * unchanged.
 */
export function afterLosses(task: Task, lost: number, policy: ActivityPolicy, format: number): Task {
  let now = task
  // A task that becomes a suspect did not begin on later owners: they would have recorded its loss first.
  for (let times = 0; times < lost && isBegun(now, policy); times++) now = lostTask(now, policy, format)
  return now
}

/**
 * Whether the task's attempt may have been running on the owner that has crashed. A task with `away` runs on another
 * member. With `once`, or as a suspect, an attempt runs only after the state `started` is recorded.
 */
function isBegun(task: Task, policy: ActivityPolicy): boolean {
  return task.away === undefined && task.state === (policy.once || isSuspect(task) ? 'started' : 'ready')
}

/** The task after one loss. `parked` means that this was the last attempt and an error is its outcome. */
export function lostTask({ away: _, ...task }: Task, policy: ActivityPolicy, format: number): Task {
  if (policy.once) return { ...task, state: 'parked' }
  const isLast = task.attempt >= policy.attempts
  const next: Task = isLast
    ? { ...task, state: 'parked' }
    : {
        ...withUnansweredAttempt(task, format),
        attempt: task.attempt + 1,
        state: isQueued(policy) && format >= PAST_FORMAT_OF.queues ? 'offered' : 'ready',
      }
  return format >= PAST_FORMAT_OF.taskDeaths ? { ...next, deaths: (task.deaths ?? 0) + 1 } : next
}

/** Removes the count of ended processes, since this attempt did not end one. */
export function withoutCrashCount({ deaths: _, begunWith: __, ...task }: Task): Task {
  return task
}

/**
 * Marks a suspect as started together with `begunWith` other suspects. Without that number, the task is cleared of
 * suspicion: its count is set just below the threshold, so that one more crash makes it a suspect again.
 */
export function markInTrial(task: Task, begunWith: number | undefined): Task {
  return begunWith === undefined
    ? { ...withoutCrashCount(task), state: 'ready', deaths: SUSPECT_CRASHES - 1 }
    : { ...task, state: 'started', begunWith }
}

/** Returns the policy of an invocation's activity, or undefined if the invocation runs no activity. */
export function policyOf({ binding }: ActorWork, invocation: Invocation): ActivityPolicy | undefined {
  const source = taskSource(sourceOf(binding.logic, invocation))
  return source?.kind === 'activity' ? source.policy : undefined
}

/**
 * Predicts the actor's record after its lost attempts have been counted.
 * @param lost returns the number of crashes that are still to be counted for an invocation
 */
export function withLosses(
  actor: ActorWork,
  format: number,
  lost: (invocation: Invocation) => number,
): ActorWork {
  const { record, binding } = actor
  const invocations = itemsOf(record.invocations).map(invocation => {
    const times = lost(invocation)
    const policy = times === 0 ? undefined : policyOf(actor, invocation)
    if (policy === undefined) return invocation
    return {
      ...invocation,
      tasks: itemsOf(invocation.tasks).map(task => afterLosses(task, times, policy, format)),
    }
  })
  return { record: { ...record, invocations }, binding }
}
