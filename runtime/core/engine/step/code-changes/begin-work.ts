/**
 * Applies the options `begin` and `dismiss` of the operation `upgrade`. An edit may add work, such as an `invoke` or an
 * `after`, where an actor already waits. Work that the deploy has not begun is marked (added-work.ts). With `begin`, a
 * machine takes its eventless transitions, and begins the marked work of the states that it stays in. A workflow sets
 * its missing timeouts. With `dismiss`, the actor goes on without the work.
 */

import { QuarantinedError, UnavailableError } from '#actors/errors/errors.ts'
import type { UpgradeOperation } from '#actors/model/command.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import { plainRecord } from '#actors/model/record.ts'
import { isMissed, type WorkMark } from '#actors/model/work-mark.ts'
import { beginMarked, INIT, isStatechart } from '#machines/index.ts'
import type { ActorInstance } from '../actor-instance.ts'
import { applyStep } from '../apply-effects.ts'
import { Draft } from '../draft.ts'
import type { Revised, Revision } from '../history/restored-work.ts'
import { addedWorkOf, missingTimeoutsOf, setMarkedTimer } from './added-work.ts'
import { updateMarks } from './missed-work.ts'

/** Applies `begin` to an actor that keeps its version. Returns undefined if the actor has nothing to begin. */
export function begun(before: ActorInstance, revision: Revision<UpgradeOperation>): Revised | undefined {
  const draft = draftFor(before, revision)
  const recorded = revision.command
  if (beginTimeouts(draft)) return { draft, recorded, followsEdit: true }
  beginWork(draft)
  // A step that leaves the state unchanged keeps the same bytes in the record.
  return draft.record.state === before.record.state && draft.effects.length === 0
    ? undefined
    : { draft, recorded }
}

/** Applies `dismiss`. Returns undefined if the actor misses no work. */
export function dismissed(before: ActorInstance, revision: Revision<UpgradeOperation>): Revised | undefined {
  const draft = draftFor(before, revision)
  const { record, binding, state } = before
  if (record.status !== 'active') return undefined
  const { marks } = addedWorkOf(record, binding.logic, state, revision.deps.bindings)
  if (!marks.some(isMissed)) return undefined
  draft.record.marks = marks.map(mark => (isMissed(mark) ? dismissedMark(mark) : mark))
  return { draft, recorded: revision.command, followsEdit: binding.logic.missingTimeouts !== undefined }
}

function dismissedMark({ listedAt: _, ...mark }: WorkMark): WorkMark {
  return { ...mark, status: 'dismissed' }
}

function draftFor(before: ActorInstance, { command, deps }: Revision<UpgradeOperation>): Draft {
  const { address, quarantine } = before.record
  const { problem } = before.binding
  if (problem !== undefined) throw new UnavailableError(problem.message, address, false)
  if (quarantine !== undefined) throw new QuarantinedError(address, quarantine.reason)
  return new Draft(before, command, deps)
}

/**
 * Sets the timeouts that a workflow lacks and that were not dismissed, and returns whether there were any. A duration
 * counts from now, and a date stays as it is.
 */
function beginTimeouts(draft: Draft): boolean {
  const { record, binding, state } = draft
  if (record.status !== 'active') return false
  const dismissedMarks = (record.marks ?? []).filter(({ status }) => status === 'dismissed')
  const timeouts = missingTimeoutsOf(record, binding.logic, state).filter(
    timeout => !dismissedMarks.some(({ id }) => id === timeout.id),
  )
  if (timeouts.length === 0 || draft.format < PAST_FORMAT_OF.addedWork) return false
  for (const { id, delayMs, dueAt } of timeouts) setMarkedTimer(draft, id, delayMs ?? dueAt - record.at)
  record.marks = dismissedMarks
  return true
}

/** Lets an active machine take its eventless transitions, and then begins the marked work that remains. */
export function beginWork(draft: Draft): void {
  const { logic } = draft.binding
  if (draft.record.status !== 'active' || !isStatechart(logic)) return
  // For the event `INIT`, XState takes only eventless transitions. The stimulus `timer` only carries that event.
  const eventless = logic.step(draft.state, { type: 'timer', id: INIT.type, event: INIT }, draft.context)
  if (eventless.state !== draft.state || eventless.effects.length > 0) applyStep(draft, eventless)
  updateMarks(draft)
  const marked = draft.record.marks && beginMarked(logic, plainRecord(draft.record), draft.context)
  if (marked !== undefined) applyStep(draft, marked)
}
