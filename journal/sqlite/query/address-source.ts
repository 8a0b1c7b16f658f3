/** Reads addresses in order, a page at a time. An index that is in another order is read completely for each page. */

import type { Address } from '../../../actors/model/address.js'
import type { SortKey } from '../../../actors/model/list.js'
import type { TimeSliced } from '../../../actors/ports/journal.js'
import type { Connection, Statement } from '../../files/database.js'

export interface AddressPage {
  readonly addresses: readonly Address[]
  /** The page contains all addresses up to this one. Undefined: there are no more. */
  readonly end: Address | undefined
}

/** Returns the next `length` addresses after one; fewer at the end. */
export type AddressSource = (after: Address, length: number) => TimeSliced<AddressPage>

/** Rows of an index that are read in one time slice. */
const SLICE_ROWS = 512
/** The same when each row is returned. */
const SORTED_ROWS = 256

/** For an index in address order. */
export function addressesIn(next: AddressesAfter): AddressSource {
  // biome-ignore lint/correctness/useYield: one time slice
  return function* (after, length) {
    return addressPageOf(next(after, length), length)
  }
}

type AddressesAfter = (after: Address, limit: number) => Address[]

/** Values of an index under a name, from one to another inclusive. */
export interface IndexRange {
  readonly name: unknown
  readonly from: unknown
  readonly to: unknown
}

interface Cursor {
  readonly value: unknown
  readonly no: number
}

/** An index by name, value and number of the actor, with its address. */
export class SecondaryIndex {
  readonly #count: Statement
  readonly #after: Statement
  readonly #between: Statement
  readonly #ascending: Statement
  readonly #descending: Statement

  constructor(db: Connection, table: string, [name, value]: readonly [string, string]) {
    const inRange = `${name} = @name AND ${value} >= @from AND ${value} <= @to`
    this.#count = db
      .prepare(`SELECT count(*) FROM (SELECT 1 FROM ${table} WHERE ${inRange} LIMIT @max)`)
      .pluck()
    this.#after = db.prepare(
      `SELECT ${value} AS value, no FROM ${table}
       WHERE ${name} = @name AND (${value}, no) > (@value, @no) AND ${value} <= @to ORDER BY ${value}, no LIMIT 1 OFFSET ${SLICE_ROWS}`,
    )
    const rows = `SELECT ${value} AS value, no, address FROM ${table} WHERE ${name} = @name`
    this.#ascending = db.prepare(
      `${rows} AND (${value}, no) > (@value, @no) AND ${value} <= @to ORDER BY ${value}, no LIMIT ${SORTED_ROWS}`,
    )
    this.#descending = db.prepare(
      `${rows} AND (${value}, no) < (@value, @no) AND ${value} >= @from ORDER BY ${value} DESC, no DESC LIMIT ${SORTED_ROWS}`,
    )
    this.#between = db
      .prepare(
        `SELECT address FROM ${table}
         WHERE ${name} = @name AND (${value}, no) > (@value, @no) AND (${value}, no) <= (@lastValue, @lastNo)
           AND address > @after AND address < @before
         ORDER BY address LIMIT @length`,
      )
      .pluck()
  }

  /** Number of rows in the ranges; Infinity from `max` on. */
  count(ranges: readonly IndexRange[], max: number): number {
    let count = 0
    for (const range of ranges) {
      count += this.#count.get({ ...range, max: Math.ceil(max - count) }) as number
      if (count >= max) return Number.POSITIVE_INFINITY
    }
    return count
  }

  source(ranges: readonly IndexRange[]): AddressSource {
    return (after, length) => this.#first(ranges, after, length)
  }

  /** The rows of a range in the order of their values, one time slice at a time. */
  *byValue(range: IndexRange, isDescending: boolean): Generator<readonly SortKey[]> {
    const next = isDescending ? this.#descending : this.#ascending
    let cursor: Cursor | undefined = isDescending
      ? { value: range.to, no: Number.MAX_SAFE_INTEGER }
      : { value: range.from, no: -1 }
    while (cursor !== undefined) {
      const rows = next.all({ ...range, ...cursor }) as (Cursor & SortKey)[]
      yield rows
      cursor = rows[SORTED_ROWS - 1]
    }
  }

  *#first(ranges: readonly IndexRange[], after: Address, length: number): TimeSliced<AddressPage> {
    let first: Address[] = []
    for (const range of ranges)
      for (let cursor: Cursor | undefined = { value: range.from, no: -1 }; cursor !== undefined; ) {
        const next = this.#after.get({ ...range, ...cursor }) as Cursor | undefined
        const last: Cursor = next ?? { value: range.to, no: Number.MAX_SAFE_INTEGER }
        // Addresses are ASCII. Once there are enough, only smaller ones matter.
        const bounds = { lastValue: last.value, lastNo: last.no, after, before: first[length - 1] ?? '\x7f' }
        const found = this.#between.all({ ...range, ...cursor, ...bounds, length }) as Address[]
        if (found.length > 0) first = merged(first, found).slice(0, length)
        cursor = next
        yield
      }
    return addressPageOf(first, length)
  }
}

/** Merges two ordered lists without duplicates. */
export function merged(one: readonly Address[], other: readonly Address[]): Address[] {
  const all: Address[] = []
  let at = 0
  for (const address of other) {
    while (at < one.length && one[at]! < address) all.push(one[at++]!)
    if (one[at] !== address && all.at(-1) !== address) all.push(address)
  }
  return all.concat(one.slice(at))
}

function addressPageOf(addresses: readonly Address[], length: number): AddressPage {
  return { addresses, end: addresses.length < length ? undefined : addresses.at(-1) }
}
