/**
 * Deletes the rows of removed actors and of pruned history, a bounded part with each call, in the caller's transaction.
 * The positions of their entries are queued for segment-cleaner.ts.
 *
 * Invariant: repeating a memtable from its start, as after a crash, leaves the same rows.
 */
import { crc32 } from 'node:zlib'
import { encode, toJson } from '../../../actors/codec/codec.js'
import type { Address } from '../../../actors/model/address.js'
import type { StoredDeadLetter } from '../../../actors/ports/journal.js'
import { deadLetterLocation } from '../../common/query.js'
import type { Connection, Statement } from '../../files/database.js'
import { deadLetterRow } from '../../segment/rows.js'
import type { KeptRecord, MemTable, MemTableActor } from '../memtable/memtable.js'
import type { PageEntry, PageRow } from '../query/history.js'
import { inFamilies } from '../tables/actor-table.js'
import { DetachedEvents } from '../tables/facts.js'

/** Limits of one call. */
const ROOTS_MAX = 32
const ACTORS_MAX = 64
const ENTRIES_MAX = 256

/** Called until it is done. `rows` counts the entries and actors that the call has handled. */
export type RemovalStep = () => { readonly rows: number; readonly isDone: boolean }

interface ActorPage extends PageRow {
  readonly rowid: number
  readonly actor: number
}

const IN_LIST = 'IN (SELECT value FROM json_each(?))'

export class RowRemoval {
  readonly #letters: LetterRows
  readonly #detachedEvents: DetachedEvents
  readonly #number: Statement
  readonly #families: Statement
  readonly #pages: Statement
  readonly #deletePages: Statement
  readonly #writePage: Statement
  readonly #queue: Statement
  readonly #writeBase: Statement
  readonly #deleteSnapshots: Statement
  readonly #deleteActors: readonly Statement[]
  readonly #hasLetters: Statement

  constructor(db: Connection, letters: LetterRows) {
    this.#letters = letters
    this.#detachedEvents = new DetachedEvents(db)
    this.#number = db.prepare('SELECT no FROM actor WHERE address = ?').pluck()
    this.#families = db.prepare(`SELECT no FROM ${inFamilies('actor')} LIMIT ${ACTORS_MAX}`).pluck()
    this.#pages = db.prepare(
      `SELECT rowid, actor, seq, last, entries FROM page WHERE actor ${IN_LIST} AND seq <= ?`,
    )
    this.#deletePages = db.prepare(`DELETE FROM page WHERE rowid ${IN_LIST}`)
    // After a crash the shortened page of the first try may be there too.
    this.#writePage = db.prepare(
      `INSERT INTO page (actor, seq, last, entries) VALUES (?, ?, ?, ?)
       ON CONFLICT DO UPDATE SET last = excluded.last, entries = excluded.entries WHERE excluded.last > last`,
    )
    this.#queue = db.prepare('INSERT OR IGNORE INTO removed_entry SELECT value FROM json_each(?)')
    // In a journal that began with a checkpoint the history may begin later than the owner's.
    this.#writeBase = db.prepare(
      `INSERT OR REPLACE INTO history_base SELECT @no, @seq, @checksum, @record
       WHERE EXISTS (SELECT 1 FROM page WHERE actor = @no AND seq = @seq + 1)`,
    )
    this.#deleteSnapshots = db.prepare('DELETE FROM snapshot WHERE actor = ? AND seq <= ?')
    this.#deleteActors = ['snapshot WHERE actor', 'history_base WHERE actor', 'actor WHERE no'].map(rows =>
      db.prepare(`DELETE FROM ${rows} ${IN_LIST}`),
    )
    this.#hasLetters = db.prepare('SELECT 1 FROM dead_letter LIMIT 1')
  }

  /** To be done before the memtable's actors are written, since a removed address may be in use again. */
  removals(memTable: MemTable): RemovalStep[] {
    const roots = [...memTable.removed.keys()]
    const steps: RemovalStep[] = memTable.removedActors().map(actor => () => this.#queueFromMemTable(actor))
    for (let at = 0; at < roots.length; at += ROOTS_MAX)
      steps.push(() => this.#remove(roots.slice(at, at + ROOTS_MAX), memTable.segments[0]!.first))
    if (memTable.erasure > 0) steps.push(() => this.#queueDetachedEvents(roots))
    return steps
  }

  /** To be done after the memtable's actors are written. */
  prunings(memTable: MemTable): RemovalStep[] {
    return [...memTable.bases.keys()].flatMap(address => {
      const base = memTable.baseOf(address)
      return base === undefined ? [] : () => this.#prune(address, base)
    })
  }

  #queueDetachedEvents(roots: readonly Address[]): ReturnType<RemovalStep> {
    const positions = roots.flatMap(root => this.#detachedEvents.take(root))
    this.#queue.run(JSON.stringify(positions))
    return { rows: positions.length, isDone: true }
  }

  #queueFromMemTable(actor: MemTableActor): ReturnType<RemovalStep> {
    this.#queue.run(JSON.stringify(actor.entries().map(({ segment, index }) => segment.first + index)))
    return { rows: actor.entryCount, isDone: true }
  }

  /**
   * @param before first position of the memtable. Later entries in the table are left from a crash, and may belong to a
   *   new actor.
   */
  #remove(roots: readonly Address[], before: number): ReturnType<RemovalStep> {
    const numbers = this.#families.all(JSON.stringify(roots)) as number[]
    const entries = this.#deleteEntries(numbers, Number.MAX_SAFE_INTEGER, before)
    if (!entries.isDone) return entries
    for (const statement of this.#deleteActors) statement.run(JSON.stringify(numbers))
    if (this.#hasLetters.get() !== undefined) for (const root of roots) this.#letters.deleteFamily(root)
    return { rows: entries.rows + numbers.length, isDone: numbers.length < ACTORS_MAX }
  }

  #prune(address: Address, { seq, record }: KeptRecord): ReturnType<RemovalStep> {
    const no = this.#number.get(address) as number | undefined
    if (no === undefined) return { rows: 0, isDone: true }
    const entries = this.#deleteEntries([no], seq, Number.POSITIVE_INFINITY)
    if (entries.isDone) {
      this.#writeBase.run({ no, seq, checksum: crc32(record), record })
      this.#deleteSnapshots.run(no, seq)
    }
    return entries
  }

  #deleteEntries(actors: readonly number[], upToSeq: number, before: number): ReturnType<RemovalStep> {
    const pages: ActorPage[] = []
    let rows = 0
    for (const page of this.#pages.iterate(JSON.stringify(actors), upToSeq) as Iterable<ActorPage>) {
      pages.push(page)
      rows += page.last - page.seq + 1
      if (rows >= ENTRIES_MAX) break
    }
    this.#deletePages.run(JSON.stringify(pages.map(page => page.rowid)))
    const positions: number[] = []
    for (const page of pages) {
      const entries = JSON.parse(page.entries) as PageEntry[]
      for (const [seq, position] of entries) if (seq <= upToSeq && position < before) positions.push(position)
      const kept = entries.filter(([seq]) => seq > upToSeq)
      if (kept.length > 0) this.#writePage.run(page.actor, kept[0]![0], page.last, JSON.stringify(kept))
    }
    this.#queue.run(JSON.stringify(positions))
    return { rows, isDone: rows < ENTRIES_MAX }
  }
}

/** Inserts and deletes dead letter rows, within the caller's transaction. */
export class LetterRows {
  readonly #insert: Statement
  readonly #delete: Statement
  readonly #deleteFamily: Statement

  constructor(db: Connection) {
    this.#insert = db.prepare(
      `INSERT OR REPLACE INTO dead_letter (segment, ordinal, position, address, at, command, error, bytes)
       VALUES (@commit, @ordinal, @position, @address, @at, @command, @error, @bytes)`,
    )
    this.#delete = db.prepare('DELETE FROM dead_letter WHERE segment = @commit AND ordinal = @ordinal')
    // '0' follows '/' in ASCII, so the range contains all descendants.
    this.#deleteFamily = db.prepare(
      `DELETE FROM dead_letter WHERE address = @address OR (address > @address || '/' AND address < @address || '0')`,
    )
  }

  insert({ id, ...letter }: StoredDeadLetter): void {
    const { position, at, command, error } = letter
    this.#insert.run({
      ...deadLetterLocation(id)!,
      position,
      address: command.target,
      at,
      command: toJson(command),
      error: toJson(error),
      bytes: encode(deadLetterRow.pack(letter)),
    })
  }

  delete(id: string): void {
    this.#delete.run(deadLetterLocation(id)!)
  }

  /** Deletes the letters of an actor and its descendants. */
  deleteFamily(address: Address): void {
    this.#deleteFamily.run({ address })
  }
}
