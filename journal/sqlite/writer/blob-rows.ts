/**
 * Writes the tables of blobs, within the caller's transaction: their bytes, and which actors hold them. Holds are derived from the bytes of
 * commits, so every copy of a journal has the same ones.
 *
 * Invariant: `expires_at` of a blob is NULL only while a row holds it, or a restored command has yet to name it. Other blobs are candidates for collection (blob-table.ts).
 */
import { blobHashesIn } from '../../../actors/codec/blob.js'
import type { Connection, Statement } from '../../files/database.js'
import { blobHoldsIn } from '../memtable/blob-holds.js'
import type { MemTable } from '../memtable/memtable.js'

export type BlobTask =
  | { readonly op: 'chunk'; readonly hash: string; readonly number: number; readonly bytes: Uint8Array }
  /** Before the first chunk without a size; after the last with it. */
  | { readonly op: 'put'; readonly hash: string; readonly size: number | null; readonly expiresAt: number }
  /** No longer a candidate, if a row holds it. */
  | { readonly op: 'keep'; readonly hash: string }
  | { readonly op: 'delete'; readonly hash: string }

export class BlobRows {
  readonly #tasks: Readonly<Record<BlobTask['op'], Statement>>
  readonly #deleteChunks: Statement
  readonly #hold: Statement
  readonly #hasHolds: Statement
  readonly #releaseFamily: Statement
  readonly #releasePruned: Statement
  readonly #expire: Statement

  constructor(db: Connection) {
    this.#tasks = {
      chunk: db.prepare(
        'INSERT OR REPLACE INTO blob_chunk (hash, number, bytes) VALUES (@hash, @number, @bytes)',
      ),
      put: db.prepare(
        'INSERT OR REPLACE INTO blob (hash, size, expires_at) VALUES (@hash, @size, @expiresAt)',
      ),
      keep: db.prepare(
        'UPDATE blob SET expires_at = NULL WHERE hash = @hash AND EXISTS (SELECT 1 FROM blob_hold WHERE hash = @hash)',
      ),
      delete: db.prepare('DELETE FROM blob WHERE hash = @hash'),
    }
    this.#deleteChunks = db.prepare('DELETE FROM blob_chunk WHERE hash = ?')
    this.#hold = db.prepare(
      `INSERT INTO blob_hold (address, letter, hash, seq) VALUES (@address, @letter, @hash, @seq)
       ON CONFLICT DO UPDATE SET seq = excluded.seq WHERE excluded.seq > seq`,
    )
    this.#hasHolds = db.prepare('SELECT 1 FROM blob_hold LIMIT 1')
    this.#releaseFamily = db.prepare(`DELETE FROM blob_hold WHERE ${IN_FAMILY}`)
    this.#releasePruned = db.prepare(
      `DELETE FROM blob_hold WHERE address = ? AND letter = '' AND seq <= ?
       AND hash NOT IN (SELECT value FROM json_each(?))`,
    )
    this.#expire = db.prepare('UPDATE blob SET expires_at = 0 WHERE hash = ?')
  }

  run(task: BlobTask): number {
    if (task.op === 'delete') this.#deleteChunks.run(task.hash)
    return this.#tasks[task.op].run(task).changes
  }

  /** Call before the memtable's dead letters are deleted, which releases their holds. */
  materialize(memTable: MemTable): void {
    if (memTable.removed.size > 0 && this.#hasHolds.get() !== undefined)
      for (const root of memTable.removed.keys()) this.#releaseFamily.run({ root })
    for (const hold of memTable.segments.flatMap(blobHoldsIn))
      if (memTable.removes(hold.address, hold.position)) this.#expire.run(hold.hash)
      else this.#hold.run(hold)
    if (memTable.bases.size === 0 || this.#hasHolds.get() === undefined) return
    // The record is a fold of the base and the later entries, so it names no other blobs than they do.
    for (const address of memTable.bases.keys()) {
      const base = memTable.baseOf(address)
      if (base !== undefined)
        this.#releasePruned.run(address, base.seq, JSON.stringify(blobHashesIn(base.record)))
    }
  }
}

/** '0' follows '/' in ASCII, so the range contains all descendants. */
export const IN_FAMILY = "(address = @root OR (address > @root || '/' AND address < @root || '0'))"

/** Copies the blobs that were written since a copy was made. None was deleted meanwhile, and each write has a new `no`. */
export function copyNewBlobs(source: Connection, copy: Connection): void {
  for (const table of ['blob_chunk', 'blob']) {
    const after = copy.prepare(`SELECT coalesce(max(no), 0) FROM ${table}`).pluck().get()
    const insert = copy.prepare(`INSERT OR REPLACE INTO ${table} VALUES (?, ?, ?, ?)`)
    for (const row of source.prepare(`SELECT * FROM ${table} WHERE no > ?`).raw().iterate(after))
      insert.run(row)
  }
}
