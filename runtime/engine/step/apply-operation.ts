/** Applies an operation of an operator or of the engine to an actor. */

import { type ErrorValue, QuarantinedError } from '../../../actors/errors/errors.js'
import { childAddress } from '../../../actors/model/address.js'
import type {
  Command,
  DeadLetterOperation,
  InvocationToken,
  MemberSession,
  Operation,
  RecoverOperation,
} from '../../../actors/model/command.js'
import { FORMAT_OF } from '../../../actors/model/formats.js'
import { type ActivityPolicy, isCancellable } from '../../../actors/model/logic.js'
import { hasTask, type Invocation, invocationIn, type Task, taskAt } from '../../../actors/model/record.js'
import { itemsOf, withItem } from '../../../actors/util/shared-list.js'
import type { ActorInstance, Binding } from './actor-instance.js'
import type { Application } from './application.js'
import { applyEffects, release, reportTerminated, sendResult, startState } from './apply-effects.js'
import { currentTask, isStopping } from './apply-result.js'
import { type Draft, replaceTask } from './draft.js'
import { applyClaim, applyExternalAttempt, isClaimable } from './external-attempts.js'
import { addWatcher, startLinked } from './linked-actors.js'
import { afterLosses, isSuspect, lostTask, markInTrial, OUTCOME_UNKNOWN } from './lost-attempts.js'
import { taskSource } from './policies.js'

type AttemptRequest = Extract<Operation, { type: 'attempt' }>

/** Whether the operation would change the actor; if not, it is dropped. */
export function affects(instance: ActorInstance, order: Operation): boolean {
  if (instance.record.status !== 'active') return false
  if (order.type === 'stop')
    return [instance.record.child?.token, successorToken(instance.record)].some(
      one => one?.epoch === order.epoch,
    )
  if (order.type === 'cancel') return 'reason' in order || isLinkedBy(instance.record.link, order.token)
  if (order.type === 'attempt')
    return (
      order.token.incarnation === instance.record.incarnation &&
      canBegin(currentTask(instance.record.invocations, order.token), order)
    )
  if (order.type === 'handOff' || order.type === 'beat')
    return (
      order.token.incarnation === instance.record.incarnation &&
      IN_PROGRESS.has(currentTask(instance.record.invocations, order.token)?.state)
    )
  if (order.type === 'claim' || order.type === 'unclaim')
    return (
      order.token.incarnation === instance.record.incarnation &&
      !(order.type === 'claim' && isStopping(instance.record, order.token)) &&
      isClaimable(currentTask(instance.record.invocations, order.token), order)
    )
  if (order.type === 'recover')
    return itemsOf(instance.record.invocations).some(one => one.position <= order.until)
  if (order.type === 'retry') return hasTask(instance.record.invocations, task => task.state === 'waiting')
  if (order.type === 'away') return hasTask(instance.record.invocations, task => isHere(task))
  if (order.type === 'gone') return hasTask(instance.record.invocations, task => isSame(task.away, order.at))
  if (order.type === 'quarantine') return instance.record.quarantine === undefined
  if (order.type === 'release') return instance.record.quarantine !== undefined
  // Operations on dead letters are executed by the batch: dead letters are not part of the actor.
  return !isDeadLetterOperation(order)
}

export function isDeadLetterOperation(order: Operation): order is DeadLetterOperation {
  return order.type === 'redrive' || order.type === 'drop'
}

function isLinkedBy(link: InvocationToken | undefined, token: InvocationToken): boolean {
  const { actor, incarnation, epoch, task } = token
  if (link?.actor !== actor || link.incarnation !== incarnation) return false
  return link.epoch === epoch && link.task === task
}

/** Whether the attempt runs, or will run, on the owner of the shard. */
function isHere({ state, away }: Task): boolean {
  return away === undefined && (state === 'ready' || state === 'started')
}

function isSame(one: MemberSession | undefined, other: MemberSession): boolean {
  return one !== undefined && one.member === other.member && one.life === other.life
}

const EXTERNAL_OPERATIONS: ReadonlySet<Operation['type']> = new Set([
  'reset',
  'fork',
  'upgrade',
  'terminate',
  'quarantine',
  'release',
  'retry',
])

/** Whether the command is an operation that an operator requests. */
export function isExternalOperation(command: Command): boolean {
  return (
    command.kind === 'operator' && (EXTERNAL_OPERATIONS.has(command.order.type) || isExternalCancel(command))
  )
}

export function isExternalCancel(command: Command): boolean {
  return command.kind === 'operator' && command.order.type === 'cancel' && 'reason' in command.order
}

function canBegin(task: Task | undefined, { begunWith }: AttemptRequest): boolean {
  if (task?.state === 'started') return isSuspect(task) && begunWith === undefined
  return task?.state === 'ready' || task?.state === 'waiting'
}

const IN_PROGRESS: ReadonlySet<string | undefined> = new Set(['ready', 'started', 'elsewhere'])

export function applyOperation(draft: Draft, order: Operation): void {
  switch (order.type) {
    case 'spawn':
      draft.place = order.place
      return applyEffects(draft, draft.begin(order.input))
    case 'terminate':
      return terminate(draft, order.reason, false)
    case 'cancel':
      return cancel(draft, order)
    case 'watch':
      return addWatcher(draft, order.token)
    case 'stop':
      return stopChild(draft, order)
    case 'quarantine':
      draft.quarantine = { reason: order.reason, since: draft.at, held: [] }
      return sendToChildren(draft, order)
    case 'release':
      endQuarantine(draft)
      return sendToChildren(draft, order)
    case 'attempt':
      return beginAttempt(draft, order)
    case 'retry':
      return beginWaitingAttempts(draft)
    case 'claim':
    case 'unclaim':
      return applyClaim(draft, order)
    case 'away':
      return detachAttempts(draft, order)
    case 'gone':
      for (const invocation of draft.invocations)
        loseAttempts(draft, invocation, (task, policy) => {
          if (!isSame(task.away, order.at)) return task
          const isRepeated = order.isInOrder === true && !policy.once && draft.mayUse(FORMAT_OF.orderedLosses)
          return isRepeated ? returnToOwner(task) : lostTask(task, policy, draft)
        })
      return
    case 'handOff':
    case 'beat':
      return applyExternalAttempt(draft, order)
    case 'recover':
      for (const invocation of draft.invocations)
        if (invocation.position <= order.until)
          recoverInvocation(draft, invocation, lossesOf(order, invocation))
      return
  }
}

function beginAttempt(draft: Draft, { token, begunWith }: AttemptRequest): void {
  const invocation = invocationIn(draft.invocations, token)!
  const of = taskSource(draft.binding.logic.source(invocation.src))
  if (of?.kind === 'start') return startLinked(draft, invocation, token.task, of)
  const { dueAt: _, ...task } = taskAt(invocation, token.task)!
  let begun: Task = { ...task, state: of?.kind === 'activity' && of.policy.once ? 'started' : 'ready' }
  if (isSuspect(task)) begun = markInTrial(task, begunWith)
  else if (task.state === 'waiting' && of !== undefined && startState(of, draft) === 'offered')
    begun = { ...task, state: 'offered', dueAt: draft.at }
  replaceTask(draft, invocation, token.task, begun)
}

function beginWaitingAttempts(draft: Draft): void {
  for (const { id, epoch, tasks } of draft.invocations)
    for (const [index, { state, attempt }] of itemsOf(tasks).entries())
      if (state === 'waiting')
        beginAttempt(draft, { type: 'attempt', token: draft.token(id, epoch, index, attempt) })
}

/** Assigns the attempt to the owner of the shard again. */
function returnToOwner({ away: _, ...task }: Task): Task {
  return task
}

/**
 * Sends the operation to all children, since a tree of actors is quarantined and released as a whole. It is queued
 * with the other commands to a child, so that it does not reach a child started later.
 */
function sendToChildren(draft: Draft, order: Operation): void {
  for (const { id } of itemsOf(draft.children))
    draft.send({
      kind: 'operator',
      commandId: draft.mintCommandId(),
      sender: draft.address,
      target: childAddress(draft.address, id),
      at: draft.at,
      order,
    })
}

function endQuarantine(draft: Draft): void {
  draft.released = draft.quarantine?.held ?? []
  draft.quarantine = undefined
}

/** @param cleansUp whether its children may run their clean-up */
function end(draft: Draft, cleansUp: boolean): void {
  draft.status = 'stopped'
  endQuarantine(draft)
  release(draft, cleansUp)
}

function terminate(draft: Draft, reason: string, cleansUp: boolean): void {
  draft.terminated = reason
  reportTerminated(draft, reason)
  end(draft, cleansUp)
}

function cancel(draft: Draft, order: Extract<Operation, { type: 'cancel' }>): void {
  const reason = 'reason' in order ? order.reason : `cancelled by ${order.token.actor}, which started it`
  if (draft.mayUse(FORMAT_OF.cancelReasons)) draft.cancelled ??= reason
  if (!cleanUp(draft)) terminate(draft, reason, true)
}

function stopChild(draft: Draft, { epoch, cleansUp }: Extract<Operation, { type: 'stop' }>): void {
  const successor = successorToken(draft)
  if (successor?.epoch === epoch) {
    draft.successor = undefined
    reportTerminated(draft, 'it was cancelled before it started', successor)
    if (cleansUp) return
  }
  if (!(cleansUp && cleanUp(draft))) end(draft, cleansUp === true)
}

/** Cancels the actor by the event that its definition names, or by the clean-up of its logic. Returns false if it has neither. */
function cleanUp(draft: Draft): boolean {
  const { cancelEvent, logic } = draft.binding
  if (cancelEvent !== undefined) applyEffects(draft, draft.step({ type: 'event', event: cancelEvent }))
  else if (logic.cancel !== undefined) applyEffects(draft, draft.cancel())
  else return false
  return true
}

/**
 * Marks running attempts as detached. An attempt that is recorded as started but not running was never begun, and may
 * begin again.
 */
function detachAttempts(draft: Draft, { at, running }: Extract<Operation, { type: 'away' }>): void {
  for (const { id, epoch, tasks } of draft.invocations)
    for (const [index, task] of itemsOf(tasks).entries()) {
      if (!isHere(task)) continue
      const runs = running.some(
        one =>
          one.incarnation === draft.incarnation &&
          one.epoch === epoch &&
          one.task === index &&
          one.attempt === task.attempt,
      )
      const now = invocationIn(draft.invocations, { id, epoch })!
      if (runs) replaceTask(draft, now, index, { ...task, away: at })
      else if (task.state === 'started') replaceTask(draft, now, index, { ...task, state: 'ready' })
    }
}

function lossesOf({ until, earlier = [] }: RecoverOperation, { position }: Invocation): number {
  return [...earlier, until].filter(one => position <= one).length
}

/** Counts attempts whose processes ended. Every attempt that may have begun counts as lost. */
function recoverInvocation(draft: Draft, invocation: Invocation, lost: number): void {
  const now: Invocation = { ...invocation, position: draft.position }
  draft.invocations = withItem(draft.invocations, now)
  loseAttempts(draft, now, (task, policy) => afterLosses(task, lost, policy, draft))
}

function loseAttempts(
  draft: Draft,
  invocation: Invocation,
  after: (task: Task, policy: ActivityPolicy) => Task,
): void {
  const of = draft.taskSource(invocation.src, ['attempts'])
  if (of?.kind !== 'activity') return
  let now = invocation
  for (const [index, task] of itemsOf(invocation.tasks).entries()) {
    const counted = after(task, of.policy)
    if (counted === task) continue
    now = replaceTask(draft, now, index, counted)
    // A parked attempt is not run again, even if its error result is stepped in a later commit.
    if (counted.state !== 'parked') continue
    sendResult(draft, draft.token(invocation.id, invocation.epoch, index, counted.attempt), {
      status: 'error',
      error: of.policy.once ? OUTCOME_UNKNOWN : attemptsExhausted(counted),
      retry: false,
    })
  }
}

function attemptsExhausted(task: Task): ErrorValue {
  return (
    task.error ?? {
      name: 'AttemptsExhausted',
      message: `the process ended during attempt ${task.attempt}, the last allowed`,
      code: 'AttemptsExhausted',
    }
  )
}

/** Operations that are applied during quarantine: they end the actor, or only update its record. */
const APPLIED_OPERATIONS: ReadonlySet<Operation['type']> = new Set([
  'release',
  'terminate',
  'stop',
  'watch',
  'recover',
  'away',
  'gone',
  'handOff',
  'beat',
  'unclaim',
])
/** Operations that are dropped, since they are issued again after the release. */
const DROPPED_OPERATIONS: ReadonlySet<Operation['type']> = new Set(['attempt', 'claim', 'quarantine'])

/** The result of a command to a quarantined actor; undefined when the command is applied as usual. */
export function duringQuarantine(
  { record, binding }: ActorInstance,
  command: Command,
): Application | undefined {
  if (record.quarantine === undefined) return undefined
  if (command.kind === 'timer') return { kind: 'dropped' }
  if (command.kind === 'operator') {
    if (APPLIED_OPERATIONS.has(command.order.type) && !runsCleanUp(command.order, binding)) return undefined
    if (DROPPED_OPERATIONS.has(command.order.type)) return { kind: 'dropped' }
  }
  return { kind: 'refused', error: new QuarantinedError(record.address, record.quarantine.reason) }
}

function runsCleanUp(order: Operation, binding: Binding): boolean {
  return order.type === 'stop' && order.cleansUp === true && isCancellable(binding)
}

/** The invocation of the child that waits to be started. */
function successorToken({
  successor,
}: {
  readonly successor?: readonly Command[] | undefined
}): InvocationToken | undefined {
  const spawn = successor?.[0]
  return spawn?.kind === 'operator' && spawn.order.type === 'spawn' ? spawn.order.token : undefined
}
