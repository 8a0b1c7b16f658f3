/** Stores the journal's metadata in a `fact` row, written with each commit that changes it. */
import { emptyMetadata, type JournalMetadata } from '../journal-metadata.js'
import type { Connection, Statement } from './database.js'

const NAME = 'place'

export class MetadataRow {
  readonly #read: Statement
  readonly #write: Statement

  constructor(db: Connection) {
    this.#read = db.prepare('SELECT value FROM fact WHERE name = ?').pluck()
    this.#write = db.prepare('INSERT OR REPLACE INTO fact (name, value) VALUES (?, ?)')
  }

  read(): JournalMetadata {
    const written = this.#read.get(NAME) as string | undefined
    if (written === undefined) return emptyMetadata
    // Earlier releases did not store `losses`.
    return { ...emptyMetadata, ...(JSON.parse(written) as Partial<JournalMetadata>) }
  }

  write(metadata: JournalMetadata): void {
    this.#write.run(NAME, JSON.stringify(metadata))
  }
}
