/**
 * Encoding of the `attributes` column: a JSON object, with dates as `{"$date":"2026-01-01T00:00:00.000Z"}`. The index
 * takes the text under `$date`. A Temporal value has that field too, and beside it its type and its exact ISO string.
 * A list is an array of such values.
 */
import { decodeBuiltIn } from '#actors/codec/built-in-classes.ts'
import {
  type Attributes,
  type AttributeValue,
  type Comparable,
  comparable,
} from '#actors/model/attributes.ts'
import type { AttributeIndexPage } from '#actors/ports/journal.ts'
import type { OneOrMore } from '#actors/util/one-or-more.ts'
import { type TemporalType, temporalTypeOf } from '#actors/util/temporal.ts'

interface WrittenDate {
  readonly $date: string
  readonly type?: TemporalType
  readonly value?: string
}

export function writeAttributes(attributes: Attributes): string {
  return JSON.stringify(mapValues(attributes, writeValue))
}

/** A page whose attributes are text, since a Temporal value cannot be sent to the writer's thread. */
export type WrittenIndexPage = ReturnType<typeof writeIndexPage>

export function writeIndexPage(page: AttributeIndexPage) {
  const actors = page.actors.map(actor => ({
    ...actor,
    attributes: actor.attributes && writeAttributes(actor.attributes),
  }))
  return { ...page, actors }
}

function mapValues<From, To>(
  attributes: Readonly<Record<string, OneOrMore<From>>>,
  map: (value: From) => To,
): Record<string, OneOrMore<To>> {
  return Object.fromEntries(
    Object.entries(attributes).map(([name, value]) => [
      name,
      Array.isArray(value) ? value.map(map) : map(value as From),
    ]),
  )
}

function writeValue(value: AttributeValue): Comparable | WrittenDate {
  if (typeof value !== 'object') return value
  const $date = String(comparable(value))
  const type = temporalTypeOf(value)
  return type === undefined ? { $date } : { $date, type, value: String(value) }
}

export function readAttributes(text: string): Attributes {
  return mapValues<Comparable | WrittenDate, AttributeValue>(JSON.parse(text), readValue)
}

function readValue(written: Comparable | WrittenDate): AttributeValue {
  if (typeof written !== 'object') return written
  const { $date, type, value } = written
  if (type === undefined) return new Date($date)
  return (decodeBuiltIn(type, value) as AttributeValue | undefined) ?? $date
}

/**
 * Returns the index of the first code unit from U+D800 on, or -1 if there is none. From there on, SQLite's index may
 * order the text differently than `compareStrings` does. SQLite sorts half a surrogate pair before U+E000, and can
 * neither be given such a half nor return one.
 */
export function unorderedFrom(text: string): number {
  return text.search(/[\ud800-\uffff]/)
}
