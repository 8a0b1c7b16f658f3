/**
 * Computes digests of a range of a shard's journal, so that copies on several members can be compared without sending
 * them. One digest covers the entries in the range. The others cover the records of their actors, unless an actor has
 * changed since.
 */

import { digest } from '#actors/codec/digest.ts'
import type { Address } from '#actors/model/address.ts'
import type { Journal } from '#actors/ports/journal.ts'

export interface DigestRequest {
  readonly shard: number
  /** The range of positions: above `after`, up to `to`. */
  readonly after: number
  readonly to: number
}

export interface CopyDigest {
  /** Number of entries in the range, and position of the first; above `to` when there is none. */
  readonly entries: number
  readonly first: number
  readonly digest: string
  /** By address, for actors whose last entry is not after `to`. */
  readonly records: Readonly<Record<Address, string>>
}

/** Reads and decodes the whole range, so callers keep it short. */
export function copyDigest(
  journal: Pick<Journal, 'commits' | 'read'>,
  { after, to }: Omit<DigestRequest, 'shard'>,
): CopyDigest {
  const entries: string[] = []
  const addresses = new Set<Address>()
  let first = to + 1
  for (const commit of journal.commits(after)) {
    if (commit.first > to) break
    for (const entry of commit.entries) {
      if (entry.position <= after || entry.position > to) continue
      first = Math.min(first, entry.position)
      entries.push(digest(entry))
      addresses.add(entry.address)
    }
  }
  const records = [...addresses].flatMap(address => {
    const record = journal.read(address)?.record
    return record === undefined || record.position > to ? [] : [[address, digest(record)] as const]
  })
  return { entries: entries.length, first, digest: digest(entries), records: Object.fromEntries(records) }
}
