/**
 * Small tables beside commits and actors. `fact` is a key-value table; `fingerprint` has the fingerprint with which each
 * version of a type was first run, and all other values of `Journal.putMetadataOnce`.
 */

import type { Address } from '#actors/model/address.ts'
import { STORED_NAME } from '#actors/model/stored-names.ts'
import type { AttributeIndexProgress, PassProgress } from '#actors/ports/journal.ts'
import { emptyMetadata, type JournalMetadata } from '../../common/commits.ts'
import type { Connection } from '../../files/database.ts'
import { userVersionOf } from './legacy-schemas.ts'
import { raiseSchema } from './migrate.ts'
import { formatOfSchema, schemaOfFormat } from './schema.ts'

/** The stored names of facts. */
export const FACT = {
  /** `JournalMetadata` without its format, as JSON. It is written with each commit that changes it. */
  metadata: 'place',
  /** The number of the last materialized commit, its encoded pending commands, and their checksum. */
  materialized: 'settled',
  pending: 'pending',
  pendingCrc: 'pending_crc',
  /** The commit after which the hash chain starts, in a journal created from a checkpoint. */
  checkpointBase: STORED_NAME.checkpoint,
  /** In a journal that a restore has rebuilt from others, the last position that the restore wrote. */
  rebuiltUpTo: 'rebuilt',
  /** The number of the last materialized commit with an erasure, until a compaction. */
  erasure: 'erasure',
  /** The time of the first materialized commit that removed actors after the last erasure. */
  removal: 'removal',
  /** Two times that decide which ids are deleted (id-table.ts). */
  idsCutoff: 'ids_cutoff',
  idsNextCutoff: 'ids_next_cutoff',
  /** The address after which rows may have no kind yet (writer/legacy-backfill.ts). */
  kindsAfter: 'kinds',
  /** `PassProgress` as JSON, while a deploy pass is unfinished. */
  deployPass: 'deploy_pass',
} as const

export function readFact<Value = number>(db: Connection, name: string): Value | undefined {
  return db.value<Value>('SELECT value FROM fact WHERE name = ?', name)
}

export function writeFact(db: Connection, name: string, value: string | number | Uint8Array | null): void {
  db.run('INSERT OR REPLACE INTO fact (name, value) VALUES (?, ?)', name, value)
}

export function readMetadata(db: Connection): JournalMetadata {
  const written = JSON.parse(readFact<string>(db, FACT.metadata) ?? '{}') as Partial<JournalMetadata>
  // Earlier releases did not store `losses` and `lastRemovals`.
  return { ...emptyMetadata, ...written, format: formatOfSchema(userVersionOf(db)) }
}

/** Call it within a transaction. The format is stored as the file's schema, which earlier releases check. */
export function writeMetadata(db: Connection, { format, ...metadata }: JournalMetadata): void {
  raiseSchema(db, schemaOfFormat(format))
  writeFact(db, FACT.metadata, JSON.stringify(metadata))
}

/** Returns the time in `FACT.removal`, or Infinity if no actor was removed since the last erasure. */
export function readRemovalMark(db: Connection): number {
  return readFact(db, FACT.removal) ?? Number.POSITIVE_INFINITY
}

/** Call once the files contain no data that was erased up to commit `upTo`. */
export function clearErasureMark(db: Connection, upTo: number): void {
  db.run('DELETE FROM fact WHERE name = ? AND value <= ?', FACT.erasure, upTo)
}

/**
 * Notes the position of published events of a root that belong to no entry of its history, as in a journal that a
 * restore has rebuilt. An erasure finds entries through the history, and would otherwise miss these events. There is
 * one fact for each segment.
 */
export function addDetachedEvents(db: Connection, root: Address, position: number): void {
  writeFact(db, `events ${root} ${position}`, position)
}

/** Deletes those facts of a root, and returns their positions. '!' follows the space in ASCII. */
export function takeDetachedEvents(db: Connection, root: Address): number[] {
  const sql = 'DELETE FROM fact WHERE name > ? AND name < ? RETURNING value'
  return db.values<number>(sql, `events ${root} `, `events ${root}!`)
}

export function readAttributeProgress(
  db: Connection,
  type: string,
  version: string,
): AttributeIndexProgress | undefined {
  const written = readFact<string>(db, attributesFact(type, version))
  if (written === undefined) return undefined
  const { by, to, position } = JSON.parse(written) as AttributeIndexProgress
  return position === undefined ? { by, to } : { by, to, position }
}

export function writeAttributeProgress(
  db: Connection,
  type: string,
  version: string,
  progress: AttributeIndexProgress,
): void {
  writeFact(db, attributesFact(type, version), JSON.stringify(progress))
}

function attributesFact(type: string, version: string): string {
  return `attributes ${type}@${version}`
}

export function readPassProgress(db: Connection): PassProgress | undefined {
  const written = readFact<string>(db, FACT.deployPass)
  return written === undefined ? undefined : (JSON.parse(written) as PassProgress)
}

export function writePassProgress(db: Connection, progress: PassProgress | undefined): void {
  if (progress === undefined) db.run('DELETE FROM fact WHERE name = ?', FACT.deployPass)
  else writeFact(db, FACT.deployPass, JSON.stringify(progress))
}

export interface FingerprintRow {
  readonly type: string
  readonly version: string
  readonly fingerprint: string
}

export function readFingerprint(db: Connection, type: string, version: string): string | undefined {
  return db.value('SELECT fingerprint FROM fingerprint WHERE type = ? AND version = ?', type, version)
}

/** Returns the number of rows written. */
export function writeFingerprint(db: Connection, { type, version, fingerprint }: FingerprintRow): number {
  return db.run('INSERT INTO fingerprint VALUES (?, ?, ?)', type, version, fingerprint).changes
}
