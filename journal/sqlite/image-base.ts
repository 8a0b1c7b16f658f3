/** In a journal created from an image, the hash chain starts after the image's last materialized commit. */
import type { Connection } from './database.js'

const NAME = 'image'

/** The number of that commit; 0 if the chain is complete. */
export function readImageBase(db: Connection): number {
  return (db.prepare('SELECT value FROM fact WHERE name = ?').pluck().get(NAME) as number | undefined) ?? 0
}

export function writeImageBase(db: Connection, number: number): void {
  db.prepare('INSERT OR REPLACE INTO fact (name, value) VALUES (?, ?)').run(NAME, number)
}
