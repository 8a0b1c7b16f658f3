/** Finds the integers that `JSON.parse` may have rounded, such as the 64-bit ids of programs in other languages. */

const PATH_CHARS_MAX = 200

export const ROUNDED = 'is an integer beyond 2^53, and may have been rounded: send it as a string'

/** No integer with fewer digits can be rounded. A fraction, or an id in a string, must not cost a second parse. */
const MANY_DIGITS = /(?<![\d."])\d{16}/

/** Throws if parsing the JSON would change the digits of an integer. The error does not quote those digits. */
export function assertExactIntegers(json: string): void {
  if (!MANY_DIGITS.test(json)) return
  // A reviver does not know its path. So it keeps only the rounded integers, which are then searched for.
  const rounded: unknown = JSON.parse(
    json,
    (_, value: unknown, { source = '' }: { readonly source?: string } = {}) => {
      const isRounded = /^-?\d+$/.test(source) && String(value) !== source
      return isUnsafe(value) && !isRounded ? 0 : value
    },
  )
  assertSafeIntegers(rounded)
}

/** Like `assertExactIntegers`, for JSON that is parsed already. Its digits are gone, so no such integer is trusted. */
export function assertSafeIntegers(parsed: unknown): void {
  const path = roundedIntegerIn(parsed)
  if (path !== undefined) throw new RangeError(wouldBeRounded(path))
}

function wouldBeRounded(name: string): string {
  const where = name === '' ? '' : ` in '${name.slice(0, PATH_CHARS_MAX)}'`
  return `an integer beyond 2^53${where}, which would be rounded: send it as a string`
}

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
