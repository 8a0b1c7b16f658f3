/** What a scan of all stored data yields (`Journal.storedData`). */

import type { MentionPlace } from '../contract/mentions.ts'
import type { Address } from '../model/address.ts'

/** One record, entry, command or other row. */
export interface StoredValue {
  /** The actor or child to which the value belongs, if there is one. */
  readonly address: Address | undefined
  readonly place: MentionPlace
  readonly value: unknown
  /** Says whether the value was deleted, and only waits to be overwritten. This costs another read. */
  readonly isDeleted?: () => boolean
}

/** Says what could not be read, and why. */
export interface UnreadData {
  readonly unread: string
}

/** A point at which a scan may be left. A scan that begins at `cursor` yields the rest, also in another copy of the journal. */
export interface ScanBreak {
  readonly cursor: string
}

export type Scanned = StoredValue | UnreadData | ScanBreak
