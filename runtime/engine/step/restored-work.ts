/** Sets the timers and begins the invocations of an earlier state again, for a reset, a fork or a retry. */

import { Reference } from '../../../actors/model/address.js'
import type { Invocation, PlainInvocation, Task, Timer } from '../../../actors/model/record.js'
import type { RestorePoint } from '../../../actors/model/revision.js'
import type { Relocated } from '../../../machines/index.js'
import { applyEffects, beginTask, startState } from './apply-effects.js'
import type { Draft } from './draft.js'
import { withKeyHashes } from './key-hashes.js'
import { taskSource } from './policies.js'

/** A timer whose time has passed gets the time that it had left, or a reset could never undo a time-out. */
export function restoredTimer(
  draft: Draft,
  { leftMs, id, dueAt, event, to, instance }: RestorePoint['timers'][number],
  relocate: Relocated['relocate'] = value => value,
): Timer {
  const due = leftMs !== undefined && dueAt <= draft.at ? draft.at + leftMs : dueAt
  const target = to === undefined ? undefined : relocate(new Reference(to, instance))
  return {
    number: ++draft.timer,
    id,
    // A timer whose step had failed is tried again.
    dueAt: Number.isFinite(due) ? due : draft.at,
    event: relocate(event),
    position: draft.position,
    ...(target !== undefined && { to: target.address }),
    ...(target?.instance !== undefined && { instance: target.instance }),
  }
}

/** Begins the tasks that are neither finished nor queued, with the whole time that the invocation had. */
export function beginAgain(
  draft: Draft,
  { id, src, epoch, tasks, startedAt, deadlineAt }: PlainInvocation,
): void {
  if (tasks.length === 0) return applyEffects(draft, [{ type: 'invoke', id, src, epoch, input: [] }])
  const source = taskSource(draft.binding.logic.source(src))!
  const isBegun = ({ state }: Task): boolean => state !== 'done' && state !== 'failed' && state !== 'queued'
  const invocation: Invocation = {
    id,
    src,
    epoch,
    position: draft.position,
    startedAt: draft.at,
    deadlineAt: draft.at + (deadlineAt - startedAt),
    tasks: tasks.map(task => (isBegun(task) ? { ...task, state: startState(source, draft) } : task)),
  }
  const keyed = source.kind === 'activity' ? withKeyHashes(draft, invocation) : invocation
  draft.invocations = [...draft.invocations, keyed]
  for (const [index, task] of tasks.entries()) if (isBegun(task)) beginTask(draft, invocation, index, source)
}
