/**
 * Writes the tables of blobs, within the caller's transaction: their bytes, and in `blob_hold` which actors and dead
 * letters refer to them. References are derived from the bytes of commits, so every copy of a journal has the same
 * ones.
 *
 * A blob that was written or touched also has a **timed hold**: a row of `blob_hold` whose address is empty. Its column
 * `letter`, otherwise the id of a dead letter, is the time at which the hold ends, so the primary key orders these
 * holds.
 *
 * Invariant: `expires_at` of a blob is NULL only while a row refers to it, or a restored command has yet to name it.
 * From its `expires_at` on, a blob is a candidate, which blob-table.ts deletes if nothing refers to it. 0 makes it a
 * candidate at once.
 */
import { blobHashesIn } from '#actors/codec/blob.ts'
import type { Connection } from '../../files/database.ts'
import { blobReferencesIn } from '../memtable/blob-references.ts'
import type { MemTable } from '../memtable/memtable.ts'
import { IN_FAMILY } from '../tables/actor-table.ts'

export type BlobJob =
  | { readonly op: 'chunk'; readonly hash: string; readonly number: number; readonly bytes: Uint8Array }
  /** Sent twice for a new blob: with a null `size` before the first chunk, and with the size after the last. */
  | { readonly op: 'put'; readonly hash: string; readonly size: number | null; readonly expiresAt: number }
  /** Ends the blob's candidacy for deletion, provided that a row refers to it. */
  | { readonly op: 'keep'; readonly hash: string }
  | { readonly op: 'delete'; readonly hash: string }
  | { readonly op: 'hold'; readonly hash: string; readonly until: string }
  /** Removes the timed holds that have ended. */
  | { readonly op: 'expire'; readonly until: string }
  /** Removes the timed holds of blobs that no actor refers to, except uploads from outside that wait for their command. */
  | { readonly op: 'erase'; readonly now: number }

/** A time as the `letter` of a timed hold. */
export function holdTime(ms: number): string {
  return String(Math.min(Math.max(0, Math.floor(ms)), Number.MAX_SAFE_INTEGER)).padStart(16, '0')
}

const JOB_SQL: Readonly<Record<BlobJob['op'], string>> = {
  chunk: 'INSERT OR REPLACE INTO blob_chunk (hash, number, bytes) VALUES (@hash, @number, @bytes)',
  put: 'INSERT OR REPLACE INTO blob (hash, size, expires_at) VALUES (@hash, @size, @expiresAt)',
  keep: 'UPDATE blob SET expires_at = NULL WHERE hash = @hash AND EXISTS (SELECT 1 FROM blob_hold WHERE hash = @hash)',
  delete: 'DELETE FROM blob WHERE hash = @hash',
  hold: "INSERT OR IGNORE INTO blob_hold (address, letter, hash, seq) VALUES ('', @until, @hash, 0)",
  expire: "DELETE FROM blob_hold WHERE address = '' AND letter <= @until",
  erase: `DELETE FROM blob_hold AS timed WHERE address = ''
    AND NOT EXISTS (SELECT 1 FROM blob_hold WHERE hash = timed.hash AND address > '')
    AND NOT EXISTS (SELECT 1 FROM blob WHERE hash = timed.hash AND expires_at > @now)`,
}

export function runBlobJob(db: Connection, job: BlobJob): number {
  if (job.op === 'delete') db.run('DELETE FROM blob_chunk WHERE hash = ?', job.hash)
  return db.run(JOB_SQL[job.op], job).changes
}

/** Call before the memtable's dead letters are deleted, which releases their references. */
export function writeBlobReferences(db: Connection, memTable: MemTable): void {
  const hasReferences = () => db.has('SELECT 1 FROM blob_hold LIMIT 1')
  if (memTable.removed.size > 0 && hasReferences())
    for (const root of memTable.removed.keys()) db.run(`DELETE FROM blob_hold WHERE ${IN_FAMILY}`, { root })
  const insert = `INSERT INTO blob_hold (address, letter, hash, seq) VALUES (@address, @letter, @hash, @seq)
    ON CONFLICT DO UPDATE SET seq = excluded.seq WHERE excluded.seq > seq`
  // If the same memtable removes the actor, its reference is not stored, and the blob becomes a candidate.
  for (const reference of memTable.segments.flatMap(blobReferencesIn))
    if (!memTable.removes(reference.address, reference.position)) db.run(insert, reference)
    else db.run('UPDATE blob SET expires_at = 0 WHERE hash = ?', reference.hash)
  if (memTable.bases.size === 0 || !hasReferences()) return
  // Where a history was pruned, release the blobs that only pruned entries name. The base is the record after the last
  // pruned entry. The present record follows from the base and the later entries, so it names no other blobs.
  const releasePruned = `DELETE FROM blob_hold WHERE address = ? AND letter = '' AND seq <= ?
    AND hash NOT IN (SELECT value FROM json_each(?))`
  for (const address of memTable.bases.keys()) {
    const base = memTable.historyBaseOf(address)
    if (base !== undefined)
      db.run(releasePruned, address, base.seq, JSON.stringify(blobHashesIn(base.record)))
  }
}

/**
 * Brings a compaction's copy up to date with the blobs and timed holds that were written since it was made. No blob was
 * deleted meanwhile, and each write gets a new `no`, so the rows after the copy's highest `no` are all that it lacks.
 */
export function copyNewBlobs(source: Connection, copy: Connection): void {
  for (const table of ['blob_chunk', 'blob']) {
    const after = copy.value(`SELECT coalesce(max(no), 0) FROM ${table}`)
    const insert = copy.prepare(`INSERT OR REPLACE INTO ${table} VALUES (?, ?, ?, ?)`)
    for (const row of source.prepare(`SELECT * FROM ${table} WHERE no > ?`).raw().iterate(after))
      insert.run(row)
  }
  const last = copy.value("SELECT coalesce(max(letter), '') FROM blob_hold WHERE address = ''")
  const holds = "SELECT hash, letter AS until FROM blob_hold WHERE address = '' AND letter >= ?"
  for (const hold of source.iterate<object>(holds, last)) copy.run(JOB_SQL.hold, hold)
}
