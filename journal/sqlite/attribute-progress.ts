/** Progress of the attribute backfill, stored as one `fact` row per type and version. */
import type { AttributesEntered } from '../../actors/journal.js'
import type { Connection, Statement } from './database.js'

export class AttributeProgress {
  readonly #read: Statement
  readonly #write: Statement

  constructor(db: Connection) {
    this.#read = db.prepare('SELECT value FROM fact WHERE name = ?').pluck()
    this.#write = db.prepare('INSERT OR REPLACE INTO fact (name, value) VALUES (?, ?)')
  }

  read(type: string, version: string): AttributesEntered | undefined {
    const written = this.#read.get(nameOf(type, version)) as string | undefined
    if (written === undefined) return undefined
    const { by, to } = JSON.parse(written) as AttributesEntered
    return { by, to }
  }

  write(type: string, version: string, entered: AttributesEntered): void {
    this.#write.run(nameOf(type, version), JSON.stringify(entered))
  }
}

function nameOf(type: string, version: string): string {
  return `attributes ${type}@${version}`
}
