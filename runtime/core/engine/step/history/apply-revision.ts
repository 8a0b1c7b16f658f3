/** Applies the operations `reset`, `fork` and `upgrade` (actors/model/revision.ts). */

import { decode } from '#actors/codec/codec.ts'
import { joined } from '#actors/codec/split-bytes.ts'
import {
  AlreadyStartedError,
  NotStartedError,
  PerdureError,
  QuarantinedError,
  UnavailableError,
} from '#actors/errors/errors.ts'
import { childAddress, typeOf } from '#actors/model/address.ts'
import type { OperationOf, RevisionOperation, UpgradeOperation } from '#actors/model/command.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import { type ActorRecord, childInstance, type PlainInvocation, type Task } from '#actors/model/record.ts'
import { type Archive, type RestorePoint, WorkInProgressError } from '#actors/model/revision.ts'
import { required } from '#actors/util/invariant.ts'
import { itemsOf } from '#actors/util/shared-list.ts'
import { type Relocated, readerOf, relocateMachine } from '#machines/index.ts'
import { type ActorInstance, type Binding, revive } from '../actor-instance.ts'
import { applyEffects, stop } from '../apply-effects.ts'
import { upgraded } from '../code-changes/apply-upgrade.ts'
import { begun, dismissed } from '../code-changes/begin-work.ts'
import { firstRecord } from '../create-actor.ts'
import { Draft, sendOperation, tokenOf } from '../draft.ts'
import { forgetIds, resumeRoot } from './apply-resume.ts'
import { beginAgain, type Revised, type Revision, recordAt, restoredTimer } from './restored-work.ts'

/** Creates a new actor from the restore point of another. */
export function fork(revision: Revision<OperationOf<'fork'>>): Revised {
  const { before, command, deps } = revision
  const binding = bindingFor(revision)
  if (before !== undefined) throw new AlreadyStartedError(command.target, before.record.status)
  const point = decode(command.order.point) as RestorePoint
  // A child or invocation without an explicit id is named after the `seq` of the entry that created it, as in `x:7-0`.
  // A fork that inherits such an id continues the numbering, so that the id is not generated again.
  const hasNumberedIds = [...point.children, ...point.invocations].some(({ id }) => id.startsWith('x:'))
  const last = { seq: hasNumberedIds ? point.seq : 0, at: point.at }
  const record = firstRecord(command.target, point.version, last, deps)
  const archive = deps.format >= PAST_FORMAT_OF.forkedArchives ? archiveOf(point) : undefined
  const revised = restore(record, { ...point, state: (archive ?? point).state }, binding, revision)
  if (point.parsedEvents !== undefined) revised.draft.record.parsedEvents = point.parsedEvents
  if (archive !== undefined) copyArchive(revised.draft, archive)
  return revised
}

/**
 * Returns the point's archive: the children that keep parts of the state, such as an agent's older messages. A fork
 * needs its own copies of them, so this throws if they were too large to include (`archiveExceeds`).
 */
function archiveOf({
  address: actorId,
  archive,
  archiveExceeds: bytesMax,
}: RestorePoint): Archive | undefined {
  if (bytesMax === undefined) return archive
  const message = `${actorId}: its messages exceed the ${bytesMax} bytes that a fork can copy: fork it at an earlier entry ('atSeq')`
  throw new PerdureError('InvalidEvent', message, { actorId, details: { bytesMax } })
}

/**
 * Spawns the fork's copies of archived children. The actor does not wait for them, so its record omits them.
 */
function copyArchive(draft: Draft, { children }: Archive): void {
  const { address, version } = draft.record
  const rerun = new Set(itemsOf(draft.record.children).map(({ id }) => id))
  for (const { id, src, input } of children.filter(child => !rerun.has(child.id)))
    sendOperation(draft, childAddress(address, id), {
      type: 'spawn',
      srcs: [src],
      input: draft.outgoing(`the copy of '${id}'`, input),
      version,
      token: tokenOf(draft, { id, epoch: ++draft.record.epoch }),
      syncSnapshot: false,
    })
}

/** Takes an actor back to the state of an earlier entry. With `end`, the operation is a retry (apply-resume.ts). */
export function reset(revision: Revision<OperationOf<'reset'>>): Revised {
  const { target, order: operation } = revision.command
  if (operation.end !== undefined) return resumeRoot(revision)
  const binding = bindingFor(revision)
  const before = existing(revision)
  if (operation.incarnation !== before.record.incarnation)
    throw new UnavailableError('it was restarted while its history was being read: try again', target)
  const point = decode(operation.point) as RestorePoint
  const revised = restore(before.record, point, binding, revision)
  // The ids of the events that the reset undoes are `freed`, so that callers can send those events again. The events
  // that an earlier reset had undone and this one brings back are `restored`, and count as duplicates again.
  if (point.ids !== undefined && revised.draft.format >= PAST_FORMAT_OF.editions) {
    const { freed, restored } = point.ids
    forgetIds(revised.draft, [...freed, ...restored.map(({ commandId }) => commandId)])
    revised.draft.record.recent = [...restored, ...revised.draft.record.recent]
  }
  // The reset must not undo a cancellation. That was checked when the history was read, but one may have come since.
  if (!revision.deps.isReplay && isCleaningUp(before) && !binding.logic.isCancelled?.(revised.draft.state))
    throw cancellationInProgress(before.record, operation.toSeq)
  return revised
}

/** Moves the actor to the requested version. Returns undefined if it has that version already, and nothing to begin. */
export function upgrade(revision: Revision<UpgradeOperation>): Revised | undefined {
  const binding = bindingFor(revision)
  const before = existing(revision)
  const { version, begin, dismiss } = revision.command.order
  if (dismiss) return dismissed(before, revision)
  if (before.record.version !== version) return upgraded(before, binding, revision)
  return begin && begun(before, revision)
}

/** The code that the actor runs after the operation. */
function bindingFor({ command, deps }: Revision<RevisionOperation>): Binding {
  const { target, order: operation } = command
  return deps.bindings.find(typeOf(target), operation.version, [], target)
}

/** Returns the actor, and throws if it is missing or quarantined. A suspended actor may be reset or upgraded. */
function existing({ before, command: { target } }: Revision): ActorInstance {
  if (before === undefined) throw new NotStartedError(target)
  const { quarantine } = before.record
  if (quarantine !== undefined && quarantine.suspension === undefined)
    throw new QuarantinedError(target, quarantine.reason)
  return before
}

/** Whether the actor was started by another (`link`), has been cancelled, and has not ended yet. */
function isCleaningUp({ record, binding, state }: ActorInstance): boolean {
  return (
    record.status === 'active' && record.link !== undefined && binding.logic.isCancelled?.(state) === true
  )
}

/**
 * The refusal of a reset to before a cancellation. A cancellation is sent only once, so if a reset undid it, the
 * starter would wait forever for the actor to end.
 */
export function cancellationInProgress({ address: actorId, link }: ActorRecord, toSeq: number): PerdureError {
  const cancelledBy = required(link, 'an actor that was cancelled by its starter has a link').actor
  return new PerdureError(
    'NotHandled',
    `${actorId}: cannot reset to entry ${toSeq}: ${cancelledBy} cancelled this actor after that entry, and its clean-up is ` +
      'still running. Wait until it has ended, or terminate it first',
    { actorId, details: { cancelledBy } },
  )
}

/**
 * Gives an actor the state of a restore point, for `reset` and `fork`.
 *
 * Work that was in progress at the point continues if it is still in progress and was not cancelled since. Otherwise it
 * must run again, which only `rerun` allows. Work that has begun after the point is stopped.
 *
 * Invariant: epochs and timer numbers only grow, so a late result of undone work is dropped.
 *
 * @param now the present record, or for a fork a record without state or work
 * @throws WorkInProgressError
 */
function restore(
  now: ActorRecord,
  point: RestorePoint,
  binding: Binding,
  { before, command, deps }: Revision<OperationOf<'reset' | 'fork'>>,
): Revised {
  // Work is identified by its epoch. `running` has the work that could continue, and `then` the work at the point. What
  // is in `then` but not in `running` must run `again`, under new epochs.
  const isSameActor = point.address === now.address && point.incarnation === now.incarnation
  const present = [...now.invocations, ...now.children]
  const running = isSameActor ? continuing(now, point.state) : new Set<number>()
  const then = new Map([...point.invocations, ...point.children].map(work => [work.epoch, work]))
  const again = [...then.values()].filter(({ epoch }) => !running.has(epoch))
  assertMayRerun(point, command.order.rerun, again)
  const epochOf = (index: number): number => now.epoch + 1 + index
  const instances = new Map(
    again.map(({ id }, index) => [id, childInstance(now.incarnation, epochOf(index))]),
  )
  // The state may refer to the actor's own address, which differs in a fork, and to children that now get new epochs.
  // `relocate` makes the same replacements in timers, tasks and inputs.
  const { state, relocate }: Relocated =
    binding.behavior.kind === 'machine'
      ? relocateMachine(point.state, { from: point.address, to: now.address, instances })
      : {
          state: binding.logic.reader?.relocated(point.state, point.address, now.address) ?? point.state,
          relocate: value => value,
        }
  // A definition may adjust a restored state, as an agent does to mark its open calls. `revision` is a text that is
  // unique to this reset or fork.
  const revision = `${now.address} ${now.incarnation} ${now.seq}`
  const adjusted =
    deps.format >= PAST_FORMAT_OF.restoredCalls
      ? binding.behavior.restored?.(state, [...instances.keys()], before?.state, revision)
      : undefined
  const draft = new Draft(
    revive({ ...recordAt(point, now), state: adjusted ?? state }, binding),
    command,
    deps,
  )
  const { record } = draft
  // `keys` has the seed and the counts from which idempotency keys derive. Calls after a reset get new keys.
  delete record.keys
  // The own fields belong to the restored context.
  if (point.ownFields !== undefined) record.ownFields = point.ownFields
  else delete record.ownFields
  for (const { id, epoch } of present) if (!running.has(epoch) || !then.has(epoch)) stop(draft, id)
  // Restore the names of the invocations, which an upgrade since the restore point may have changed.
  record.invocations = itemsOf(record.invocations).map(invocation => {
    const { id, src } = required(
      then.get(invocation.epoch),
      'an invocation that continues ran at the restore point',
    )
    return { ...invocation, id, src }
  })
  record.timers = point.timers.map(timer => restoredTimer(draft, timer, relocate))
  record.epoch += again.length
  const spawns = again.flatMap((work, index) => {
    const epoch = epochOf(index)
    // An invocation has `tasks`, and begins here. Any other work is a child, which is spawned below.
    if ('tasks' in work) {
      beginAgain(draft, { ...relocate(work), epoch, tasks: relocate(work.tasks).map(asNewCall) })
      return []
    }
    const start = relocate(required(work.start, 'a child that runs again has its input'))
    return { type: 'spawn' as const, id: work.id, src: work.src, epoch, ...start }
  })
  draft.addSize([record.timers, record.invocations])
  applyEffects(draft, spawns)
  return { draft, recorded: command }
}

/** Resets an unfinished task to its first attempt, and drops its idempotency key and other leftovers. */
function asNewCall(task: Task): Task {
  const { input, state } = task
  return state === 'done' || state === 'failed'
    ? task
    : { input, attempt: 1, state: state === 'paused' ? 'ready' : state }
}

/**
 * Returns the epochs of the invocations and children that can keep running after a reset to `stateThen`. That
 * excludes those which the actor has cancelled since.
 */
export function continuing(now: ActorRecord, stateThen: Uint8Array): Set<number> {
  const cancelled = new Set(endingOf(joined(now.state)))
  for (const id of endingOf(stateThen)) cancelled.delete(id)
  return new Set(
    [...now.invocations, ...now.children].filter(({ id }) => !cancelled.has(id)).map(({ epoch }) => epoch),
  )
}

/**
 * The ids of the calls that a workflow has cancelled, and whose end it awaits. They are read without a definition,
 * because the two states of a reset may be of different versions, and of different kinds of logic.
 */
function endingOf(state: Uint8Array): readonly string[] {
  return readerOf(state)?.ending(state) ?? []
}

/** Throws a `WorkInProgressError` unless all of the work in `again` may be started a second time. */
function assertMayRerun(
  point: RestorePoint,
  rerun: boolean,
  again: readonly (PlainInvocation | RestorePoint['children'][number])[],
): void {
  const refuse = (work: typeof again, why: string): void => {
    if (work.length === 0) return
    const ids = work.map(({ id }) => id)
    throw new WorkInProgressError(
      point.address,
      ids,
      names => `entry ${point.seq} has ${names} in progress, ${why}`,
    )
  }
  const ending = new Set(endingOf(point.state))
  refuse(
    again.filter(({ id }) => ending.has(id)),
    'which was cancelled and is running its clean-up: choose another entry',
  )
  refuse(
    again.filter(
      work => 'tasks' in work && work.tasks.some(({ state, resumes }) => state === 'linked' || resumes),
    ),
    'which started an actor whose key cannot be started twice: choose another entry',
  )
  if (!rerun) refuse(again, "which would run a second time: choose another entry, or allow that with 'rerun'")
  refuse(
    again.filter(work => !('tasks' in work) && work.start === undefined),
    'a child whose input is no longer kept: choose another entry',
  )
}
