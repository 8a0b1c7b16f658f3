/** Decodes the retained commits of a journal, in order. */
import type { StoredCommit } from '../../actors/journal.js'
import { entryAt, keptIndexes, tailOf } from '../segment/segment.js'
import type { KeptSegment } from './segment-table.js'
import { WalkedRecords } from './walked-records.js'

export function* keptCommits(segments: Iterable<KeptSegment>): IterableIterator<StoredCommit> {
  const walked = new WalkedRecords()
  for (const { stub, entries, records } of segments) {
    if (entries === undefined) continue
    yield {
      first: stub.first,
      at: stub.at,
      entries: keptIndexes(entries).map(index => entryAt(entries, index)),
      ...tailOf(entries),
      records: records === undefined ? [] : walked.next(records),
    }
  }
}
