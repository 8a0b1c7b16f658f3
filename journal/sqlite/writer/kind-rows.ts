/**
 * Assigns kinds to actor rows. A kind is a combination of the columns that lists filter by, shared by many actors.
 * Triggers maintain the count of each kind (schema.ts).
 *
 * Invariants: every cached kind is in the database, so a rollback must clear the cache. There are at most
 * `KINDS_MAX` kinds, plus catch-all kinds that match any state, per type, version and status.
 */
import type { Address } from '#actors/model/address.ts'
import { required } from '#actors/util/invariant.ts'
import type { Connection } from '../../files/database.ts'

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
  readonly #db: Connection
  /** Keyed by `nameOf`. */
  #ids: Map<string, number> | undefined
  /** Calls left until the next scan for unused kinds. */
  #skips = 0

  constructor(db: Connection) {
    this.#db = db
  }

  /** Wraps each transaction that assigns kinds. */
  forgetOnRollback<Result>(transaction: () => Result): Result {
    try {
      return transaction()
    } catch (error) {
      this.#ids = undefined
      throw error
    }
  }

  /**
   * Deletes unused kinds once there are too many. Call it before building rows, not in between: a kind that they are
   * about to use may still have a count of 0.
   */
  deleteUnusedIfFull(): void {
    if (this.#ids === undefined || this.#ids.size < KINDS_MAX || this.#skips-- > 0) return
    if (this.#db.run('DELETE FROM actor_kind WHERE count = 0').changes > 0) this.#ids = undefined
    this.#skips = SKIPS
  }

  /** Returns the id of an actor's kind, and inserts the kind's row if there is none. */
  ensureId(of: KindOf): number {
    const { address, status, version, quarantined, retrying, value, tags } = of
    const typeEnd = address.indexOf('/')
    const type = address.slice(0, typeEnd)
    const root = address.includes('/', typeEnd + 1) ? 0 : 1
    const kind: KindColumns = { type, root, version, status, quarantined, retrying, value, tags }
    this.#ids ??= this.#read()
    const ids = this.#ids
    const id = ids.get(nameOf(kind))
    if (id !== undefined) return id
    const isLong = (value?.length ?? 0) + tags.length > STATE_CHARS_MAX
    if (!isLong && ids.size < KINDS_MAX) return this.#add(ids, kind)
    const ofAnyState = { ...kind, value: null, tags: null }
    return ids.get(nameOf(ofAnyState)) ?? this.#add(ids, ofAnyState)
  }

  #add(ids: Map<string, number>, kind: KindColumns): number {
    const sql = `INSERT INTO actor_kind (type, root, version, status, quarantined, retrying, value, tags)
      VALUES (@type, @root, @version, @status, @quarantined, @retrying, @value, @tags) RETURNING id`
    const id = required(this.#db.value<number>(sql, kind), 'an inserted kind has an id')
    ids.set(nameOf(kind), id)
    return id
  }

  #read(): Map<string, number> {
    const rows = this.#db.all<KindColumns & { readonly id: number }>('SELECT * FROM actor_kind')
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
