/**
 * Assigns kinds to actor rows. A kind is a combination of the columns that lists filter by, shared by many actors.
 * Triggers maintain the count of each kind (schema.ts).
 *
 * Invariants: every cached kind is in the database, so `forget` must be called after a rollback. There are at most
 * `KINDS_MAX` kinds, plus catch-all kinds that match any state, per type, version and status.
 */
import type { Address } from '../../../actors/address.js'
import type { Connection, Statement } from '../database.js'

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
  makeRoom(): void {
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
