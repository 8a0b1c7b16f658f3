/** The tables that Litestream adds to a database that it replicates. */
import type { Connection } from '../../files/database.ts'

export function dropLitestreamTables(db: Connection): void {
  db.exec('DROP TABLE IF EXISTS _litestream_seq; DROP TABLE IF EXISTS _litestream_lock')
}

/** A number that each of Litestream's WAL checkpoints raises. */
export function litestreamWrites(db: Connection): number | undefined {
  if (!db.has("SELECT 1 FROM sqlite_schema WHERE name = '_litestream_seq'")) return undefined
  return db.value('SELECT seq FROM _litestream_seq')
}
