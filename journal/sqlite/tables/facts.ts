/**
 * Small tables beside commits and actors. `fact` is a key-value table that holds the journal's metadata, the base of a
 * checkpoint and the progress of backfills; `fingerprint` has a row for each version of a type.
 */

import type { Address } from '../../../actors/model/address.js'
import type { AttributeIndexProgress } from '../../../actors/ports/journal.js'
import { emptyMetadata, type JournalMetadata } from '../../common/journal-metadata.js'
import { type Connection, type Statement, statementCache } from '../../files/database.js'

const METADATA_FACT = 'place'

/** Stores the journal's metadata in a `fact` row, written with each commit that changes it. */
export class MetadataRow {
  readonly #read: Statement
  readonly #write: Statement

  constructor(db: Connection) {
    this.#read = db.prepare('SELECT value FROM fact WHERE name = ?').pluck()
    this.#write = db.prepare('INSERT OR REPLACE INTO fact (name, value) VALUES (?, ?)')
  }

  read(): JournalMetadata {
    const written = this.#read.get(METADATA_FACT) as string | undefined
    if (written === undefined) return emptyMetadata
    // Earlier releases did not store `losses`.
    return { ...emptyMetadata, ...(JSON.parse(written) as Partial<JournalMetadata>) }
  }

  write(metadata: JournalMetadata): void {
    this.#write.run(METADATA_FACT, JSON.stringify(metadata))
  }
}

const CHECKPOINT_FACT = 'image'

/** The commit after which the hash chain starts, in a journal created from a checkpoint; 0 if the chain is complete. */
export function readCheckpointBase(db: Connection): number {
  return readNumber(db, CHECKPOINT_FACT)
}

export function writeCheckpointBase(db: Connection, number: number): void {
  writeNumber(db, CHECKPOINT_FACT, number)
}

const REBUILT_FACT = 'rebuilt'

/** `Journal.rebuiltUpTo`. */
export function readRebuiltEnd(db: Connection): number {
  return readNumber(db, REBUILT_FACT)
}

export function writeRebuiltEnd(db: Connection, position: number): void {
  writeNumber(db, REBUILT_FACT, position)
}

function readNumber(db: Connection, name: string): number {
  return (db.prepare('SELECT value FROM fact WHERE name = ?').pluck().get(name) as number | undefined) ?? 0
}

function writeNumber(db: Connection, name: string, value: number): void {
  db.prepare('INSERT OR REPLACE INTO fact (name, value) VALUES (?, ?)').run(name, value)
}

/** Where a rebuilt journal has events of a root that are in no history, so that an erasure finds them. One `fact` row for each segment. */
export class DetachedEvents {
  readonly #prepare: (sql: string) => Statement

  constructor(db: Connection) {
    this.#prepare = statementCache(db)
  }

  add(root: Address, position: number): void {
    this.#prepare('INSERT INTO fact (name, value) VALUES (?, ?)').run(`events ${root} ${position}`, position)
  }

  /** Deletes the rows of a root, and returns their positions. '!' follows the space in ASCII. */
  take(root: Address): number[] {
    return this.#prepare('DELETE FROM fact WHERE name > ? AND name < ? RETURNING value')
      .pluck()
      .all(`events ${root} `, `events ${root}!`) as number[]
  }
}

/** Progress of the attribute backfill, stored as one `fact` row per type and version. */
export class AttributeProgress {
  readonly #read: Statement
  readonly #write: Statement

  constructor(db: Connection) {
    this.#read = db.prepare('SELECT value FROM fact WHERE name = ?').pluck()
    this.#write = db.prepare('INSERT OR REPLACE INTO fact (name, value) VALUES (?, ?)')
  }

  read(type: string, version: string): AttributeIndexProgress | undefined {
    const written = this.#read.get(nameOf(type, version)) as string | undefined
    if (written === undefined) return undefined
    const { by, to } = JSON.parse(written) as AttributeIndexProgress
    return { by, to }
  }

  write(type: string, version: string, entered: AttributeIndexProgress): void {
    this.#write.run(nameOf(type, version), JSON.stringify(entered))
  }
}

function nameOf(type: string, version: string): string {
  return `attributes ${type}@${version}`
}

/** Stores the fingerprint with which each version of a type was first run. */
export class FingerprintTable {
  readonly #find: Statement
  readonly #insert: Statement

  constructor(db: Connection) {
    this.#find = db.prepare('SELECT fingerprint FROM fingerprint WHERE type = ? AND version = ?').pluck()
    this.#insert = db.prepare('INSERT INTO fingerprint VALUES (?, ?, ?)')
  }

  find(type: string, version: string): string | undefined {
    return this.#find.get(type, version) as string | undefined
  }

  /** Returns the number of rows written. */
  record(type: string, version: string, fingerprint: string): number {
    return this.#insert.run(type, version, fingerprint).changes
  }
}
