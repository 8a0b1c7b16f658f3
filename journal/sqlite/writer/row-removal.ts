/**
 * Deletes the rows of removed actors and of pruned history, a bounded part with each call, in the caller's transaction.
 * The positions of their entries are queued for segment-cleaner.ts.
 *
 * Invariant: repeating a memtable from its start, as after a crash, leaves the same rows.
 */
import { crc32 } from 'node:zlib'
import type { Address } from '#actors/model/address.ts'
import type { Connection } from '../../files/database.ts'
import type { KeptRecord, MemTable, MemTableActor } from '../memtable/memtable.ts'
import type { PageEntry, PageRow } from '../query/history.ts'
import { IN_FAMILY, inFamilies, rowNumberOf } from '../tables/actor-table.ts'
import { takeDetachedEvents } from '../tables/facts.ts'

/** Limits of one call. */
const ROOTS_MAX = 32
const ACTORS_MAX = 64
const ENTRIES_MAX = 256

/** A bounded part of a materialization, which is called until it is done. */
export type Step = () => StepResult

interface StepResult {
  /** The entries and actors that the call has handled. */
  readonly rows: number
  readonly isDone: boolean
}

interface ActorPage extends PageRow {
  readonly rowid: number
  readonly actor: number
}

const IN_LIST = 'IN (SELECT value FROM json_each(?))'

export class RowRemoval {
  readonly #db: Connection

  constructor(db: Connection) {
    this.#db = db
  }

  /** To be done before the memtable's actors are written, since a removed address may be in use again. */
  removals(memTable: MemTable): Step[] {
    const roots = [...memTable.removed.keys()]
    // The entries that a removed actor has in this memtable are in no page, so they are queued from the memtable.
    const steps: Step[] = memTable.removedActors().map(actor => () => this.#queueFromMemTable(actor))
    for (let at = 0; at < roots.length; at += ROOTS_MAX)
      steps.push(() => this.#remove(roots.slice(at, at + ROOTS_MAX), memTable.segments[0]!.first))
    if (memTable.erasure > 0) steps.push(() => this.#queueDetachedEvents(roots))
    return steps
  }

  /** To be done after the memtable's actors are written. */
  prunings(memTable: MemTable): Step[] {
    // A base is an actor's record after its last pruned entry. It is undefined if the actor was removed since.
    return [...memTable.bases.keys()].flatMap(address => {
      const base = memTable.historyBaseOf(address)
      return base === undefined ? [] : () => this.#prune(address, base)
    })
  }

  /** Queues the published events of erased roots that belong to no history, which a restore can leave in a journal. */
  #queueDetachedEvents(roots: readonly Address[]): StepResult {
    const positions = roots.flatMap(root => takeDetachedEvents(this.#db, root))
    this.#queue(positions)
    return { rows: positions.length, isDone: true }
  }

  #queueFromMemTable(actor: MemTableActor): StepResult {
    this.#queue(actor.entries().map(({ segment, index }) => segment.first + index))
    return { rows: actor.entryCount, isDone: true }
  }

  /**
   * @param before first position of the memtable. Later entries in the table are left from a crash, and may belong to a
   *   new actor.
   */
  #remove(roots: readonly Address[], before: number): StepResult {
    const db = this.#db
    const families = `SELECT no FROM ${inFamilies('actor')} LIMIT ${ACTORS_MAX}`
    const numbers = db.values<number>(families, JSON.stringify(roots))
    // The actors' rows are deleted last, since a repeated call finds the remaining pages through them.
    const entries = this.#deleteEntries(numbers, Number.MAX_SAFE_INTEGER, before)
    if (!entries.isDone) return entries
    for (const rows of ['snapshot WHERE actor', 'history_base WHERE actor', 'actor WHERE no'])
      db.run(`DELETE FROM ${rows} ${IN_LIST}`, JSON.stringify(numbers))
    if (db.has('SELECT 1 FROM dead_letter LIMIT 1'))
      for (const root of roots) db.run(`DELETE FROM dead_letter WHERE ${IN_FAMILY}`, { root })
    return { rows: entries.rows + numbers.length, isDone: numbers.length < ACTORS_MAX }
  }

  #prune(address: Address, { seq, record }: KeptRecord): StepResult {
    const no = rowNumberOf(this.#db, address)
    if (no === undefined) return { rows: 0, isDone: true }
    const entries = this.#deleteEntries([no], seq, Number.POSITIVE_INFINITY)
    if (!entries.isDone) return entries
    // The base is stored only if the history here continues right after it. In a journal that was created from a
    // checkpoint, the history may begin later than that of the member that has pruned it.
    const writeBase = `INSERT OR REPLACE INTO history_base SELECT @no, @seq, @checksum, @record
      WHERE EXISTS (SELECT 1 FROM page WHERE actor = @no AND seq = @seq + 1)`
    this.#db.run(writeBase, { no, seq, checksum: crc32(record), record })
    this.#db.run('DELETE FROM snapshot WHERE actor = ? AND seq <= ?', no, seq)
    return entries
  }

  /**
   * Deletes about `ENTRIES_MAX` of these actors' entries up to a seq from their pages. A page that also has later
   * entries is written again with only those.
   * @param before only positions below this are queued for removal from their segments.
   */
  #deleteEntries(actors: readonly number[], upToSeq: number, before: number): StepResult {
    const pages: ActorPage[] = []
    let rows = 0
    const select = `SELECT rowid, actor, seq, last, entries FROM page WHERE actor ${IN_LIST} AND seq <= ?`
    for (const page of this.#db.iterate<ActorPage>(select, JSON.stringify(actors), upToSeq)) {
      pages.push(page)
      rows += page.last - page.seq + 1
      if (rows >= ENTRIES_MAX) break
    }
    this.#db.run(`DELETE FROM page WHERE rowid ${IN_LIST}`, JSON.stringify(pages.map(page => page.rowid)))
    // After a crash the shortened page of the first try may be there too.
    const write = `INSERT INTO page (actor, seq, last, entries) VALUES (?, ?, ?, ?)
      ON CONFLICT DO UPDATE SET last = excluded.last, entries = excluded.entries WHERE excluded.last > last`
    const positions: number[] = []
    for (const page of pages) {
      const entries = JSON.parse(page.entries) as PageEntry[]
      for (const [seq, position] of entries) if (seq <= upToSeq && position < before) positions.push(position)
      const kept = entries.filter(([seq]) => seq > upToSeq)
      if (kept.length > 0) this.#db.run(write, page.actor, kept[0]![0], page.last, JSON.stringify(kept))
    }
    this.#queue(positions)
    return { rows, isDone: rows < ENTRIES_MAX }
  }

  #queue(positions: readonly number[]): void {
    this.#db.run(
      'INSERT OR IGNORE INTO removed_entry SELECT value FROM json_each(?)',
      JSON.stringify(positions),
    )
  }
}
