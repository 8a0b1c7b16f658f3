/**
 * Converts between causes and rows of the table `problem`. A cause describes a group of errors. The errors with one
 * message form a group, and a "detailed" group is a part of that, whose id has one more component.
 *
 * In the stored form, the key of a detailed group begins with `DETAILED`, so that it lies outside the ranges of the
 * other groups. Its JSON has the id of the message's group.
 */

import { type Cause, isDetailed, messageGroupOf } from '#actors/model/problem.ts'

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
