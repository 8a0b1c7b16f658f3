/** Encoding of the `attributes` column: a JSON object, with dates as `{"$date":"2026-01-01T00:00:00.000Z"}`. */
import type { Attributes } from '#actors/model/attributes.ts'

export function writeAttributes(attributes: Attributes): string {
  return JSON.stringify(
    Object.fromEntries(
      Object.entries(attributes).map(([name, value]) => [
        name,
        value instanceof Date ? { $date: value.toISOString() } : value,
      ]),
    ),
  )
}

export function readAttributes(text: string): Attributes {
  const attributes = JSON.parse(text) as Record<string, string | number | boolean | { $date: string }>
  return Object.fromEntries(
    Object.entries(attributes).map(([name, value]) => [
      name,
      typeof value === 'object' ? new Date(value.$date) : value,
    ]),
  )
}

/**
 * Returns the index of the first code unit from U+D800 on, or -1 if there is none. From there on, SQLite's index may
 * order the text differently than `compareStrings` does. SQLite sorts half a surrogate pair before U+E000, and can
 * neither be given such a half nor return one.
 */
export function unorderedFrom(text: string): number {
  return text.search(/[\ud800-\uffff]/)
}
