/** Completes keys, attribute names and attribute values. Each result costs one search in an index, however many actors share it. */

import { type Address, encodeToken, idOf, parentOf } from '#actors/model/address.js'
import { type Attributes, type Comparable, comparable } from '#actors/model/attributes.js'
import { joinedSuggestions, type Suggested, type SuggestionQuery } from '#actors/model/summaries.js'
import type { Connection } from '../../files/database.js'
import type { MemTables } from '../memtable/memtables.js'
import type { ActorTable } from '../tables/actor-table.js'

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

  /** Runs several queries: call it within a transaction. */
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
      const values = [...attributes, ...stored].flatMap(candidate =>
        Object.hasOwn(candidate, attribute) ? [comparable(candidate[attribute]!)] : [],
      )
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
    for (let from = start; roots.length < limit; ) {
      const address = this.#db.value<Address>(sql, from, `${start}\x7f`)
      if (address === undefined) break
      const parent = parentOf(address)
      if (parent === undefined && !this.#memTables().has(address)) roots.push(address)
      // '0' follows '/', so this skips all children.
      from = parent === undefined ? `${address} ` : `${parent}0`
    }
    return roots
  }

  #names(type: string, prefix: string, limit: number): string[] {
    const names: string[] = []
    for (let [from, beyond] = [type + prefix, '>=']; names.length < limit; beyond = '>') {
      const name = this.#db.value<string>(
        `SELECT name FROM actor_by_attribute WHERE name ${beyond} ? AND name < ? AND NOT hidden(address) ORDER BY name LIMIT 1`,
        from,
        type + prefix + LAST,
      )
      // Half a surrogate pair does not come back as it is stored.
      if (name === undefined || (name === from && beyond === '>')) break
      names.push(name.slice(type.length))
      from = name
    }
    return names
  }

  /** The attributes of one actor for each value in the range. The index has booleans as numbers. */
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
  if ('true'.startsWith(prefix) || 'false'.startsWith(prefix)) return [[0, 2], text]
  const [, sign, digits, fraction] = /^(-?)(\d*)(?:\.(\d*))?$/.exec(prefix) ?? []
  if (digits === undefined) return [text]
  if (digits === '') return [[Number.NEGATIVE_INFINITY, 0], text]
  const [number, step] = [Math.abs(Number(prefix)), 10 ** -(fraction?.length ?? 0)]
  // '12' begins 12.5, 120 and 1,200.
  const scales = Array.from(
    { length: fraction === undefined && number > 0 ? 16 : 1 },
    (_, power) => 10 ** power,
  )
  const numbers = scales.map((scale): Range => {
    const [low, high] = [number * scale, (number + step) * scale]
    return sign === '' ? [low, high] : [-high, -low + Math.max(low * Number.EPSILON, Number.MIN_VALUE)]
  })
  return [...numbers, text]
}
