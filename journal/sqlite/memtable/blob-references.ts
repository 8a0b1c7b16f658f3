/** Finds which actors a commit names blobs for, from its bytes: in entries, records and dead letters. */
import { blobHashesIn } from '#actors/codec/blob.ts'
import { encode } from '#actors/codec/codec.ts'
import type { Address } from '#actors/model/address.ts'
import { letterId } from '../../common/query.ts'
import { entryHead, recordHead } from '../../segment/heads.ts'
import {
  baseAt,
  entryBytesAt,
  entryCount,
  type PackedSegment,
  recordsIn,
  removalsIn,
  tailOf,
} from '../../segment/segment.ts'

export interface BlobReference {
  readonly address: Address
  readonly hash: string
  /** Id of the dead letter that names the blob; empty for an entry or record. */
  readonly letter: string
  /**
   * The `seq` and the position of the entry with which the actor names the blob. A dead letter has no entry, and refers
   * to the blob until it is removed itself. It gets 0 and Infinity, a position that no removal of an actor reaches.
   */
  readonly seq: number
  readonly position: number
}

const found = new WeakMap<PackedSegment, readonly BlobReference[]>()

export function blobReferencesIn(segment: PackedSegment): readonly BlobReference[] {
  return found.getOrInsertComputed(segment, () => [...inEntries(segment), ...inRecords(segment)])
}

function* inEntries({ entries, first, number }: PackedSegment): Generator<BlobReference> {
  if (blobHashesIn(entries).length === 0) return
  for (let index = 0; index < entryCount(entries); index++) {
    const bytes = entryBytesAt(entries, index)
    const { address, seq } = entryHead(bytes)
    for (const hash of blobHashesIn(bytes)) yield { address, hash, letter: '', seq, position: first + index }
  }
  for (const [ordinal, { command, error, call }] of tailOf(entries).letters.entries()) {
    const letter = letterId({ commit: number, ordinal })
    for (const hash of blobHashesIn(encode([command, error, call])))
      yield { address: command.target, hash, letter, seq: 0, position: Number.POSITIVE_INFINITY }
  }
}

/**
 * Finds the references in records. A record names only blobs that its entries have named, so it is searched only if it
 * comes without entries: in a restore, or as the base record that replaces a pruned history.
 */
function* inRecords({ entries, records }: PackedSegment): Generator<BlobReference> {
  if (blobHashesIn(records).length === 0) return
  const heads = Array.from({ length: entryCount(entries) }, (_, index) =>
    entryHead(entryBytesAt(entries, index)),
  )
  const stepped = new Set(heads.map(({ address }) => address))
  const stored = recordsIn(records).map(({ bytes }) => bytes)
  const bases = (removalsIn(records, stored.length).removals?.bases ?? []).map((_, index) =>
    baseAt(records, stored.length, index),
  )
  for (const bytes of [...stored.filter(record => !stepped.has(recordHead(record).address)), ...bases]) {
    const { address, seq, position } = recordHead(bytes)
    for (const hash of blobHashesIn(bytes)) yield { address, hash, letter: '', seq, position }
  }
}
