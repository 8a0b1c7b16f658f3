/**
 * Keeps the marks of a record, and warns of what an actor misses by an edit or an import. A mark names work of an
 * active state that the machine has not begun (machines/statechart/migration/work-marks.ts).
 */

import { FORMAT_OF } from '#actors/model/formats.js'
import { markNotes, marksAfter } from '#machines/index.js'
import { type Draft, log } from './draft.js'

/** Removes the marks that no longer apply. Every step with marks ends with this call, which records their format. */
export function updateMarks(draft: Draft): void {
  const { record, binding, effects } = draft
  const marks =
    record.marks !== undefined && record.status === 'active'
      ? marksAfter(record.marks, binding.logic.snapshot(draft.state).value, effects)
      : []
  if (marks.length > 0 && draft.tryRecordFormat(FORMAT_OF.workMarks)) record.marks = marks
  else delete record.marks
}

export function missedWarning(cause: string): string {
  return `${cause}. 'perdure verify --waiting' names the actors`
}

/**
 * Logs a warning for each thing that the actor misses.
 * @param unmarked further causes, which the record does not keep as marks
 */
export function warnOfMissed(draft: Draft, unmarked: readonly string[] = []): void {
  const marked = markNotes(draft.record.marks).map(missedWarning)
  for (const message of [...unmarked, ...marked])
    log(draft, { level: 'warn', fields: {}, message, isOnce: 'type' })
}
