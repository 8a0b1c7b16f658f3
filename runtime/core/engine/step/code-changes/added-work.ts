/**
 * Lets an edit reach an actor that is already waiting where the edit has added a timer or an `invoke`. A timer with a
 * fixed delay begins by itself, with its whole delay. Any other work gets a mark (missed-work.ts), by which it is
 * listed as a problem until an operator begins or dismisses it (begin-work.ts).
 *
 * Releases up to 1.7 began no such timer, and their users may have decided against beginning one. So a timer that was
 * added under such a release is only listed.
 */

import { typeOf } from '#actors/model/address.ts'
import type { Behavior } from '#actors/model/definition.ts'
import type { ActorLogic, MissingTimeout } from '#actors/model/logic.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import { type AddedTimer, isListed, isMissed, type WorkMark } from '#actors/model/work-mark.ts'
import { addedTimers, type EditedParts, machineOf, outlinedCode } from '#machines/index.ts'
import type { ActorInstance } from '../actor-instance.ts'
import { setTimer } from '../apply-effects.ts'
import type { Bindings, VersionState } from '../bindings.ts'
import type { Draft } from '../draft.ts'
import { renamesSince } from './renames.ts'

/** What the present code has added for a waiting actor. */
export interface AddedWork {
  /** All marks that the actor has under the present code. Those of `timers` are still `unbegun`. */
  readonly marks: readonly WorkMark[]
  /** The timers that begin by themselves. */
  readonly timers: readonly AddedTimer[]
}

type Waiting = Pick<ActorRecord, 'address' | 'version' | 'timers' | 'invocations' | 'children' | 'marks'>

/**
 * Returns the timers that begin by themselves for an outdated machine.
 * @param fitted its record, which is fitted to the present code but still has the old generation
 */
export function timersOfEditedMachine(
  fitted: EditedParts & Pick<ActorRecord, 'version' | 'generation'>,
  logic: ActorLogic,
  srcs: readonly string[],
  bindings: Bindings,
): readonly AddedTimer[] {
  const machine = machineOf(logic)
  if (machine === undefined || fitted.marks === undefined) return []
  const { builds = [] } = bindings.stateOf(typeOf(fitted.address), fitted.version) ?? {}
  const lastOld = lastBuildBefore2(builds)
  const hasMissedOldEdits =
    builds.findLastIndex(({ generation }) => generation === fitted.generation) < lastOld
  const generations = hasMissedOldEdits
    ? [fitted.generation, builds[lastOld]!.generation]
    : [fitted.generation]
  const earlier = generations.flatMap(generation => {
    const actor = { ...fitted, generation }
    const old = outlinedCode(bindings.outlineOf(actor), srcs)?.machine
    return old === undefined ? [] : { machine: old, rename: renamesSince(actor, srcs, bindings).states }
  })
  // Without an outline, nothing shows when the timer was added.
  return earlier.length < generations.length ? [] : addedTimers(fitted, machine, earlier)
}

/** Returns the index of the last build that a release before 2.0 has run, or -1. */
function lastBuildBefore2(builds: NonNullable<VersionState['builds']>): number {
  return builds.findLastIndex(({ sources }) => sources === undefined)
}

/**
 * Returns the added work of an actor whose record has the present code. A workflow is replayed for that, and this
 * function throws if the replay fails.
 */
export function addedWorkOf(
  record: Waiting,
  logic: ActorLogic,
  state: unknown,
  bindings: Bindings,
): AddedWork {
  if (logic.missingTimeouts === undefined) return { marks: record.marks ?? [], timers: [] }
  // A dismissal outlasts a rollback, during which the timeout is not missing.
  const marks = (record.marks ?? []).filter(({ status }) => status === 'dismissed')
  const timers: AddedTimer[] = []
  const definition = bindings.definitionOf(typeOf(record.address), record.version)
  // A timeout may end a `race`, or the whole run, and so stop a call that was made without a limit.
  const isCalling = record.invocations.length + record.children.length > 0
  const mayBegin = !isCalling && mayBeginTimeouts(definition, bindings)
  for (const timeout of missingTimeoutsOf(record, logic, state)) {
    const known = record.marks?.find(({ id }) => id === timeout.id)
    if (known?.status === 'dismissed') continue
    const mark = known ?? timeoutMark(timeout)
    marks.push(mark)
    if (known === undefined && mayBegin && timeout.delayMs !== undefined)
      timers.push({ mark, delayMs: timeout.delayMs })
  }
  return { marks, timers }
}

export function missingTimeoutsOf(
  { address, timers }: Waiting,
  logic: ActorLogic,
  state: unknown,
): readonly MissingTimeout[] {
  return logic.missingTimeouts?.(state, address, new Set(timers.map(({ id }) => id))) ?? []
}

function timeoutMark({ id, types }: MissingTimeout): WorkMark {
  return { kind: 'timeout', id, state: '[]', name: types.join(', '), status: 'unbegun' }
}

/**
 * Whether a workflow's missing timeouts may begin by themselves. No outline shows when a timeout was added. So if a
 * release before 2.0 has run the version, the first code that runs under 3.0 only marks the runs that lack a timeout,
 * and any later code begins the timeouts that have no mark. The marks of 2.0 cannot be relied on, since 2.0 made none
 * under a hold at format 12, and may have stopped before it had reached every run.
 */
function mayBeginTimeouts(definition: Behavior, bindings: Bindings): boolean {
  const { builds = [] } = bindings.stateOf(definition.type, definition.version) ?? {}
  if (lastBuildBefore2(builds) === -1) return true
  const firstOf3 = builds.find(({ normalizedSources }) => normalizedSources !== undefined)
  return firstOf3?.normalizedSources !== definition.normalizedSources()
}

/** Returns the added work of an actor if that work changes its record: by a timer, or among the problems. */
export function unadoptedWorkOf(
  { record, binding, state }: ActorInstance,
  bindings: Bindings,
): AddedWork | undefined {
  if (record.status !== 'active' || binding.hasNoCode) return undefined
  let work: AddedWork
  try {
    work = addedWorkOf(record, binding.logic, state, bindings)
  } catch {
    // The run does not fit its code, which its next step reports.
    return undefined
  }
  const hasUnlisted = work.marks.some(mark => isMissed(mark) && !isListed(mark))
  const hasLostMarks = work.marks.length < (record.marks?.length ?? 0)
  return hasUnlisted || hasLostMarks ? work : undefined
}

/**
 * Sets the timers that begin by themselves. They count from now, although the step may have the earlier time of a
 * command that has waited.
 */
export function beginAddedTimers(draft: Draft, timers: readonly AddedTimer[]): void {
  const { record, deps } = draft
  // In event time the deploy has no time from which a timer could count.
  if (!Number.isFinite(deps.now)) return
  const lateMs = Math.max(0, deps.now - record.at)
  const room = Math.max(0, deps.limits.actorTimersMax - record.timers.length)
  const begun = timers.slice(0, room)
  if (begun.length === 0 || draft.format < PAST_FORMAT_OF.addedWork) return
  for (const { mark, delayMs } of begun) setMarkedTimer(draft, mark.id, lateMs + delayMs)
  const begunIds = new Set(begun.map(({ mark }) => mark.id))
  // A workflow ignores the timer of a timeout that its code no longer has, so it needs no mark for a rollback.
  record.marks = record.marks?.flatMap(mark => {
    if (!begunIds.has(mark.id)) return mark
    return mark.kind === 'timeout' ? [] : { ...mark, status: 'begun' as const }
  })
}

/** Sets the timer of an `after` or a timeout. Its event has its id as the type. */
export function setMarkedTimer(draft: Draft, id: string, delayMs: number): void {
  setTimer(draft, { type: 'timer', id, delayMs, event: { type: id } }, undefined)
}
