/** Finds the integers that `JSON.parse` may have rounded, such as the 64-bit ids of programs in other languages. */

const PATH_CHARS_MAX = 200

export const ROUNDED = 'is an integer beyond 2^53, and may have been rounded: send it as a string'

interface Located {
  readonly value: unknown
  readonly path: string
}

/**
 * The path of one such integer, as in `items[0].id`; empty if it is the value itself. It does not recurse, since JSON
 * may have any depth.
 */
export function roundedIntegerIn(parsed: unknown): string | undefined {
  const found: Located[] = [{ value: parsed, path: '' }]
  for (const { value, path } of found) {
    if (isUnsafe(value)) return path.replace(/^\./, '').slice(0, PATH_CHARS_MAX)
    if (typeof value !== 'object' || value === null) continue
    const isList = Array.isArray(value)
    for (const [name, field] of isList ? value.entries() : Object.entries(value))
      if (typeof field === 'object' || isUnsafe(field))
        found.push({ value: field, path: isList ? `${path}[${name}]` : `${path}.${name}` })
  }
  return undefined
}

function isUnsafe(value: unknown): boolean {
  return Number.isInteger(value) && !Number.isSafeInteger(value)
}
