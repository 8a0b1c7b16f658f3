/**
 * Claims of queued attempts, and attempts that were leased or handed off to an external worker. These do not depend on any
 * process of the cluster, and end by a result with their token or by the deadlines in the record.
 */

import type { ErrorValue } from '../../../actors/errors/errors.js'
import type { Command, Operation } from '../../../actors/model/command.js'
import type { ActivityPolicy } from '../../../actors/model/logic.js'
import { type Invocation, invocationIn, type Task, taskAt } from '../../../actors/model/record.js'
import { type Draft, replaceTask } from './draft.js'
import { OUTCOME_UNKNOWN, withoutCrashCount } from './lost-attempts.js'

type ExternalAttemptOperation = Extract<Operation, { type: 'handOff' | 'beat' }>
type ClaimOperation = Extract<Operation, { type: 'claim' | 'unclaim' }>

/** Whether the command is a heartbeat, which changes an attempt but not the actor's state. */
export function isHeartbeat(command: Command): boolean {
  return command.kind === 'operator' && command.order.type === 'beat'
}

export function applyExternalAttempt(draft: Draft, order: ExternalAttemptOperation): void {
  const invocation = invocationIn(draft.invocations, order.token)!
  const of = draft.taskSource(invocation.src, ['attemptMs', 'heartbeatMs'])
  if (of?.kind !== 'activity') return
  const held = taskAt(invocation, order.token.task)!
  const before = order.type === 'handOff' ? withoutLease(held) : held
  const hasDetails = order.type === 'beat' && order.details !== undefined
  const task: Task = hasDetails
    ? { ...before, heartbeat: draft.stored('the details of a heartbeat', order.details) }
    : before
  const isElsewhere = order.type === 'handOff' || task.state === 'elsewhere'
  const now = isElsewhere ? withDeadlines(task, invocation, of.policy, draft.at) : task
  replaceTask(draft, invocation, order.token.task, now)
}

function withoutLease({ lease: _, ...task }: Task): Task {
  return task
}

/** Whether the operation applies to the task. A repeated `unclaim` must not end the lease of the next worker. */
export function isClaimable(task: Task | undefined, order: ClaimOperation): boolean {
  if (order.type === 'claim') return task?.state === 'offered'
  if (order.lease === undefined) return task?.state === 'ready' && task.away === undefined
  return task?.state === 'elsewhere' && task.lease?.id === order.lease
}

export function applyClaim(draft: Draft, order: ClaimOperation): void {
  const invocation = invocationIn(draft.invocations, order.token)!
  const of = draft.taskSource(invocation.src, ['attemptMs', 'heartbeatMs'])
  if (of?.kind !== 'activity') return
  const { dueAt: _, endsAt: __, ...task } = withoutLease(taskAt(invocation, order.token.task)!)
  let next: Task
  if (order.type === 'unclaim') next = { ...task, state: 'offered', dueAt: draft.at }
  else if (order.leaseMs === undefined) next = { ...task, state: 'ready' }
  else
    next = withDeadlines(
      { ...task, lease: { id: draft.position, ms: order.leaseMs } },
      invocation,
      of.policy,
      draft.at,
    )
  replaceTask(draft, invocation, order.token.task, next)
}

/** The longest time between two heartbeats; 0 when none is expected. */
export function heartbeatDueMs({ lease }: Task, { heartbeatMs }: ActivityPolicy): number {
  const leaseMs = lease?.ms ?? 0
  return Math.min(leaseMs || heartbeatMs, heartbeatMs || leaseMs)
}

/** Sets the deadlines for the next heartbeat and for the result. */
function withDeadlines(task: Task, { deadlineAt }: Invocation, policy: ActivityPolicy, at: number): Task {
  const endsAt = task.endsAt ?? Math.min(at + policy.attemptMs, deadlineAt)
  const silenceMs = heartbeatDueMs(task, policy)
  const dueAt = silenceMs === 0 ? endsAt : Math.min(at + silenceMs, endsAt)
  const { away: _, ...rest } = withoutCrashCount(task)
  return { ...rest, state: 'elsewhere', dueAt, endsAt }
}

/**
 * The timeout error of an attempt that was handed off, and whether it may be retried; the rules are those for an
 * attempt that runs here.
 */
export function overdue(
  task: Task,
  { src, deadlineAt }: Invocation,
  once = false,
): { error: ErrorValue; retry: boolean } {
  const isSilent = task.dueAt !== task.endsAt
  if (once && isSilent && task.lease !== undefined) return { error: OUTCOME_UNKNOWN, retry: false }
  const what = isSilent ? 'no heartbeat in time' : 'no result in time'
  return {
    error: { name: 'Timeout', message: `${src}: ${what} from the external worker`, code: 'Timeout' },
    retry: isSilent || task.endsAt! < deadlineAt,
  }
}
