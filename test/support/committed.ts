/** Counts the commits, records and bytes that are appended to a journal. */
import { encodedLength } from '#actors/codec/codec.ts'
import type { Journal } from '#actors/ports/journal.ts'

export interface Committed {
  commits: number
  records: number
  bytes: number
}

export function countCommitted(journal: Journal): Committed {
  const counts: Committed = { commits: 0, records: 0, bytes: 0 }
  const append = journal.append.bind(journal)
  journal.append = (commit, at) => {
    const { entries, records, pending } = commit
    counts.commits++
    counts.records += records.length
    for (const part of [entries, records, pending]) for (const one of part) counts.bytes += encodedLength(one)
    return append(commit, at)
  }
  return counts
}
