/** Decodes the retained commits of a journal, in order. */

import type { Address } from '../../actors/address.js'
import type { StoredCommit } from '../../actors/journal.js'
import type { StateAt } from '../../actors/logged-commit.js'
import type { ActorRecord } from '../../actors/record.js'
import { isPatched, recordHead, stateIn, statePatched, unpackRecord, wholeRecord } from '../segment/rows.js'
import { entryAt, keptIndexes, recordsIn, tailOf } from '../segment/segment.js'
import type { KeptSegment } from './segment-table.js'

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

/** Decodes the records of consecutive commits, applying each patch to the state from an earlier commit. */
class WalkedRecords {
  readonly #states = new Map<Address, StateAt>()

  /** Decodes the next commit's records. Omits patches whose base precedes the first commit seen. */
  next(records: Buffer): ActorRecord[] {
    return recordsIn(records).flatMap(({ bytes }) => {
      const { address, seq } = recordHead(bytes)
      const before = this.#states.get(address)
      const state = isPatched(bytes) ? before && statePatched(bytes, before) : stateIn(bytes)
      if (state === undefined) return []
      this.#states.set(address, { seq, state })
      return unpackRecord(isPatched(bytes) ? wholeRecord(bytes, state) : bytes)
    })
  }
}
