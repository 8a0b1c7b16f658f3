/** Reads all records with pending work from a journal, in pages of the given size. */
import type { Journal, StoredRecord } from '#actors/ports/journal.ts'

export function pendingWorkPages(journal: Pick<Journal, 'pendingWork'>, size = 100): StoredRecord[][] {
  const cursor = journal.pendingWork()
  const pages: StoredRecord[][] = []
  for (;;) {
    const page = cursor.next(size)
    if (page.length === 0) return pages
    pages.push([...page])
  }
}

export function pendingWorkAddresses(journal: Pick<Journal, 'pendingWork'>): string[] {
  return pendingWorkPages(journal)
    .flat()
    .map(({ record }) => record.address)
}
