/**
 * Assigns kinds to actor rows. A kind is a combination of the columns that lists filter by, shared by many actors.
 * Triggers maintain the count of each kind (schema.ts).
 *
 * Invariants: every cached kind is in the database, so `forget` must be called after a rollback. There are at most
 * `KINDS_MAX` kinds, plus catch-all kinds that match any state, per type, version and status.
 */
import type { Address } from '../../../actors/model/address.js'
import { isRetrying } from '../../../actors/model/record.js'
import type { Connection, Statement } from '../../files/database.js'
import { unpackRecord } from '../../segment/rows.js'

/** Bounded because every query reads all kinds. */
const KINDS_MAX = 4_096
/** An actor with a longer value and tags gets a catch-all kind. */
const STATE_CHARS_MAX = 1_000
/** Calls between two scans for unused kinds. A scan costs as much as writing several rows. */
const SKIPS = 1_000

/** The columns that determine an actor's kind. */
export interface KindOf {
  readonly address: Address
  readonly status: string
  readonly version: string
  readonly quarantined: 0 | 1
  readonly retrying: 0 | 1
  /** JSON. */
  readonly value: string | null
  readonly tags: string
}

export class KindRows {
  readonly #all: Statement
  readonly #insert: Statement
  readonly #dropUnused: Statement
  /** Keyed by `nameOf`. */
  #ids: Map<string, number> | undefined
  /** Calls left until the next scan for unused kinds. */
  #skips = 0

  constructor(db: Connection) {
    this.#all = db.prepare('SELECT * FROM actor_kind')
    this.#insert = db
      .prepare(
        `INSERT INTO actor_kind (type, root, version, status, quarantined, retrying, value, tags)
         VALUES (@type, @root, @version, @status, @quarantined, @retrying, @value, @tags) RETURNING id`,
      )
      .pluck()
    this.#dropUnused = db.prepare('DELETE FROM actor_kind WHERE count = 0')
  }

  /** Clears the cache after a rollback. */
  forget(): void {
    this.#ids = undefined
  }

  /**
   * Deletes unused kinds once there are too many. Call it before building rows, not in between: a kind that they are
   * about to use may still have a count of 0.
   */
  makeSpace(): void {
    if (this.#ids === undefined || this.#ids.size < KINDS_MAX || this.#skips-- > 0) return
    if (this.#dropUnused.run().changes > 0) this.#ids = undefined
    this.#skips = SKIPS
  }

  idOf(of: KindOf): number {
    const { address, status, version, quarantined, retrying, value, tags } = of
    const typeEnd = address.indexOf('/')
    const type = address.slice(0, typeEnd)
    const root = address.includes('/', typeEnd + 1) ? 0 : 1
    const kind: KindColumns = { type, root, version, status, quarantined, retrying, value, tags }
    const name = nameOf(kind)
    this.#ids ??= this.#read()
    return this.#ids.get(name) ?? this.#added(name, kind)
  }

  #added(name: string, kind: KindColumns): number {
    const isLong = (kind.value?.length ?? 0) + (kind.tags?.length ?? 0) > STATE_CHARS_MAX
    if (!isLong && this.#ids!.size < KINDS_MAX) return this.#write(name, kind)
    const ofAnyState = { ...kind, value: null, tags: null }
    const nameOfAny = nameOf(ofAnyState)
    return this.#ids!.get(nameOfAny) ?? this.#write(nameOfAny, ofAnyState)
  }

  #write(name: string, kind: KindColumns): number {
    const id = this.#insert.get(kind) as number
    this.#ids!.set(name, id)
    return id
  }

  #read(): Map<string, number> {
    const rows = this.#all.all() as (KindColumns & { readonly id: number })[]
    return new Map(rows.map(({ id, ...kind }) => [nameOf(kind), id]))
  }
}

interface KindColumns extends Omit<KindOf, 'address' | 'tags'> {
  readonly type: string
  readonly root: 0 | 1
  /** Null for a catch-all kind. */
  readonly tags: string | null
}

function nameOf({ type, root, quarantined, retrying, status, version, value, tags }: KindColumns): string {
  return `${type}/${root}${quarantined}${retrying}${status}/${version}/${value}${tags}`
}

/** Takes 1–2 ms, which a concurrent commit has to wait. */
const ROWS = 64

interface OldRow extends Omit<KindOf, 'retrying'> {
  readonly no: number
  readonly kind: number | null
  /** Loaded only if the actor may be waiting for a retry. */
  readonly record: Buffer | null
}

/**
 * Assigns kinds to rows written by an earlier release, in batches. Until it finishes, lists scan every actor. Progress
 * is stored with each batch, so it resumes after a crash or restore.
 */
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
    this.#kinds.makeSpace()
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
