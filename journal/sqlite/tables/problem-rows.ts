/**
 * Converts between causes and rows of the table `problem`. A cause describes a group of errors. The errors with one
 * message form a group, and a "detailed" group is a part of that, whose id has one more component.
 *
 * After a downgrade, a release of schema 12 may open the journal, and that release knows no detailed groups. So the key
 * of a detailed group begins with `DETAILED`, which is outside the ranges that the release lists. The JSON has the id
 * that the older release would have given: that of the message's group.
 */

import { type Cause, isDetailed, messageGroupOf } from '#actors/model/problem.js'

export const DETAILED = '+'

export interface CauseRow {
  readonly id: string
  readonly cause: string
}

export function problemKey(id: string): string {
  return isDetailed(id) ? DETAILED + id : id
}

export function causeRow(cause: Cause): CauseRow {
  return { id: problemKey(cause.id), cause: JSON.stringify({ ...cause, id: messageGroupOf(cause).id }) }
}

export function causeIn({ id, cause }: CauseRow): Cause {
  const stored: Cause = JSON.parse(cause)
  return id.startsWith(DETAILED) ? { ...stored, id: id.slice(DETAILED.length) } : messageGroupOf(stored)
}
