/** Stores the fingerprint with which each version of a type was first run. */
import type { Connection, Statement } from './database.js'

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
