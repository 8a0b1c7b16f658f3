/**
 * Continues an ended actor from a `ResumePoint` (actors/model/revision.ts), as for an operator's retry of a failed
 * actor.
 *
 * The root gets its point in a `reset` operation (`resumeRoot`). A child or started actor first stores its point
 * (`prepareResume`), and continues from there when the actor that waits for it sends `resume`.
 *
 * Invariants:
 * - Unfinished tasks begin again under a new epoch, so that a late result of an earlier attempt is dropped. They keep
 *   their idempotency keys.
 * - Children keep their epochs, and with them the references that others have to them.
 */

import { decode, encode } from '#actors/codec/codec.ts'
import { NotStartedError, PerdureError, UnavailableError } from '#actors/errors/errors.ts'
import { typeOf } from '#actors/model/address.ts'
import type { OperationOf } from '#actors/model/command.ts'
import { originOf } from '#actors/model/command-id.ts'
import { type ActorRecord, endOf, isOfActive, type PlainInvocation, type Task } from '#actors/model/record.ts'
import type { ResumePoint } from '#actors/model/revision.ts'
import { appended } from '#actors/util/appended.ts'
import { required } from '#actors/util/invariant.ts'
import { itemsOf } from '#actors/util/shared-list.ts'
import { type ActorInstance, revive } from '../actor-instance.ts'
import { applyEffects, applyStep, resumeChild, startLogic } from '../apply-effects.ts'
import { uncountCall } from '../calls/key-seeds.ts'
import { sourceOf } from '../calls/policies.ts'
import { Draft } from '../draft.ts'
import { beginAgain, type Revised, type Revision, recordAt, restoredTimer } from './restored-work.ts'

/** Stores the point in the record of an ended child or started actor, where `resume` finds it. */
export function prepareResume(revision: Revision<OperationOf<'prepareResume'>>): Revised {
  const { command, deps } = revision
  const draft = new Draft(withSameEnd(revision), command, deps)
  draft.record.resumePoint = command.order.point
  return { draft, recorded: command }
}

/**
 * Applies the `reset` by which a retry continues a root actor. `end` is a fingerprint of the actor as the retry has
 * read it. That actor is usually failed, but may be an active workflow whose compensations have failed.
 */
export function resumeRoot(revision: Revision<OperationOf<'reset'>>): Revised {
  const actor = withSameEnd(revision)
  const { point, end } = revision.command.order
  // In a replay with changed code, an actor that had ended may be active. So the operation decides.
  return isOfActive(end!) ? reopenCompensations(actor, revision) : resumeAt(point, actor.record, revision)
}

/** Begins the failed compensations of an active workflow again, beside the work that it is doing. */
function reopenCompensations(
  actor: ActorInstance,
  { command, deps, perform }: Revision<OperationOf<'reset'>>,
): Revised {
  const planned = decode(command.order.point) as ResumePoint
  const point = deps.isReplay ? planned : upToDate(planned, actor)
  const { state, failedTask } = point
  const draft = new Draft(revive({ ...actor.record, state, failedTask }, actor.binding), command, deps)
  continueWork(draft, point, perform)
  draft.handled = true
  return {
    draft,
    recorded: { ...command, order: { ...command.order, toSeq: point.seq, point: encode(point) } },
  }
}

/**
 * Updates a point with the steps that the workflow has taken since the retry was planned. Throws if it no longer
 * applies.
 */
function upToDate(point: ResumePoint, { record, binding, state }: ActorInstance): ResumePoint {
  const planned = new Set([...point.invocations, ...point.children, ...point.timers].map(({ id }) => id))
  const now = record.quarantine ? undefined : binding.logic.compensations?.reopened(state, record.address)
  // The point still applies if the compensations would wait for exactly the calls and timers that were planned.
  if (now?.waits.length !== planned.size || !now.waits.every(id => planned.has(id)))
    throw new UnavailableError('it has changed while its history was being read: try again', record.address)
  return { ...point, seq: record.seq, state: now.state, failedTask: now.failedTask }
}

/** Resumes a child or a started actor from its stored point. It will report its end under the operation's token. */
export function resume(revision: Revision<OperationOf<'resume'>>): Revised {
  const { before, command } = revision
  if (before === undefined) throw new NotStartedError(command.target)
  const { record } = before
  const { child, link, resumePoint } = record
  const { token } = command.order
  if (resumePoint === undefined || (child?.token ?? link)?.actor !== token.actor) throw hasChanged(record)
  const ended = { ...record, ...(child ? { child: { ...child, token } } : { link: token }) }
  return resumeAt(resumePoint, ended, revision)
}

/** Returns the actor, and throws if it is missing or no longer has the end for which the retry was prepared. */
function withSameEnd({
  before,
  command,
  deps,
}: Revision<OperationOf<'prepareResume' | 'reset'>>): ActorInstance {
  if (before === undefined) throw new NotStartedError(command.target)
  if (!deps.isReplay && endOf(before.record) !== command.order.end) throw hasChanged(before.record)
  return before
}

function hasChanged({ address: actorId }: ActorRecord): PerdureError {
  const message = `${actorId} was not resumed: it was reset or started again while the retry was being prepared`
  return new PerdureError('NotHandled', message, { actorId })
}

function resumeAt(encoded: Uint8Array, ended: ActorRecord, { command, deps, perform }: Revision): Revised {
  const point = decode(encoded) as ResumePoint
  const record = { ...recordAt(point, ended), timers: [], invocations: [], children: [] }
  // The point was made with the present code, also for an actor that has ended before an edit.
  const generation = deps.bindings.stateOf(typeOf(record.address), record.version)?.generation
  const draft = new Draft(revive(record, deps.bindings.of({ ...record, generation })), command, deps)
  if (point.freedIds !== undefined) forgetIds(draft, point.freedIds)
  // A point has `start` if the actor failed in its first step, which is then repeated.
  if (point.start !== undefined) startLogic(draft, point.start.input)
  // An actor that had already ended at the resume point only reports its outcome again.
  else if (point.status !== 'active') applyEffects(draft, [])
  else continueWork(draft, point, perform)
  draft.handled = true
  return { draft, recorded: command }
}

/** Lets callers use these ids again. An id in the journal's index is overwritten with an expired row. */
export function forgetIds(draft: Draft, ids: readonly string[]): void {
  const { record } = draft
  // The filter below deletes from `older` each id that it finds in the record. Those that remain may be in the index.
  const older = new Set(ids)
  // Copy every item, since the journal reuses a list's encoding if its first and last items are unchanged.
  record.recent = record.recent
    .filter(({ commandId }) => !older.delete(commandId))
    .map(recent => ({ ...recent }))
  if (record.hasOlderIds !== true) return
  const { seq, position, at } = record
  for (const commandId of older) {
    // Only an id that its caller has chosen is used again. A client generates a new one for each command.
    if (originOf(commandId) !== 'caller') continue
    const command = { commandId, payload: '', seq, position, at, handled: false }
    draft.movedIds = appended(draft.movedIds, { command, leftMs: -1 })
  }
}

/** Restores the timers, invocations and children of the point, and then applies the point's commands again. */
function continueWork(draft: Draft, point: ResumePoint, perform: Revision['perform']): void {
  const { record } = draft
  // The epochs of the invocations and children whose results are among the point's commands. These are restored as they
  // were, so that the results find them. The other invocations begin again, and the other children are resumed.
  const hasResult = new Set(
    point.commands.map(command => (command.kind === 'result' ? command.token.epoch : undefined)),
  )
  const timers = new Map(point.timers.map(timer => [timer.number, restoredTimer(draft, timer)]))
  record.timers = [...record.timers, ...timers.values()]
  record.invocations = [
    ...itemsOf(record.invocations),
    ...point.invocations.filter(({ epoch }) => hasResult.has(epoch)),
  ]
  record.children = [...itemsOf(record.children), ...point.children]
  for (const invocation of point.invocations) {
    if (hasResult.has(invocation.epoch)) continue
    // An unfinished activity lacks its idempotency key only if its input was corrected. The call with the old input
    // then no longer counts for the keys of later calls (key-seeds.ts).
    if (invocation.tasks.some(({ state, key }) => state === 'queued' && key === undefined))
      uncountCall(draft, invocation)
    beginAgain(draft, { ...invocation, epoch: ++record.epoch, tasks: withFirstBegun(draft, invocation) })
  }
  for (const child of point.children) if (!hasResult.has(child.epoch)) resumeChild(draft, child)
  draft.addSize([record.timers, record.invocations])
  // Only the logic of an `each` of children has `items`. It resumes those of its children that have failed.
  const { items } = draft.binding.logic
  if (items !== undefined) applyStep(draft, items.resumeFailed(draft.state, draft.context))
  for (const command of point.commands) {
    if (record.status !== 'active') break
    if (command.kind === 'result') draft.resumedResults = appended(draft.resumedResults, command.token)
    // A restored timer has a new number, which its command must name.
    if (command.kind !== 'timer') perform(draft, command)
    else
      perform(draft, {
        ...command,
        timer: required(timers.get(command.timer), 'a point has its timers').number,
      })
  }
}

/** Marks the first queued tasks as ready, up to the invocation's concurrency. */
function withFirstBegun({ binding }: Draft, invocation: PlainInvocation): readonly Task[] {
  const source = sourceOf(binding.logic, invocation)
  let slots = source?.kind === 'each' ? source.concurrency : 1
  // A paused task waits for an operator, and keeps its slot meanwhile.
  slots -= invocation.tasks.filter(({ state }) => state === 'paused').length
  return invocation.tasks.map(task =>
    task.state === 'queued' && slots-- > 0 ? { ...task, state: 'ready' } : task,
  )
}
