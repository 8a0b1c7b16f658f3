/**
 * Reads the `actor` table: checksummed records, and the columns that lists use without decoding a record.
 *
 * Invariant: a record that fails its checksum is never returned. It is reported, and an older persisted snapshot is
 * returned instead, marked as stale.
 */

import { crc32 } from 'node:zlib'
import { SetupError } from '../../../actors/errors/errors.js'
import { type Address, decodeToken, encodeToken, idOf } from '../../../actors/model/address.js'
import type { StateAt } from '../../../actors/model/commit.js'
import type { ActorRecord } from '../../../actors/model/record.js'
import type { ActorCount, EndedActor, ListedActor, StoredRecord } from '../../../actors/ports/journal.js'
import { type DeadLetterLocation, letterId, listedActor } from '../../common/query.js'
import { MILESTONE_ENTRIES, SNAPSHOTS_KEPT } from '../../common/snapshots.js'
import { type Connection, type Statement, statementCache } from '../../files/database.js'
import { decompressed } from '../../segment/compression.js'
import { baseIn, unpackRecord } from '../../segment/rows.js'
import { readAttributes } from './attribute-text.js'

/** Damage that was detected and worked around. */
export interface Damage {
  readonly what: 'record' | 'snapshot' | 'high-water' | 'segment' | 'compaction'
  readonly address?: Address
  readonly seq?: number
  readonly reason: string
}

/** An actor with pending work. Its record is decoded on demand. */
export interface PendingWorkRow {
  readonly address: Address
  /** @throws SetupError `JournalCorrupt` if the record and all its snapshots are damaged */
  read(): StoredRecord
}

/** The key by which root actors are counted. */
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
/** `hidden` is registered in query/readers.ts: whether a memtable shadows the actor's row. */
const VISIBLE = 'NOT hidden(address)'
/** Matches addresses without a child path. */
const IS_ROOT = "instr(substr(address, instr(address, '/') + 1), '/') = 0"

/**
 * SQL for the rows that belong to given roots or their children. Takes the roots as a JSON array; '0' follows '/' in
 * ASCII.
 */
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
  readonly #pendingWork: Statement
  readonly #addresses: Statement
  readonly #newest: Statement
  readonly #listed: Statement
  /** Statements by SQL text; there are only a few. */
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
    this.#pendingWork = db.prepare(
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

  addresses(after: Address, limit: number): Address[] {
    return this.#addresses.all(after, limit) as Address[]
  }

  /** An upper bound on the number of rows. */
  addressesMax(): number {
    return (this.#newest.get() as number | null) ?? 0
  }

  read(address: Address): StoredRecord | undefined {
    const row = this.#record.get(address) as RecordRow | undefined
    return row && this.#open(row, address)
  }

  #open(row: RecordRow, address: Address): StoredRecord {
    const record = decodeRow(row, address)
    if (typeof record !== 'string') return { record }
    const older = this.older(address, row.seq, record)
    // The seq of a damaged row cannot be trusted, so it is taken from the history.
    const seq = (this.#lastSeq.get(row.no) as number | undefined) ?? row.seq
    return { record: older, stale: { seq, reason: record } }
  }

  /**
   * Reports a damaged record and returns the newest intact snapshot.
   * @throws SetupError `JournalCorrupt` if there is none.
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
      const record = decodeRow(row, address)
      if (typeof record !== 'string') return record
      this.#report({ what: 'record', address, seq: row.seq, reason: record })
    }
    return this.snapshotAt(address, seq)
  }

  /** Includes shadowed rows. The caller filters them, so that its cursor moves past them only once. */
  pendingWork(after: Address, limit: number): PendingWorkRow[] {
    const rows = this.#pendingWork.all(after, limit) as (RecordRow & { readonly address: Address })[]
    return rows.map(row => ({ address: row.address, read: () => this.#open(row, row.address) }))
  }

  /** Root actors of a type that ended at or before `until`, oldest first, without shadowed rows. */
  ended(type: string, until: number, limit: number, from: number): Omit<EndedActor, 'hasActiveChild'>[] {
    return this.#prepare(
      `SELECT address, at, position, status FROM actor
       WHERE substr(address, 1, instr(address, '/')) = ? AND at BETWEEN ? AND ?
         AND status <> 'active' AND ${IS_ROOT} AND ${VISIBLE}
       ORDER BY at LIMIT ?`,
    ).all(`${encodeToken(type)}/`, from, until, limit) as EndedActor[]
  }

  /** The descendants of a root whose rows are active. */
  activeBelow(root: Address): Address[] {
    // '0' is the character after '/'.
    const sql = "SELECT address FROM actor WHERE address > ? AND address < ? AND +status = 'active'"
    return this.#prepare(sql).pluck().all(`${root}/`, `${root}0`) as Address[]
  }

  /** The record after the last pruned entry, if that is at or before `seq`. */
  baseAt(address: Address, seq: number): ActorRecord | undefined {
    const sql = `SELECT seq, checksum, record FROM history_base
      WHERE actor = (SELECT no FROM actor WHERE address = ?) AND seq <= ?`
    return this.#firstIntact(this.#prepare(sql).all(address, seq) as StoredRow[], address)
  }

  /** The kind (actor-index.ts) of each row of these roots and their children. */
  kindsOf(roots: readonly Address[]): number[] {
    return this.#prepare(`SELECT kind FROM ${inFamilies('actor')}`)
      .pluck()
      .all(JSON.stringify(roots)) as number[]
  }

  /** Ids of the materialized dead letters of these roots and their children. */
  lettersOf(roots: readonly Address[]): string[] {
    const sql = `SELECT segment AS "commit", ordinal FROM ${inFamilies('dead_letter')}`
    return (this.#prepare(sql).all(JSON.stringify(roots)) as DeadLetterLocation[]).map(letterId)
  }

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

  /** The kind under which the actor's row is counted. */
  kind(address: Address): ActorKind | undefined {
    const sql = 'SELECT version, status FROM actor WHERE address = ?'
    const row = this.#prepare(sql).get(address) as Omit<ActorKind, 'type'> | undefined
    return row && { type: idOf(address).type, ...row }
  }

  /** Counts the rows of root actors, including shadowed ones. */
  counts(): ActorCount[] {
    const rows = this.#prepare(
      `SELECT type, version, status, sum(count) AS count FROM
         (SELECT type, version, status, count FROM actor_kind WHERE root = 1 UNION ALL SELECT * FROM actor_count)
       GROUP BY type, version, status`,
    ).all() as ActorCount[]
    return rows.map(row => ({ ...row, type: decodeToken(row.type) }))
  }

  /** The latest intact snapshot at or before `seq`, among the `newest` snapshots whose seq is below `before`. */
  snapshotAt(
    address: Address,
    seq: number,
    { before, newest }: { before: number; newest: number } = EVERY_SNAPSHOT,
  ): ActorRecord | undefined {
    return this.#firstIntact(this.#snapshots.all({ address, seq, before, newest }) as StoredRow[], address)
  }

  #firstIntact(rows: readonly StoredRow[], address: Address): ActorRecord | undefined {
    for (const row of rows) {
      const record = decodeRow(row, address)
      if (typeof record !== 'string') return record
      this.#report({ what: 'snapshot', address, seq: row.seq, reason: record })
    }
    return undefined
  }

  #corrupt(address: Address, reason: string): SetupError {
    return new SetupError(
      'JournalCorrupt',
      `${this.#file}: the record of ${address} is damaged (${reason}), and it has no intact persisted snapshot`,
      { file: this.#file, address, reason },
    )
  }
}

/** The bytes of a row's record, which may be stored compressed; undefined if it is damaged. */
function recordIn({ record, checksum }: StoredRow): Buffer | undefined {
  return crc32(record) === checksum ? decompressed(record) : undefined
}

/** Returns the record, or a description of its damage. */
function decodeRow(row: StoredRow, address: Address): ActorRecord | string {
  const bytes = recordIn(row)
  if (bytes === undefined) return 'it does not match its checksum'
  const record = unpackRecord(bytes)
  return record.address === address ? record : `it belongs to ${record.address}`
}

/** Reads states from the `actor` table, as bases for the first patches in a memtable. */
export class MaterializedStates {
  readonly #record: Statement

  constructor(db: Connection) {
    this.#record = db.prepare('SELECT seq, checksum, record FROM actor WHERE address = ?')
  }

  /** Undefined when there is none, or it is damaged. */
  find(address: Address): StateAt | undefined {
    const row = this.#record.get(address) as StoredRow | undefined
    const bytes = row && recordIn(row)
    return row && bytes && baseIn(bytes, row.seq)
  }
}
