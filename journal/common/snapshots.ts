/**
 * Retention of persisted snapshots. The newest two are kept for recovery from damage, and one per block of entries as a
 * starting point for reading past states.
 */

/** Number of newest snapshots that are always kept. */
export const SNAPSHOTS_KEPT = 2

/** The first snapshot in each block of this many entries is kept, except in the first block. */
export const MILESTONE_ENTRIES = 10_000

/** @param all sorted by seq. */
export function keptSnapshots<Snapshot extends { readonly seq: number }>(
  all: readonly Snapshot[],
): readonly Snapshot[] {
  const block = (snapshot: Snapshot) => Math.floor(snapshot.seq / MILESTONE_ENTRIES)
  return all.filter((snapshot, index) => {
    if (index >= all.length - SNAPSHOTS_KEPT) return true
    return block(snapshot) > 0 && (index === 0 || block(all[index - 1]!) < block(snapshot))
  })
}
