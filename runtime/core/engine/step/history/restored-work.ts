/**
 * Gives an actor an earlier state, and sets its timers and begins its invocations again, for a reset, a fork or a
 * retry.
 *
 * If a deploy has corrected a delay, the timers that a reset brings back have the corrected delay.
 */

import { Reference } from '#actors/model/address.ts'
import type { Command, Operation, OperatorCommand } from '#actors/model/command.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import type { ActorRecord, Invocation, PlainInvocation, Task, Timer } from '#actors/model/record.ts'
import type { RestorePoint, ResumePoint } from '#actors/model/revision.ts'
import type { UpgradeNote } from '#actors/model/upgrade-note.ts'
import { required } from '#actors/util/invariant.ts'
import type { Relocated } from '#machines/index.ts'
import type { ActorInstance } from '../actor-instance.ts'
import { addInvocation, applyEffects, beginTask, startState } from '../apply-effects.ts'
import { sourceOf, taskSource } from '../calls/policies.ts'
import type { Draft } from '../draft.ts'
import { withDeferredEventsFor } from '../held/undefer.ts'
import type { StepDeps } from '../step-result.ts'

/** The arguments of `revise`, for an operation that replaces the state of an actor. */
export interface Revision<Of = Operation> {
  readonly before: ActorInstance | undefined
  readonly command: OperatorCommand & { readonly order: Of }
  readonly deps: StepDeps
  /** Applies a further command within the step. */
  readonly perform: (draft: Draft, command: Command) => void
}

/** The step of an operation that has replaced the state. */
export interface Revised {
  readonly draft: Draft
  /** The command for the entry. */
  readonly recorded: OperatorCommand
  /** Set if a replay of the earlier entries with the present code would not give the record before this step. */
  readonly followsEdit?: boolean
  /** The notes of an upgrade, if it has any. */
  readonly notes?: readonly UpgradeNote[] | undefined
}

/** The record with the state of a point. Its timers, invocations and children are still the present ones. */
export function recordAt(point: RestorePoint | ResumePoint, now: ActorRecord): ActorRecord {
  const { version, status, state, terminated, cancelled, failedTask, marks } = point
  const { attributes: _, resumePoint: __, ...rest } = withDeferredEventsFor(point.seq, now)
  return { ...rest, version, status, state, terminated, cancelled, failedTask, marks }
}

/**
 * Sets a timer of a restore point again. If its due time has passed, it gets the delay that was left at that
 * point. Otherwise it would fire at once, and a reset could never undo a timeout.
 */
export function restoredTimer(
  draft: Draft,
  { leftMs, id, dueAt, event, to, instance }: RestorePoint['timers'][number],
  relocate: Relocated['relocate'] = value => value,
): Timer {
  const { at } = draft.record
  const due = leftMs !== undefined && dueAt <= at ? at + leftMs : dueAt
  const target = to === undefined ? undefined : relocate(new Reference(to, instance))
  return {
    number: ++draft.record.timer,
    id,
    // A timer whose step had failed is tried again.
    dueAt: Number.isFinite(due) ? due : at,
    event: relocate(event),
    position: draft.record.position,
    ...(target !== undefined && { to: target.address }),
    ...(target?.instance !== undefined && { instance: target.instance }),
  }
}

/** Restarts the tasks that were in progress. The invocation gets its full timeout again. */
export function beginAgain(
  draft: Draft,
  { id, src, epoch, tasks, startedAt, deadlineAt, inline }: PlainInvocation,
): void {
  // Only an `each` without items has no tasks. Invoking it again makes it send its empty result.
  if (tasks.length === 0) return applyEffects(draft, [{ type: 'invoke', id, src, epoch, input: [] }])
  const source = required(
    taskSource(sourceOf(draft.binding.logic, { src, inline })),
    `the definition has '${src}', which the state has invoked`,
  )
  const isBegun = ({ state }: Task): boolean =>
    state !== 'done' && state !== 'failed' && state !== 'queued' && state !== 'paused'
  const invocation: Invocation = {
    id,
    src,
    epoch,
    position: draft.record.position,
    startedAt: draft.record.at,
    deadlineAt: draft.record.at + (deadlineAt - startedAt),
    ...(inline !== undefined && { inline }),
    tasks: tasks
      .map(task => inFormat(draft, task))
      .map(task => (isBegun(task) ? { ...task, state: startState(source, draft) } : task)),
  }
  addInvocation(draft, invocation, source)
  for (const [index, task] of tasks.entries()) if (isBegun(task)) beginTask(draft, invocation, index, source)
}

/** Removes `keySince`, the time at which the task's key was first used, in the replay of a format that lacks it. */
function inFormat(draft: Draft, task: Task): Task {
  const { keySince, ...older } = task
  return keySince === undefined || draft.format >= PAST_FORMAT_OF.settledCalls ? task : older
}
