/**
 * Causes as rows of the table `problem`. A release of schema 12 may get the journal back, and does not know details. So the key of a
 * detailed group is outside the ranges that it lists, and the JSON has the id that it would have given.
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
