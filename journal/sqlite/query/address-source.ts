/** Reads addresses in order, a page at a time. An index that is in another order is read completely for each page. */

import type { Address } from '#actors/model/address.ts'
import type { SortKey } from '#actors/model/list.ts'
import type { TimeSliced } from '#actors/ports/journal.ts'
import type { Connection } from '../../files/database.ts'

export interface AddressPage {
  readonly addresses: readonly Address[]
  /** The page contains all addresses up to this one. Undefined: there are no more. */
  readonly end: Address | undefined
}

/** Returns the next `length` addresses after one; fewer at the end. */
export type AddressSource = (after: Address, length: number) => TimeSliced<AddressPage>

/** Rows of an index that are read in one time slice. */
const SLICE_ROWS = 1_024
/** Short ranges, such as those of rare kinds, that are read in one time slice. */
const SLICE_RANGES = 4
/** Rows that `byValue` returns in one time slice. */
const SORTED_ROWS = 256

/**
 * A page of a list usually needs few addresses, and the fewer SQLite must keep, the faster it picks the lowest ones.
 * But each page of addresses may read a whole index, so a reader that needs more asks for up to a slice of rows.
 */
export function nextPageLength(length: number): number {
  return Math.max(length, Math.min(SLICE_ROWS, 8 * length))
}

/** Makes a source of an index that is in address order, so that each page takes one query. */
export function addressesIn(next: AddressesAfter): AddressSource {
  // biome-ignore lint/correctness/useYield: one time slice
  return function* (after, length) {
    return addressPageOf(next(after, length), length)
  }
}

type AddressesAfter = (after: Address, limit: number) => Address[]

/** A row of an index that is read for an ordered list. */
export interface OrderedRow extends SortKey {
  /** If it is set, all rows that sort before this key have been read by now. */
  readonly reached?: SortKey
}

/** The rows that each time slice reads. */
export type OrderedRows = Generator<readonly OrderedRow[]>

/** Values of an index under a name, from one to another inclusive. */
export interface IndexRange {
  readonly name: unknown
  readonly from: unknown
  readonly to: unknown
}

/**
 * A place in the index. `no` is an actor's row number: -1 precedes all rows with the value, and the maximum follows
 * them.
 */
interface Cursor {
  readonly value: unknown
  readonly no: number
}

/** An index by name, value and number of the actor, with its address. */
export class SecondaryIndex {
  readonly #db: Connection
  readonly #sql: Readonly<Record<'count' | 'after' | 'between' | 'all' | 'ascending' | 'descending', string>>

  constructor(db: Connection, table: string, [name, value]: readonly [string, string]) {
    const named = `FROM ${table} WHERE ${name} = @name`
    const after = `${named} AND (${value}, no) > (@value, @no)`
    const ascending = `${after} AND ${value} <= @to ORDER BY ${value}, no`
    const inRange = `${named} AND ${value} >= @from AND ${value} <= @to`
    const lowest = 'AND address > @after AND address < @before ORDER BY address LIMIT @length'
    this.#db = db
    this.#sql = {
      count: `SELECT count(*) FROM (SELECT 1 ${inRange} LIMIT @max)`,
      after: `SELECT ${value} AS value, no ${ascending} LIMIT 1 OFFSET ${SLICE_ROWS}`,
      ascending: `SELECT ${value} AS value, no, address ${ascending} LIMIT ${SORTED_ROWS}`,
      descending: `SELECT ${value} AS value, no, address ${named} AND (${value}, no) < (@value, @no)
        AND ${value} >= @from ORDER BY ${value} DESC, no DESC LIMIT ${SORTED_ROWS}`,
      between: `SELECT address ${after} AND (${value}, no) <= (@lastValue, @lastNo) ${lowest}`,
      all: `SELECT address ${inRange} ${lowest}`,
    }
  }

  /** Number of rows in the ranges; Infinity from `max` on. */
  count(ranges: readonly IndexRange[], max: number): number {
    let count = 0
    for (const range of ranges) {
      count += this.#db.value<number>(this.#sql.count, { ...range, max: Math.ceil(max - count) }) ?? 0
      if (count >= max) return Number.POSITIVE_INFINITY
    }
    return count
  }

  source(ranges: readonly IndexRange[]): AddressSource {
    return (after, length) => this.#first(ranges, after, length)
  }

  /**
   * Yields the rows of a range in the order of their values. A list sorts equal values by address, and the index does
   * not. So the rows of a value that fills a whole time slice come from `inAddressOrder`, if that can give them.
   */
  *byValue(
    range: IndexRange,
    isDescending: boolean,
    inAddressOrder: (value: SortKey['value']) => OrderedRows | undefined,
  ): OrderedRows {
    const sql = isDescending ? this.#sql.descending : this.#sql.ascending
    const [firstNo, lastNo] = isDescending ? [Number.MAX_SAFE_INTEGER, -1] : [-1, Number.MAX_SAFE_INTEGER]
    let cursor: Cursor | undefined = { value: isDescending ? range.to : range.from, no: firstNo }
    while (cursor !== undefined) {
      const rows: (Cursor & SortKey)[] = this.#db.all(sql, { ...range, ...cursor })
      const last = rows[SORTED_ROWS - 1]
      const common =
        last !== undefined && last.value === rows[0]!.value ? inAddressOrder(last.value) : undefined
      yield* common ?? [rows]
      cursor = common === undefined ? last : { value: last!.value, no: lastNo }
    }
  }

  /**
   * Returns the lowest `length` addresses after `after` in the ranges. It reads all of the ranges, one slice at a time.
   */
  *#first(ranges: readonly IndexRange[], after: Address, length: number): TimeSliced<AddressPage> {
    let first: Address[] = []
    for (const [index, range] of ranges.entries())
      for (let cursor: Cursor | undefined = { value: range.from, no: -1 }; cursor !== undefined;) {
        // `after` finds the row at which this slice ends, and a second query reads the slice's lowest addresses. The
        // last slice has no such row, and ends with the range.
        const next: Cursor | undefined = this.#db.get(this.#sql.after, { ...range, ...cursor })
        const last: Cursor = next ?? { value: range.to, no: Number.MAX_SAFE_INTEGER }
        // Addresses are ASCII. Once there are enough, only smaller ones matter.
        const bounds = { lastValue: last.value, lastNo: last.no, after, before: first[length - 1] ?? '\x7f' }
        // If one slice has the whole range, SQLite need not compare pairs of columns, which takes a third of the time.
        const sql = cursor.no === -1 && next === undefined ? this.#sql.all : this.#sql.between
        const found = this.#db.values<Address>(sql, { ...range, ...cursor, ...bounds, length })
        if (found.length > 0) first = merged(first, found).slice(0, length)
        cursor = next
        if (next !== undefined || (index + 1) % SLICE_RANGES === 0) yield
      }
    return addressPageOf(first, length)
  }
}

/** Merges two ordered lists without duplicates. */
export function merged(a: readonly Address[], b: readonly Address[]): Address[] {
  const all: Address[] = []
  let at = 0
  for (const address of b) {
    while (at < a.length && a[at]! < address) all.push(a[at++]!)
    if (a[at] !== address && all.at(-1) !== address) all.push(address)
  }
  return all.concat(a.slice(at))
}

function addressPageOf(addresses: readonly Address[], length: number): AddressPage {
  return { addresses, end: addresses.length < length ? undefined : addresses.at(-1) }
}
