/** Checks a journal's integrity: the hash chain of its commits, SQLite's own structures, and the records of actors. */

import { SetupError } from '#actors/errors/errors.ts'
import { limits } from '#actors/limits/limits.ts'
import type { Address } from '#actors/model/address.ts'
import { type Connection, connect, translating } from '../files/database.ts'
import { journalFiles } from '../files/directory.ts'
import { type SpaceNeeded, spaceNeeded } from '../files/file-space.ts'
import type { HighWaterMark } from '../files/high-water.ts'
import { contentsOf } from '../segment/segment.ts'
import { endOf, unmaterializedSegments } from '../sqlite/memtable/load.ts'
import { ActorTable, materializedState } from '../sqlite/tables/actor-table.ts'
import { migrate } from '../sqlite/tables/migrate.ts'
import { SegmentTable } from '../sqlite/tables/segment-table.ts'
import { memTableOf, rowBytesOf } from '../sqlite/writer/backlog.ts'

export interface JournalIntegrity extends SpaceNeeded {
  /** Position of the last entry that was checked. */
  readonly position: number
  /** Actors whose record does not match its checksum. */
  readonly damagedRecords: readonly Address[]
}

const RECORDS_AT_ONCE = 1_000

/**
 * Reads all of a journal as of one commit, whether or not a runtime writes to it.
 * @throws SetupError `JournalCorrupt`, `JournalTooNew`, `JournalTooOld`
 */
export function checkIntegrity(directory: string): JournalIntegrity {
  const files = journalFiles(directory)
  return translating(files.journal, () => {
    using db = connect(files.journal, { readOnly: true, durability: 'full' })
    // On a read-only connection (`true`), this changes no file. It checks the schema, and makes an older one
    // readable.
    migrate(db, true)
    db.exec('BEGIN')
    const end = endOf(new SegmentTable(db).newest())
    assertPagesIntact(db)
    assertChainIntact(db, end)
    const damagedRecords = findDamagedRecords(db)
    return {
      position: end.position,
      damagedRecords,
      ...spaceNeeded(db, files.journal, backlogBytes(db), limits),
    }
  })
}

/**
 * Estimates the size of the rows for the commits that are not yet materialized, that is, written to the actors' tables.
 */
function backlogBytes(db: Connection): number {
  // A commit may hold only a patch of an actor's state. All commits go into one memtable here, so the state before the
  // patch is never in an `older` memtable, but in the actor's row.
  const before = {
    older: () => undefined,
    materialized: (address: Address) => materializedState(db, address),
  }
  return rowBytesOf(memTableOf(unmaterializedSegments(db, new SegmentTable(db)), before))
}

/** Reads the record of every actor, only so that the table reports the damaged ones to its callback. */
function findDamagedRecords(db: Connection): Address[] {
  const damaged: Address[] = []
  const table = new ActorTable(db, ({ what, address }) => {
    if (what === 'record' && address !== undefined) damaged.push(address)
  })
  let page = table.addresses('', RECORDS_AT_ONCE)
  for (; page.length > 0; page = table.addresses(page.at(-1)!, RECORDS_AT_ONCE))
    for (const address of page)
      try {
        table.read(address)
      } catch (error) {
        // The record was reported, and has no snapshot to fall back to.
        if (damaged.at(-1) !== address) throw error
      }
  return damaged
}

/** Verifies the whole hash chain, and that all segments not yet materialized are readable. */
export function assertChainIntact(db: Connection, end: HighWaterMark): void {
  const segments = new SegmentTable(db)
  let number = segments.base()?.number ?? 0
  // `walkFrom` verifies each segment as it reads it. In a journal that was created from a checkpoint, the chain starts
  // after `base`.
  for (const { header } of segments.walkFrom(1)) number = header.number
  if (number !== end.number)
    throw new SetupError('JournalCorrupt', `${db.name} ends with commit ${number}: expected ${end.number}`, {
      file: db.name,
    })
  // `contentsOf` throws if a segment cannot be decoded.
  for (const segment of unmaterializedSegments(db, segments)) contentsOf(segment)
}

/** @param check `integrity_check` takes longer, and also compares indexes with their tables. */
export function assertPagesIntact(
  db: Connection,
  check: 'quick_check' | 'integrity_check' = 'quick_check',
): void {
  const found = db.pragma(`${check}(1)`, { simple: true })
  if (found !== 'ok')
    throw new SetupError('JournalCorrupt', `${db.name} is damaged: ${found}`, { file: db.name })
}
