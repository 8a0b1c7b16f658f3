/** Finds the entry that created an actor, by binary search: its key may have been used before. */

import type { Address } from '../../../actors/address.js'
import { decode } from '../../../actors/codec.js'
import type { JournalEntry } from '../../../actors/commit.js'
import type { Journal } from '../../../actors/journal.js'
import type { ActorRecord } from '../../../actors/record.js'
import type { RestorePoint, StartInput } from '../../../actors/revision.js'

/** The oldest kept entry at or after a position of the shard. */
function entryFrom(
  journal: Journal,
  address: Address,
  position: number,
  lastSeq: number,
): JournalEntry | undefined {
  const [oldest] = journal.entries(address, 0, 1)
  if (oldest === undefined || oldest.position >= position) return oldest
  let [before, from] = [oldest.seq, lastSeq]
  while (from - before > 1) {
    const middle = Math.floor((before + from) / 2)
    const [entry] = journal.entries(address, middle - 1, 1)
    if (entry === undefined || entry.position >= position) from = middle
    else before = middle
  }
  return journal.entries(address, before, 1)[0]
}

/** The input of a root actor; undefined when its first entry is not kept. */
export function startOf(
  { address, incarnation, seq }: ActorRecord,
  journal: Journal,
): StartInput | undefined {
  const entry = entryFrom(journal, address, incarnation, seq)
  if (entry?.position !== incarnation) return undefined
  const { command } = entry
  if (command.kind === 'start') return { input: command.input }
  return command.kind === 'operator' && command.order.type === 'fork'
    ? (decode(command.order.point) as RestorePoint).start
    : undefined
}
