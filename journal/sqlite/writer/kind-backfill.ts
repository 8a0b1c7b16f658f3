/**
 * Assigns kinds to rows written by an earlier release, in batches. Until it finishes, lists scan every actor. Progress
 * is stored with each batch, so it resumes after a crash or restore.
 */
import type { Address } from '../../../actors/address.js'
import { isRetrying } from '../../../actors/record.js'
import { unpackRecord } from '../../segment/rows.js'
import type { Connection, Statement } from '../database.js'
import type { KindOf, KindRows } from './kind-rows.js'

/** Takes 1–2 ms, which a concurrent commit has to wait. */
const ROWS = 64

interface OldRow extends Omit<KindOf, 'retrying'> {
  readonly no: number
  readonly kind: number | null
  /** Loaded only if the actor may be waiting for a retry. */
  readonly record: Buffer | null
}

export class KindBackfill {
  readonly #kinds: KindRows
  readonly #from: Statement
  readonly #rows: Statement
  readonly #update: Statement
  readonly #move: Statement
  readonly #end: Statement
  #isDone: boolean

  constructor(db: Connection, kinds: KindRows) {
    this.#kinds = kinds
    this.#from = db.prepare("SELECT value FROM fact WHERE name = 'kinds'").pluck()
    this.#rows = db.prepare(
      `SELECT no, address, status, version, quarantined, value, tags, kind,
         iif(kind IS NULL AND retry_due_at IS NOT NULL, record, NULL) AS record
       FROM actor WHERE address > ? ORDER BY address LIMIT ${ROWS}`,
    )
    this.#update = db.prepare('UPDATE actor SET kind = ?, retrying = ? WHERE no = ?')
    this.#move = db.prepare("UPDATE fact SET value = ? WHERE name = 'kinds'")
    this.#end = db.prepare("DELETE FROM fact WHERE name = 'kinds'")
    this.#isDone = this.#from.get() === undefined
  }

  get isDone(): boolean {
    return this.#isDone
  }

  /** Processes one batch within the caller's transaction. Returns true if it was the last. */
  next(): boolean {
    this.#kinds.makeRoom()
    const from = this.#from.get() as Address
    const rows = this.#rows.all(from) as OldRow[]
    for (const row of rows) {
      if (row.kind !== null) continue
      const retrying = row.record !== null && isRetryingIn(row.record) ? 1 : 0
      this.#update.run(this.#kinds.idOf({ ...row, retrying }), retrying, row.no)
    }
    if (rows.length < ROWS) this.#end.run()
    else this.#move.run(rows.at(-1)!.address)
    return rows.length < ROWS
  }

  ended(): void {
    this.#isDone = true
  }
}

/** Ignores a damaged record, which is reported when the actor is read. */
function isRetryingIn(record: Buffer): boolean {
  try {
    return isRetrying(unpackRecord(record))
  } catch {
    return false
  }
}
