/**
 * The operations that move the attempts of activities between the states of their tasks. For each operation there is a
 * condition, such as `canClaim`, and a function that applies it, such as `claim`. `RULES` in apply-operation.ts pairs
 * them.
 *
 * An attempt that was leased or handed off to an external worker is `elsewhere`. It does not depend on any process of
 * the cluster, and ends by a result with its token or by the deadlines in the record.
 *
 * An attempt that goes on running on a member after its shard has moved is **detached**. Its task names that member in
 * `away`.
 */

import type { ErrorValue } from '#actors/errors/errors.ts'
import { isBuiltIn } from '#actors/model/address.ts'
import type { Command, InvocationToken, MemberSession, OperationOf } from '#actors/model/command.ts'
import type { ActivityPolicy, PolicyField } from '#actors/model/logic.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import {
  type ActorRecord,
  hasTask,
  type Invocation,
  type Task,
  withKeylessAttempt,
  withReadKey,
} from '#actors/model/record.ts'
import { itemsOf, withItem } from '#actors/util/shared-list.ts'
import { beginTask, startState } from '../apply-effects.ts'
import { currentTask, isStopping } from '../apply-result.ts'
import { type Draft, invocationOf, replaceTask, sendResult, taskOf, tokenOf } from '../draft.ts'
import { canSuspend, suspend } from '../held/suspension.ts'
import { withUnansweredAttempt } from './attempt-answer.ts'
import { STOPPED } from './attempt-commands.ts'
import {
  afterLosses,
  isSuspect,
  lostTask,
  markInTrial,
  OUTCOME_UNKNOWN,
  SUSPENDING_CRASHES,
  withoutCrashCount,
} from './crash-counts.ts'
import { sourceOf, taskSource } from './policies.ts'

export function taskFor(record: ActorRecord, token: InvocationToken): Task | undefined {
  return token.incarnation === record.incarnation ? currentTask(record.invocations, token) : undefined
}

/** Returns the policy that applies in this step, or undefined if the invocation is not an activity. */
function policyIn(
  draft: Draft,
  invocation: Invocation,
  fields: readonly PolicyField[],
): ActivityPolicy | undefined {
  const source = draft.decisions.taskSource(draft.binding, invocation, fields)
  return source?.kind === 'activity' ? source.policy : undefined
}

/**
 * Whether the operation `attempt` applies. A suspect is a task that was running at several crashes in a row. It is
 * started with `begunWith`, the number of other suspects that start with it, and is cleared by a second `attempt`
 * without that number. Only this second operation applies to a task that is `started` already.
 */
export function canBegin(record: ActorRecord, { token, begunWith }: OperationOf<'attempt'>): boolean {
  const task = taskFor(record, token)
  if (task?.state === 'started') return isSuspect(task) && begunWith === undefined
  return task?.state === 'ready' || task?.state === 'waiting'
}

/** Applies `attempt`: ends the wait before a retry, or records the start of a suspect or of an activity with `once`. */
export function begin(draft: Draft, { token, begunWith }: OperationOf<'attempt'>): void {
  const invocation = invocationOf(draft, token)
  const source = taskSource(sourceOf(draft.binding.logic, invocation))
  // In a record of an older format, an ask or the start of an actor may be `waiting` for its format. It is begun again.
  if (source !== undefined && source.kind !== 'activity')
    return beginTask(draft, invocation, token.task, source)
  const { dueAt: _, ...task } = taskOf(invocation, token.task)
  let begun: Task = {
    ...task,
    state: source?.kind === 'activity' && source.policy.once ? 'started' : 'ready',
  }
  // A suspect is started or cleared. The retry of an activity with a queue or a limit goes back into its queue.
  if (isSuspect(task)) begun = markInTrial(task, begunWith)
  else if (task.state === 'waiting' && source !== undefined && startState(source, draft) === 'offered')
    begun = { ...task, state: 'offered', dueAt: draft.record.at }
  replaceTask(draft, invocation, token.task, begun)
}

/** Begins all attempts that wait for their retry time now, for an operator's `retry`. */
export function beginWaiting(draft: Draft): void {
  for (const invocation of itemsOf(draft.record.invocations))
    for (const [index, { state, attempt }] of itemsOf(invocation.tasks).entries())
      if (state === 'waiting')
        begin(draft, { type: 'attempt', token: tokenOf(draft, invocation, index, attempt) })
}

export function canClaim(record: ActorRecord, { token }: OperationOf<'claim'>): boolean {
  return taskFor(record, token)?.state === 'offered' && !isStopping(record, token)
}

/**
 * Whether the attempt can go back to its queue. The lease must match, or a repeated `unclaim` would end the next
 * worker's.
 */
export function canUnclaim(record: ActorRecord, { token, lease }: OperationOf<'unclaim'>): boolean {
  const task = taskFor(record, token)
  // Without a lease, it is the owner of the shard that gives the attempt back, and not a worker.
  if (lease === undefined) return task?.state === 'ready' && task.away === undefined
  return task?.state === 'elsewhere' && task.lease?.id === lease
}

const DEADLINE_FIELDS = ['attemptMs', 'heartbeatMs'] as const

/** Takes an attempt out of its queue for this process or a worker (`claim`), or puts it back (`unclaim`). */
export function claim(draft: Draft, operation: OperationOf<'claim' | 'unclaim'>): void {
  const { token } = operation
  const { at, position } = draft.record
  const invocation = invocationOf(draft, token)
  const policy = policyIn(draft, invocation, DEADLINE_FIELDS)
  if (policy === undefined) return
  const { dueAt: _, endsAt: __, lease: ___, ...task } = taskOf(invocation, token.task)
  // First `keySince` is set: the time since which the idempotency key may be in use, by which a call with too old a key
  // is paused. A `claim` sets it if it is missing, or is Infinity for a new and unused key. In event time the claim
  // brings that time in `clockAt`. Otherwise it is now, or the start of the invocation if earlier attempts have not
  // stored it.
  if (operation.type === 'unclaim') {
    // An operator may have allowed one attempt under a key that is too old. The attempt keeps its number in the queue,
    // but may have begun already, so its next claim needs a new permission.
    delete task.allowed
    // The attempt may have begun before its activity had a limit, so its idempotency key counts as used.
    if (task.keySince === undefined && draft.format >= PAST_FORMAT_OF.addedLimits)
      task.keySince = invocation.startedAt
  } else if (!Number.isFinite(task.keySince) && draft.format >= PAST_FORMAT_OF.settledCalls)
    task.keySince =
      operation.clockAt ?? (task.keySince === undefined && task.attempt > 1 ? invocation.startedAt : at)
  let next: Task
  // Then the state changes. After `unclaim`, `dueAt` is the time by which the task is ordered in its queue. An attempt
  // that the owner gives back keeps its turn, ahead of the calls that were made at the same time. One that a worker
  // gives back goes to the end. A `claim` with `leaseMs` is for a worker, and one without it for this process.
  if (operation.type === 'unclaim') {
    const keepsTurn = operation.lease === undefined && draft.format >= PAST_FORMAT_OF.addedLimits
    next = { ...task, state: 'offered', dueAt: keepsTurn ? invocation.startedAt - 1 : at }
    if (operation.lease !== undefined && !operation.isKeyUnread) next = afterInterruption(draft, next)
  } else if (operation.leaseMs === undefined) next = { ...task, state: 'ready' }
  else {
    const { leaseMs: ms, attemptMs } = operation
    const timed =
      attemptMs !== undefined && draft.format >= PAST_FORMAT_OF.longerLeases
        ? { ...policy, attemptMs }
        : policy
    next = elsewhere({ ...task, lease: { id: position, ms } }, invocation, timed, at)
  }
  replaceTask(draft, invocation, token.task, next)
}

/** Returns the task whose attempt was interrupted in another process, where it may have read its idempotency key. */
function afterInterruption(draft: Draft, task: Task): Task {
  const isOfUser = !isBuiltIn(draft.record.address)
  if (!isOfUser || draft.format < PAST_FORMAT_OF.callsInDoubt) return task
  return withUnansweredAttempt(withReadKey(task), draft.format)
}

export function isInProgress(record: ActorRecord, { token }: OperationOf<'handOff' | 'beat'>): boolean {
  const state = taskFor(record, token)?.state
  return state === 'ready' || state === 'started' || state === 'elsewhere'
}

/** Whether the command is a heartbeat, which changes an attempt but not the actor's state. */
export function isHeartbeat(command: Command): boolean {
  return command.kind === 'operator' && command.order.type === 'beat'
}

/** Records a heartbeat or a hand-off, and sets the deadlines of an attempt that runs on an external worker. */
export function report(draft: Draft, operation: OperationOf<'handOff' | 'beat'>): void {
  const { token } = operation
  const invocation = invocationOf(draft, token)
  const policy = policyIn(draft, invocation, DEADLINE_FIELDS)
  if (policy === undefined) return
  let task = taskOf(invocation, token.task)
  if (operation.type === 'handOff') {
    task = withoutLease(task)
    if (invocation.endsAtHandOff) sendResult(draft, token, STOPPED)
    if (operation.isKeyUnread && draft.format >= PAST_FORMAT_OF.callsInDoubt) task = withKeylessAttempt(task)
  } else if (operation.details !== undefined)
    task = { ...task, heartbeat: draft.stored('the details of a heartbeat', operation.details) }
  const isElsewhere = operation.type === 'handOff' || task.state === 'elsewhere'
  replaceTask(
    draft,
    invocation,
    token.task,
    isElsewhere ? elsewhere(task, invocation, policy, draft.record.at) : task,
  )
}

function withoutLease({ lease: _, ...task }: Task): Task {
  return task
}

/** The longest time between two heartbeats; 0 when none is expected. */
export function heartbeatDueMs({ lease }: Task, { heartbeatMs }: ActivityPolicy): number {
  const leaseMs = lease?.ms ?? 0
  // The lease and the policy may each set a limit, where 0 means none. The shorter limit applies.
  return Math.min(leaseMs || heartbeatMs, heartbeatMs || leaseMs)
}

/** The task with the deadlines for the next heartbeat and for the result. */
function elsewhere(task: Task, { deadlineAt }: Invocation, policy: ActivityPolicy, at: number): Task {
  const endsAt = task.endsAt ?? Math.min(at + policy.attemptMs, deadlineAt)
  const silenceMs = heartbeatDueMs(task, policy)
  const dueAt = silenceMs === 0 ? endsAt : Math.min(at + silenceMs, endsAt)
  return { ...onOwner(withoutCrashCount(task)), state: 'elsewhere', dueAt, endsAt }
}

/**
 * Returns the timeout error of an attempt that is elsewhere, and whether it may be retried. The rules are those for an
 * attempt that runs here: it may be retried unless the deadline of the whole invocation has passed.
 * @param once whether the activity runs at most once. If its worker falls silent, the outcome is unknown.
 */
export function overdue(
  task: Task,
  { src, deadlineAt }: Invocation,
  once = false,
): { error: ErrorValue; retry: boolean } {
  // `endsAt` is the deadline for the result. `dueAt` is earlier only if a heartbeat was due before that.
  const isSilent = task.dueAt !== task.endsAt
  if (once && isSilent && task.lease !== undefined) return { error: OUTCOME_UNKNOWN, retry: false }
  const what = isSilent ? 'no heartbeat in time' : 'no result in time'
  return {
    error: { name: 'Timeout', message: `${src}: ${what} from the external worker`, code: 'Timeout' },
    retry: isSilent || (task.endsAt ?? deadlineAt) < deadlineAt,
  }
}

export function canDetach({ invocations }: ActorRecord): boolean {
  return hasTask(invocations, isHere)
}

/** Whether the attempt runs, or will run, on the owner of the shard. One that is `away` runs on a former owner. */
export function isHere({ state, away }: Task): boolean {
  return away === undefined && (state === 'ready' || state === 'started')
}

/**
 * Marks running attempts as detached. An attempt that is recorded as started but not running was never begun, and may
 * begin again.
 */
export function detach(draft: Draft, { at, running }: OperationOf<'away'>): void {
  const { incarnation, invocations } = draft.record
  for (const { id, epoch, tasks } of itemsOf(invocations))
    for (const [index, task] of itemsOf(tasks).entries()) {
      if (!isHere(task)) continue
      const runs = running.some(
        candidate =>
          candidate.incarnation === incarnation &&
          candidate.epoch === epoch &&
          candidate.task === index &&
          candidate.attempt === task.attempt,
      )
      const now = invocationOf(draft, { id, epoch })
      if (runs) replaceTask(draft, now, index, { ...task, away: at })
      else if (task.state === 'started') replaceTask(draft, now, index, { ...task, state: 'ready' })
    }
}

/** Whether the actor has detached attempts in that session of a member. */
export function areAt({ invocations }: ActorRecord, { at }: OperationOf<'gone'>): boolean {
  return hasTask(invocations, task => isAt(task, at))
}

function isAt({ away }: Task, session: MemberSession): boolean {
  return away !== undefined && away.member === session.member && away.life === session.life
}

/**
 * Counts the attempts on a member that is gone as lost. After a graceful shutdown most are repeated without being
 * counted.
 */
export function loseDetached(draft: Draft, { at, isInOrder }: OperationOf<'gone'>): void {
  for (const invocation of itemsOf(draft.record.invocations))
    loseAttempts(draft, invocation, (task, policy) => {
      if (!isAt(task, at)) return task
      const isRepeated = isInOrder === true && !policy.once && draft.format >= PAST_FORMAT_OF.orderedLosses
      return isRepeated ? afterInterruption(draft, onOwner(task)) : lostTask(task, policy, draft.format)
    })
}

function onOwner({ away: _, ...task }: Task): Task {
  return task
}

export function canRecover({ invocations }: ActorRecord, { until }: OperationOf<'recover'>): boolean {
  return itemsOf(invocations).some(({ position }) => position <= until)
}

/** Counts attempts whose processes ended. Every attempt that may have begun counts as lost. */
export function recover(draft: Draft, { until, earlier = [] }: OperationOf<'recover'>): void {
  const { record } = draft
  for (const invocation of itemsOf(record.invocations)) {
    if (invocation.position > until) continue
    // Each position stands for a crash, which has hit the invocations up to there. The invocation then gets the
    // position of this entry, so that the same crashes are not counted for it again.
    const lost = [...earlier, until].filter(mark => invocation.position <= mark).length
    const now: Invocation = { ...invocation, position: record.position }
    record.invocations = withItem(record.invocations, now)
    loseAttempts(draft, now, (task, policy) =>
      withKeyAge(draft, now, afterLosses(task, lost, policy, draft.format)),
    )
  }
}

/**
 * Stores since when the task's idempotency key may be in use, if `recover` would otherwise hide that. A first attempt
 * that a stop has interrupted keeps its number, so only the old position of its invocation shows that it may have begun
 * (dispatch/key-expiry.ts), and `recover` replaces that position.
 */
function withKeyAge(draft: Draft, { tasks, startedAt }: Invocation, task: Task): Task {
  const { attempt, keySince, state, away } = task
  if (attempt > 1 || keySince !== undefined || tasks.length > 1) return task
  const mayHaveBegun = state === 'waiting' || state === 'paused' || away !== undefined
  return mayHaveBegun && draft.format >= PAST_FORMAT_OF.settledCalls ? { ...task, keySince: startedAt } : task
}

/**
 * Replaces each task of an activity with what `after` returns. A task that has lost its last attempt gets an error
 * result.
 */
function loseAttempts(
  draft: Draft,
  invocation: Invocation,
  after: (task: Task, policy: ActivityPolicy) => Task,
): void {
  const policy = policyIn(draft, invocation, ['attempts'])
  if (policy === undefined) return
  let now = invocation
  for (const [index, task] of itemsOf(invocation.tasks).entries()) {
    const counted = after(task, policy)
    if (counted === task) continue
    now = replaceTask(draft, now, index, counted)
    if (counted.state !== 'parked') suspendAfterCrashes(draft, invocation, counted)
    // A parked attempt is not run again, even if its error result is stepped in a later commit.
    if (counted.state !== 'parked') continue
    const error = policy.once ? OUTCOME_UNKNOWN : (counted.error ?? attemptsExhausted(counted))
    sendResult(draft, tokenOf(draft, invocation, index, counted.attempt), {
      status: 'error',
      error,
      retry: false,
    })
  }
}

/**
 * Suspends the actor if its activity has ended too many processes in a row. Only an operator resumes it: if each new
 * owner tried it, a cluster would lose one member after another.
 */
function suspendAfterCrashes(draft: Draft, { src }: Invocation, { deaths = 0 }: Task): void {
  // The attempts of a built-in actor are limited, and a suspension would stop all later ticks of a schedule.
  if (isBuiltIn(draft.record.address)) return
  if (deaths < SUSPENDING_CRASHES || draft.decisions.edition() === 1) return
  const message = `the process ended ${deaths} times in a row while '${src}' ran: fix the activity, and retry the actor`
  const error = { name: 'Error', message }
  const operation = { type: 'suspend', error, source: src, needsOperator: true } as const
  if (canSuspend(draft.record, operation)) suspend(draft, operation)
}

function attemptsExhausted({ attempt }: Task): ErrorValue {
  const message = `the process ended during attempt ${attempt}, the last allowed`
  return { name: 'AttemptsExhausted', message, code: 'AttemptsExhausted' }
}
