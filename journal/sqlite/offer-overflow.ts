/**
 * Keeps the queue positions of attempts that do not fit into a shard's index of queues, sorted by key and rank. They
 * are kept in an in-memory SQLite database, where each takes about 180 bytes outside the heap. None of this is durable:
 * the index is rebuilt from the records.
 */

import type { InvocationToken } from '#actors/model/command.ts'
import { type Connection, openDatabase } from '../files/database.ts'

/** An attempt's place in the line of its key. Lower values go first, then earlier invocations and tasks. */
export interface Place {
  readonly key: string
  readonly priority: number
  /** Since when it waits, in ms since 1970. */
  readonly since: number
  /** The position of the record in which it was first found. */
  readonly offeredIn: number
  readonly token: InvocationToken
}

type Row = Omit<Place, 'key' | 'token'> & Omit<InvocationToken, 'id'>

export type StoredPlace = Omit<Place, 'token'> & { readonly token: Omit<InvocationToken, 'id'> }

const RANK = 'priority, since, offeredIn, epoch, task'
const IS_ATTEMPT = 'actor = ? AND incarnation = ? AND epoch = ? AND task = ? AND attempt = ?'
const INSERT = 'INSERT OR IGNORE INTO place VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)'
const MOVE = `UPDATE place SET key = ?, priority = ? WHERE ${IS_ATTEMPT}`
const DELETE = `DELETE FROM place WHERE ${IS_ATTEMPT}`
/**
 * `|| ''` and `+ 0` change no value. They turn the parameters into expressions, because SQLite compiles a statement
 * again at each call if a plain parameter is its LIMIT, or is searched in an index that is not unique.
 */
const FIRST = `SELECT ${RANK}, actor, incarnation, attempt FROM place WHERE key = ? || '' ORDER BY ${RANK} LIMIT ? + 0`

export class OfferOverflow {
  size = 0
  /** Open only while it has rows. */
  #db: Connection | undefined

  /**
   * Adds an attempt. One that is there already keeps its age, but gets the key and priority, which an upgrade may
   * change.
   */
  add({ key, priority, since, offeredIn, token }: Place): void {
    const { epoch, task, actor, incarnation, attempt } = token
    this.#db ??= create()
    const row = [key, priority, since, offeredIn, epoch, task, actor, incarnation, attempt]
    if (this.#db.run(INSERT, ...row).changes > 0) this.size++
    else this.#db.run(MOVE, key, priority, actor, incarnation, epoch, task, attempt)
  }

  first(key: string, count: number): StoredPlace[] {
    const rows = this.#db?.all<Row>(FIRST, key, count) ?? []
    return rows.map(row => ({
      key,
      priority: row.priority,
      since: row.since,
      offeredIn: row.offeredIn,
      token: row,
    }))
  }

  remove({ token: { actor, incarnation, epoch, task, attempt } }: StoredPlace): void {
    this.size -= this.#db?.run(DELETE, actor, incarnation, epoch, task, attempt).changes ?? 0
    if (this.size > 0) return
    this.#db?.close()
    this.#db = undefined
  }
}

function create(): Connection {
  const db = openDatabase(':memory:', {})
  // One transaction that never ends: each further one would copy the pages that it changes.
  db.exec(`
    BEGIN;
    CREATE TABLE place (
      key TEXT, priority NUMERIC, since NUMERIC, offeredIn INTEGER, epoch INTEGER, task INTEGER,
      actor TEXT, incarnation INTEGER, attempt INTEGER,
      PRIMARY KEY (actor, incarnation, epoch, task, attempt)
    ) WITHOUT ROWID;
    CREATE INDEX line ON place (key, ${RANK})`)
  return db
}
