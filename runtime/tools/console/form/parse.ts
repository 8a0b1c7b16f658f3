/** Reads the text of one field, as the tagged JSON that the API takes. Each function throws an Error with a message for the user. */
import { isUtc } from '../ui/preferences.ts'

export function parseNumber(text: string): number {
  if (!Number.isFinite(Number(text))) throw new Error('Enter a number, such as 12.5.')
  if (isRounded(text)) throw new Error('This has too many digits for a number, and would be rounded.')
  return Number(text)
}

export function parseBigint(text: string): { $bigint: string } {
  if (!/^\s*[+-]?\d+\s*$/.test(text)) throw new Error('Enter an integer.')
  return { $bigint: String(BigInt(text)) }
}

export function hasZone(time: string): boolean {
  return /T.*(Z|[+-]\d\d:\d\d)$/i.test(time) && !Number.isNaN(Date.parse(time))
}

/**
 * Parses a time. A time without a zone is read as UTC or as local time, whichever the user has chosen for the console.
 */
export function parseTime(text: string): string {
  if (hasZone(text)) return text
  const time = new Date(isUtc.value ? `${text}Z` : text)
  if (Number.isNaN(time.getTime())) throw new Error('Enter a date and a time.')
  return time.toISOString()
}

export function parseJson(text: string): unknown {
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch (error) {
    throw new Error(`This is not JSON: ${(error as Error).message}`)
  }
  // `JSON.parse` rounds silently, so the numbers are checked in the text. Digits within strings must not count.
  const withoutStrings = text.replace(/\\./g, '').replace(/"[^"]*"/g, '')
  const rounded = withoutStrings.match(/-?\d[\d.e+-]*/gi)?.find(isRounded)
  if (rounded === undefined) return value
  throw new Error(
    `${rounded} would be rounded. Put it in quotes for a string, or write {"$bigint": "${rounded}"}.`,
  )
}

/**
 * Returns whether the text is too large to be held exactly as a number. A finite number with an exponent is meant as an
 * approximation, and is accepted.
 */
function isRounded(text: string): boolean {
  const number = Number(text)
  if (!Number.isFinite(number)) return true
  // The pattern finds an exponent. `[^x]` excludes hexadecimal input such as `0x1e…`, in which `e` is a digit.
  if (Math.abs(number) <= Number.MAX_SAFE_INTEGER || /^[^x]*e/i.test(text)) return false
  const [whole = '', fraction = '0'] = text.split('.')
  return BigInt(whole) !== BigInt(number) || Number(fraction) !== 0
}
