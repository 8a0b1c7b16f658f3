/**
 * The steps that bring the index of ids up to date with a memtable, each a bounded part within the caller's transaction.
 *
 * Invariant: repeating them from the start, as after a crash, leaves the same rows.
 */

import type { MemTable } from '../memtable/memtable.js'
import { DELETED_IDS_MAX, type IdTable } from '../tables/id-table.js'
import type { RemovalStep } from './row-removal.js'

/** Limits of one step. */
const ROOTS_MAX = 256
const ADDED_IDS_MAX = 128

/** Removed actors come first, since their addresses may be in use again. */
export function idSteps(table: IdTable, memTable: MemTable): RemovalStep[] {
  const at = memTable.segments.at(-1)?.at
  if (at === undefined) return []
  const deleting = (work: () => number) => () => {
    const rows = work()
    return { rows, isDone: rows < DELETED_IDS_MAX }
  }
  return [
    ...chunksOf([...memTable.removed.keys()], ROOTS_MAX).map(roots =>
      deleting(() => table.deleteFamilies(roots)),
    ),
    ...chunksOf(memTable.keptIds(), ADDED_IDS_MAX).map(ids => () => {
      table.add(ids)
      return { rows: ids.length, isDone: true }
    }),
    ...(table.mayExpire(at) ? [deleting(() => table.deleteExpired(at))] : []),
  ]
}

function chunksOf<Item>(items: readonly Item[], size: number): Item[][] {
  return Array.from({ length: Math.ceil(items.length / size) }, (_, index) =>
    items.slice(index * size, (index + 1) * size),
  )
}
