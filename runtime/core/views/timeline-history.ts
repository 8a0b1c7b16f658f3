/** Looks up what a timeline needs from outside its window: the calls that began earlier, and an actor's stored end. */

import type { Limits } from '#actors/limits/limits.ts'
import type { Address } from '#actors/model/address.ts'
import type { BegunCall, JournalEntry } from '#actors/model/commit.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { isStartEntry, rulesOf } from '../engine/index.ts'

/** Yields the calls of the entries up to `seq`, newest first. It reads at most one page, so older calls are missing. */
export function* callsUpTo(
  address: Address,
  seq: number,
  journal: Journal,
  limits: Limits,
): Generator<BegunCall> {
  const count = Math.min(seq, limits.pageRowsMax)
  const entries = journal.entries(address, seq - count, count, limits.pageBytesMax)
  for (const entry of entries.toReversed()) yield* entry.calls ?? []
}

/**
 * Returns a stored record that has the output of an ended actor, or undefined if the journal no longer has that
 * output, as after a reset.
 * @param ended the record as a replay has computed it
 */
export function storedEnd(ended: ActorRecord, journal: Journal, limits: Limits): ActorRecord | undefined {
  const { address, seq } = ended
  const snapshot = journal.recordAt(address, seq)
  if (snapshot?.seq === seq) return snapshot
  const newest = journal.read(address)?.record
  if (newest?.incarnation !== ended.incarnation || newest.status !== ended.status) return undefined
  if (newest.seq === seq) return newest
  // An ended actor can get further entries, such as those of events that it ignores.
  const later = journal.entries(address, seq, limits.pageRowsMax, limits.pageBytesMax)
  return later.at(-1)?.seq === newest.seq && !later.some(replacesState) ? newest : undefined
}

function replacesState(entry: JournalEntry): boolean {
  const { command } = entry
  return isStartEntry(entry) || (command.kind === 'operator' && rulesOf(command.order).revise !== undefined)
}
