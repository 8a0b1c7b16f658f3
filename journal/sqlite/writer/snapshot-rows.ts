/** Writes an actor's new snapshots, and deletes the rows of those that are no longer kept (common/snapshots.ts). */

import { crc32 } from 'node:zlib'
import { keptSnapshots, type SnapshotHead } from '../../common/snapshots.ts'
import type { Connection } from '../../files/database.ts'
import { recordHead } from '../../segment/heads.ts'
import type { KeptSnapshot } from '../memtable/memtable.ts'
import { recordIn, type StoredRow } from '../tables/actor-table.ts'

/** @param no the number of the actor's row */
export function writeSnapshots(db: Connection, no: number, added: readonly KeptSnapshot[]): void {
  const insert = 'INSERT OR REPLACE INTO snapshot (actor, seq, checksum, record) VALUES (?, ?, ?, ?)'
  for (const { seq, record } of added) db.run(insert, no, seq, crc32(record), record)
  const seqs = db.values<number>('SELECT seq FROM snapshot WHERE actor = ? ORDER BY seq', no)
  const all = seqs.map(seq => new SnapshotRow(db, no, seq))
  const kept = new Set(keptSnapshots(all, added.at(-1)?.keep))
  for (const snapshot of all)
    if (!kept.has(snapshot)) db.run('DELETE FROM snapshot WHERE actor = ? AND seq = ?', no, snapshot.seq)
}

/** Only `keep.ms` needs the time of a snapshot, which must be read from its record. So it is read on demand. */
class SnapshotRow implements SnapshotHead {
  readonly seq: number
  readonly #db: Connection
  readonly #no: number
  #at: number | undefined

  constructor(db: Connection, no: number, seq: number) {
    this.seq = seq
    this.#db = db
    this.#no = no
  }

  get at(): number {
    if (this.#at !== undefined) return this.#at
    const sql = 'SELECT seq, checksum, record FROM snapshot WHERE actor = ? AND seq = ?'
    const bytes = recordIn(this.#db.get(sql, this.#no, this.seq) as StoredRow)
    this.#at = bytes === undefined ? 0 : recordHead(bytes).at
    return this.#at
  }
}
