/**
 * Keeps the marks of a record. A mark names work that a waiting actor has not begun because of an edit or an import
 * (actors/model/work-mark.ts).
 */

import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import { isListed, isMissed, type WorkMark } from '#actors/model/work-mark.ts'
import { marksAfter } from '#machines/index.ts'
import { type Draft, log } from '../draft.ts'

/** Removes the marks that no longer apply, and lists missed work as a problem. */
export function updateMarks(draft: Draft): void {
  const { record, binding, effects } = draft
  const marks =
    record.marks !== undefined && record.status === 'active'
      ? marksAfter(record.marks, binding.logic, draft.state, effects)
      : []
  if (marks.length > 0 && draft.format >= PAST_FORMAT_OF.workMarks)
    record.marks = marks.map(mark => listed(mark, draft))
  else delete record.marks
}

function listed(mark: WorkMark, draft: Draft): WorkMark {
  if (!isMissed(mark) || isListed(mark) || draft.format < PAST_FORMAT_OF.addedWork) return mark
  return { ...mark, listedAt: draft.record.at }
}

/** Logs a warning for each cause of missed work that the record keeps no mark of, and that is thus not listed. */
export function warnOfMissed(draft: Draft, unmarked: readonly string[] = []): void {
  for (const message of unmarked) log(draft, { level: 'warn', fields: {}, message, isOnce: 'type' })
}
