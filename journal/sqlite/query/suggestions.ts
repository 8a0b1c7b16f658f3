/** Completes keys, attribute names and attribute values. Each result costs one search in an index, however many actors share it. */

import { type Address, encodeToken, idOf, parentOf } from '#actors/model/address.ts'
import { type Attributes, type Comparable, comparablesOf } from '#actors/model/attributes.ts'
import { joinedSuggestions, type Suggested, type SuggestionQuery } from '#actors/model/summaries.ts'
import type { Connection } from '../../files/database.ts'
import type { MemTables } from '../memtable/memtables.ts'
import type { ActorTable } from '../tables/actor-table.ts'

/** The highest character. `prefix + LAST` is an upper bound for the strings that begin with the prefix. */
const LAST = '\u{10ffff}'

type Range = readonly [from: unknown, to: unknown]

export class SuggestionIndex {
  readonly #db: Connection
  readonly #actors: ActorTable
  readonly #memTables: () => MemTables

  constructor(db: Connection, actors: ActorTable, memTables: () => MemTables) {
    this.#db = db
    this.#actors = actors
    this.#memTables = memTables
  }

  /**
   * With `attribute`, completes the values of that attribute. Otherwise it completes keys and attribute names. It runs
   * several queries: call it within a transaction.
   */
  suggestions(query: SuggestionQuery): Suggested {
    const { attribute, prefix, limit } = query
    const type = `${encodeToken(query.type)}/`
    const recent = [...this.#memTables().actors()].filter(
      ({ address }) => address.startsWith(type) && parentOf(address) === undefined,
    )
    const fits = (value: Comparable) => String(value).startsWith(prefix)
    const attributes = recent.map(({ index }) => index.attributes ?? {})
    if (attribute !== undefined) {
      const stored = rangesOf(prefix).flatMap(range => this.#attributes(type + attribute, range, limit))
      const values = [...attributes, ...stored].flatMap(candidate => comparablesOf(candidate, attribute))
      return joinedSuggestions([{ values: values.filter(fits) }], limit)
    }
    const start = type + encodeToken(prefix)
    const addresses = recent.map(({ address }) => address).filter(address => address.startsWith(start))
    const keys = [...addresses.sort().slice(0, limit), ...this.#roots(start, limit)].map(
      address => idOf(address).key,
    )
    const names = [...attributes.flatMap(Object.keys), ...this.#names(type, prefix, limit)]
    return joinedSuggestions([{ keys, attributes: names.filter(fits) }], limit)
  }

  #roots(start: string, limit: number): Address[] {
    const sql = 'SELECT address FROM actor WHERE address >= ? AND address < ? ORDER BY address LIMIT 1'
    const roots: Address[] = []
    for (let from = start; roots.length < limit;) {
      const address = this.#db.value<Address>(sql, from, `${start}\x7f`)
      if (address === undefined) break
      const parent = parentOf(address)
      if (parent === undefined && !this.#memTables().has(address)) roots.push(address)
      // After a root, continue right behind it: a space sorts before all characters of addresses. After a child, skip
      // all children of its parent: '0' follows '/'.
      from = parent === undefined ? `${address} ` : `${parent}0`
    }
    return roots
  }

  /**
   * Returns distinct attribute names, with one query for each. The first query includes `from`, and the later ones
   * begin behind the name that was found last. `hidden(address)` is true for a row that a memtable shadows.
   */
  #names(type: string, prefix: string, limit: number): string[] {
    const names: string[] = []
    for (let [from, beyond] = [type + prefix, '>=']; names.length < limit; beyond = '>') {
      const name = this.#db.value<string>(
        `SELECT name FROM actor_by_attribute WHERE name ${beyond} ? AND name < ? AND NOT hidden(address) ORDER BY name LIMIT 1`,
        from,
        type + prefix + LAST,
      )
      // Half a surrogate pair does not come back as it is stored, so the query could find the same name forever.
      if (name === undefined || (name === from && beyond === '>')) break
      names.push(name.slice(type.length))
      from = name
    }
    return names
  }

  /** The attributes of one actor for each value in the range. The index has no booleans, but numbers in their place. */
  #attributes(name: string, [first, to]: Range, limit: number): Attributes[] {
    const found: Attributes[] = []
    for (let [from, beyond] = [first, '>=']; found.length < limit; beyond = '>') {
      const row = this.#db.get(
        `SELECT value, address FROM actor_by_attribute
         WHERE name = ? AND value ${beyond} ? AND value < ? AND NOT hidden(address) ORDER BY value LIMIT 1`,
        name,
        from,
        to,
      ) as { readonly value: unknown; readonly address: Address } | undefined
      if (row === undefined) break
      found.push(this.#actors.listed(row.address)?.attributes ?? {})
      from = row.value
    }
    return found
  }
}

/** Ranges of the index with the values whose text begins with the prefix. Numbers sort before text. */
function rangesOf(prefix: string): Range[] {
  if (prefix === '') return [[Number.NEGATIVE_INFINITY, LAST]]
  const text: Range = [prefix, prefix + LAST]
  // The index has the booleans as the infinities, or under a hold as 0 and 1. The upper bound of a range is excluded.
  if ('true'.startsWith(prefix)) return [[Number.POSITIVE_INFINITY, ''], [1, 2], text]
  if ('false'.startsWith(prefix)) return [[Number.NEGATIVE_INFINITY, -Number.MAX_VALUE], [0, 1], text]
  const [, sign, digits, fraction] = /^(-?)(\d*)(?:\.(\d*))?$/.exec(prefix) ?? []
  // `digits` is undefined if the prefix cannot begin a number, and empty for '-', which begins all negative numbers.
  if (digits === undefined) return [text]
  if (digits === '') return [[Number.NEGATIVE_INFINITY, 0], text]
  const [number, step] = [Math.abs(Number(prefix)), 10 ** -(fraction?.length ?? 0)]
  // '12' begins 12.5, 120 and 1,200, so it needs the ranges 12 to 13, 120 to 130 and so on, for 16 powers of ten. A
  // prefix with a fraction needs only one range, as does '0': '1.2' begins the numbers from 1.2 to 1.3.
  const scales = Array.from(
    { length: fraction === undefined && number > 0 ? 16 : 1 },
    (_, power) => 10 ** power,
  )
  const numbers = scales.map((scale): Range => {
    const [low, high] = [number * scale, (number + step) * scale]
    // For a negative prefix the range is mirrored. Its excluded upper bound is raised a little, to include `-low`.
    return sign === '' ? [low, high] : [-high, -low + Math.max(low * Number.EPSILON, Number.MIN_VALUE)]
  })
  return [...numbers, text]
}
