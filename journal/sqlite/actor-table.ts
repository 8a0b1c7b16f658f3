/**
 * Settled actors: their records, each with its checksum, and the lists that are asked without opening them.
 *
 * Invariant: a record that does not match its checksum is never given out; it is reported, and an older
 * persisted snapshot takes its place, said to be stale.
 */

import { crc32 } from 'node:zlib'
import { type Address, decodeToken, encodeToken, idOf } from '../../actors/address.js'
import { SetupError } from '../../actors/errors.js'
import type { ActorCount, EndedActor, ListedActor, StoredRecord } from '../../actors/journal.js'
import type { ActorRecord } from '../../actors/record.js'
import { type LetterPlace, letterId } from '../letter-id.js'
import { listedActor } from '../query.js'
import { unpackRecord } from '../segment/rows.js'
import { MILESTONE_ENTRIES, SNAPSHOTS_KEPT } from '../snapshots.js'
import { readAttributes } from './attribute-text.js'
import { type Connection, type Statement, statementCache } from './database.js'

/** Something found damaged and worked around. */
export interface Damage {
  readonly what: 'record' | 'snapshot' | 'high-water' | 'segment' | 'compaction'
  readonly address?: Address
  readonly seq?: number
  readonly reason: string
}

/** One that owes work; its record is opened when it is asked for. */
export interface OwingRow {
  readonly address: Address
  /** @throws SetupError `JournalCorrupt` when no copy of it is whole */
  read(): StoredRecord
}

/** What roots are counted by. */
export type ActorKind = Omit<ActorCount, 'count'>

interface ListedRow extends Pick<ListedActor, 'address' | 'status' | 'version' | 'seq' | 'at'> {
  readonly value: string | null
  readonly tags: string
  readonly quarantined: 0 | 1
  readonly retrying: 0 | 1
  readonly attributes: string | null
}

interface StoredRow {
  readonly seq: number
  readonly checksum: number
  readonly record: Buffer
}

interface RecordRow extends StoredRow {
  readonly no: number
}

const EVERY_SNAPSHOT = { before: Number.MAX_SAFE_INTEGER, newest: SNAPSHOTS_KEPT }
/** `hidden` is a function of ours: whether a newer commit than the rows has the actor. */
const VISIBLE = 'NOT hidden(address)'
/** An address with nothing below its key. */
const IS_ROOT = "instr(substr(address, instr(address, '/') + 1), '/') = 0"

/** The rows of a table that are of some roots or their children. Takes the roots as a JSON array; '0' follows '/' in ASCII. */
export function inFamilies(table: string): string {
  return `json_each(?) AS root CROSS JOIN ${table} ON address = root.value
    OR (address > root.value || '/' AND address < root.value || '0')`
}

export class ActorTable {
  readonly #file: string
  readonly #report: (damage: Damage) => void
  readonly #record: Statement
  readonly #snapshots: Statement
  readonly #lastSeq: Statement
  readonly #owing: Statement
  readonly #addresses: Statement
  readonly #newest: Statement
  readonly #listed: Statement
  /** One a shape of query: a handful. */
  readonly #prepare: (sql: string) => Statement

  constructor(db: Connection, file: string, report: (damage: Damage) => void) {
    this.#prepare = statementCache(db)
    this.#file = file
    this.#report = report
    this.#record = db.prepare('SELECT no, seq, checksum, record FROM actor WHERE address = ?')
    this.#snapshots = db.prepare(
      `WITH kept AS (SELECT seq, checksum, record FROM snapshot
         WHERE actor = (SELECT no FROM actor WHERE address = @address) AND seq < @before)
       SELECT seq, checksum, record FROM kept
       WHERE seq <= @seq AND (seq >= ${MILESTONE_ENTRIES}
         OR (SELECT count(*) FROM kept AS newer WHERE newer.seq > kept.seq) < @newest)
       ORDER BY seq DESC LIMIT ${SNAPSHOTS_KEPT}`,
    )
    this.#lastSeq = db.prepare('SELECT last FROM page WHERE actor = ? ORDER BY seq DESC LIMIT 1').pluck()
    this.#owing = db.prepare(
      'SELECT no, address, seq, checksum, record FROM actor WHERE owes = 1 AND address > ? ORDER BY address LIMIT ?',
    )
    this.#addresses = db
      .prepare('SELECT address FROM actor WHERE address > ? ORDER BY address LIMIT ?')
      .pluck()
    this.#newest = db.prepare('SELECT max(no) FROM actor').pluck()
    this.#listed = db.prepare(
      `SELECT address, value, tags, status, version, seq, at, quarantined, retrying, attributes FROM actor
       WHERE address = ?`,
    )
  }

  /** The next addresses after one, in order. */
  addresses(after: Address, limit: number): Address[] {
    return this.#addresses.all(after, limit) as Address[]
  }

  /** How many there are at the most. */
  addressesMax(): number {
    return (this.#newest.get() as number | null) ?? 0
  }

  read(address: Address): StoredRecord | undefined {
    const row = this.#record.get(address) as RecordRow | undefined
    return row && this.#open(row, address)
  }

  #open(row: RecordRow, address: Address): StoredRecord {
    const record = opened(row, address)
    if (typeof record !== 'string') return { record }
    const older = this.older(address, row.seq, record)
    // Where its history ends, which a damaged row is not to be asked.
    const seq = (this.#lastSeq.get(row.no) as number | undefined) ?? row.seq
    return { record: older, stale: { seq, reason: record } }
  }

  /**
   * The newest persisted snapshot, where the record at a seq is damaged, which is reported.
   * @throws SetupError `JournalCorrupt` when there is none.
   */
  older(address: Address, seq: number, reason: string): ActorRecord {
    this.#report({ what: 'record', address, seq, reason })
    const older = this.snapshotAt(address, Number.MAX_SAFE_INTEGER) ?? this.baseAt(address, seq)
    if (older === undefined) throw this.#corrupt(address, reason)
    return older
  }

  /** The newest record or persisted snapshot at or before `seq`. */
  recordAt(address: Address, seq: number): ActorRecord | undefined {
    const row = this.#record.get(address) as RecordRow | undefined
    if (row === undefined) return undefined
    if (row.seq <= seq) {
      const record = opened(row, address)
      if (typeof record !== 'string') return record
      this.#report({ what: 'record', address, seq: row.seq, reason: record })
    }
    return this.snapshotAt(address, seq)
  }

  /** Rows that owe work, hidden ones too: whoever asks knows those, and they must not be looked through again and again. */
  owing(after: Address, limit: number): OwingRow[] {
    const rows = this.#owing.all(after, limit) as (RecordRow & { readonly address: Address })[]
    return rows.map(row => ({ address: row.address, read: () => this.#open(row, row.address) }))
  }

  /** Roots of a type that ended at or before `until`, oldest first, as far as no newer commit has them. */
  ended(type: string, until: number, limit: number, from: number): EndedActor[] {
    return this.#prepare(
      `SELECT address, at, position FROM actor
       WHERE substr(address, 1, instr(address, '/')) = ? AND at BETWEEN ? AND ?
         AND status <> 'active' AND ${IS_ROOT} AND ${VISIBLE}
       ORDER BY at LIMIT ?`,
    ).all(`${encodeToken(type)}/`, from, until, limit) as EndedActor[]
  }

  /** The record after the last pruned entry, if that is at or before `seq`. */
  baseAt(address: Address, seq: number): ActorRecord | undefined {
    const sql = `SELECT seq, checksum, record FROM history_base
      WHERE actor = (SELECT no FROM actor WHERE address = ?) AND seq <= ?`
    return this.#firstWhole(this.#prepare(sql).all(address, seq) as StoredRow[], address)
  }

  /** The kind (actor-index.ts) of each row of these roots and their children. */
  kindsOf(roots: readonly Address[]): number[] {
    return this.#prepare(`SELECT kind FROM ${inFamilies('actor')}`)
      .pluck()
      .all(JSON.stringify(roots)) as number[]
  }

  /** Ids of the settled dead letters of these roots and their children. */
  lettersOf(roots: readonly Address[]): string[] {
    const sql = `SELECT segment AS "commit", ordinal FROM ${inFamilies('dead_letter')}`
    return (this.#prepare(sql).all(JSON.stringify(roots)) as LetterPlace[]).map(letterId)
  }

  /** An actor's row as lists show it. */
  listed(address: Address): ListedActor | undefined {
    const row = this.#listed.get(address) as ListedRow | undefined
    if (row === undefined) return undefined
    const { value, tags, quarantined, retrying, attributes } = row
    return listedActor(row, {
      value: value === null ? undefined : JSON.parse(value),
      tags: JSON.parse(tags) as string[],
      owes: false,
      ...(quarantined === 1 && { quarantined: true }),
      ...(retrying === 1 && { retrying: true }),
      ...(attributes !== null && { attributes: readAttributes(attributes) }),
    })
  }

  /** What an actor's row is counted as. */
  kind(address: Address): ActorKind | undefined {
    const sql = 'SELECT version, status FROM actor WHERE address = ?'
    const row = this.#prepare(sql).get(address) as Omit<ActorKind, 'type'> | undefined
    return row && { type: idOf(address).type, ...row }
  }

  /** The rows of roots, counted; what commits have hidden since is in it. */
  counts(): ActorCount[] {
    const rows = this.#prepare(
      `SELECT type, version, status, sum(count) AS count FROM
         (SELECT type, version, status, count FROM actor_kind WHERE root = 1 UNION ALL SELECT * FROM actor_count)
       GROUP BY type, version, status`,
    ).all() as ActorCount[]
    return rows.map(row => ({ ...row, type: decodeToken(row.type) }))
  }

  /** The newest whole one at or before `seq`, of the `newest` persisted snapshots whose seq is below `before`. */
  snapshotAt(
    address: Address,
    seq: number,
    { before, newest }: { before: number; newest: number } = EVERY_SNAPSHOT,
  ): ActorRecord | undefined {
    return this.#firstWhole(this.#snapshots.all({ address, seq, before, newest }) as StoredRow[], address)
  }

  #firstWhole(rows: readonly StoredRow[], address: Address): ActorRecord | undefined {
    for (const row of rows) {
      const record = opened(row, address)
      if (typeof record !== 'string') return record
      this.#report({ what: 'snapshot', address, seq: row.seq, reason: record })
    }
    return undefined
  }

  #corrupt(address: Address, reason: string): SetupError {
    return new SetupError(
      'JournalCorrupt',
      `${this.#file}: the record of ${address} is damaged (${reason}), and no persisted snapshot of it is whole`,
      { file: this.#file, address, reason },
    )
  }
}

/** The record, or what is wrong with it. */
function opened(row: StoredRow, address: Address): ActorRecord | string {
  if (crc32(row.record) !== row.checksum) return 'it does not match its checksum'
  const record = unpackRecord(row.record)
  return record.address === address ? record : `it is that of ${record.address}`
}
