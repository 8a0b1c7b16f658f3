/** Describes what a journal holds, so that another member can tell whether its own has all of that. */

import type { Journal } from '#actors/ports/journal.ts'
import { copyDigest } from './copy-digest.ts'

/** It is sent between members of different versions, so its fields are fixed. */
export interface JournalExtent extends Pick<Journal, 'historyFrom' | 'position' | 'logPosition'> {
  readonly shard: number
  /** The digest of the entry at `position`, unless that was removed. */
  readonly lastEntry: string | undefined
}

export function extentOf(shard: number, journal: Journal): JournalExtent {
  const { historyFrom, position, logPosition } = journal
  return { shard, historyFrom, position, logPosition, lastEntry: digestAt(journal, position) }
}

/**
 * Returns whether the journal has the whole history of the other.
 * @param incarnation the number of the cluster's present log, which grows each time the log is recreated
 */
export function covers(journal: Journal, other: JournalExtent, incarnation: number): boolean {
  const [end, otherEnd] = [journal.logPosition, other.logPosition]
  // A journal that never was in a log cannot be compared, so it is covered only if it is empty.
  if (otherEnd === undefined) return other.position === 0
  if (end?.incarnation !== incarnation || otherEnd.incarnation !== incarnation) return false
  const isAsLong =
    journal.historyFrom <= other.historyFrom &&
    journal.position >= other.position &&
    end.sequence >= otherEnd.sequence
  if (!isAsLong) return false
  // After a log has lost its end, the same positions hold other entries, so the other's last entry is compared too. If
  // either journal has removed that entry, the positions have to do.
  const entry = digestAt(journal, other.position)
  return entry === undefined || other.lastEntry === undefined || entry === other.lastEntry
}

function digestAt(journal: Journal, position: number): string | undefined {
  const { entries, digest } = copyDigest(journal, { after: Math.max(0, position - 1), to: position })
  return entries === 0 ? undefined : digest
}
