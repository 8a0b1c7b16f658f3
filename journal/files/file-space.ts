/** The size of a journal's file, and the free disk space that it needs. */

import type { Limits } from '#actors/limits/limits.ts'
import { type Connection, fileBytes } from './database.ts'

const SPACE_FACTOR = 1.2

export interface FileSpace {
  readonly bytes: number
  readonly freeBytes: number
}

export function fileSpace(db: Connection): FileSpace {
  const read = (name: string) => db.pragma(name, { simple: true }) as number
  const pageBytes = read('page_size')
  return { bytes: read('page_count') * pageBytes, freeBytes: read('freelist_count') * pageBytes }
}

/** Free disk space that a compaction requires: more than the live data, since commits need space too. */
export function compactionBytes({ bytes, freeBytes }: FileSpace): number {
  return Math.ceil((bytes - freeBytes) * SPACE_FACTOR)
}

/** The free disk space that is needed, in bytes. */
export interface SpaceNeeded {
  readonly bytesToContinue: number
  readonly bytesToCompact: number
}

/** Continuing needs space for a WAL checkpoint, and for the `added` bytes in both the WAL and the database. */
export function spaceNeeded(
  db: Connection,
  file: string,
  added: number,
  { walBytesMax }: Pick<Limits, 'walBytesMax'>,
): SpaceNeeded {
  const space = fileSpace(db)
  // The first term is what the file grows by at a checkpoint: the database's pages that so far are only in the WAL.
  const bytesToContinue = Math.max(0, space.bytes - fileBytes(file)) + 2 * added + walBytesMax
  const bytesToCompact = bytesToContinue + compactionBytes({ ...space, bytes: space.bytes + added })
  return { bytesToContinue, bytesToCompact }
}

/** For messages: in MB, rounded up. */
export function megabytes(bytes: number): string {
  return `${Math.ceil(bytes / 1_000_000)} MB`
}
