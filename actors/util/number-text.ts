/**
 * Formats numbers, such as hashes, faster than the built-in functions do. V8 leaves compiled code to format a number of
 * more than 31 bits, and keeps decimal text in the old generation of its heap.
 */

const BASE_36 = '0123456789abcdefghijklmnopqrstuvwxyz'
const THREE_DIGITS = Array.from({ length: 1000 }, (_, number) => String(number).padStart(3, '0'))

/** Equals `number.toString(36)` for an unsigned 32-bit integer. */
export function inBase36(number: number): string {
  const rest = (number / 36) | 0
  const last = BASE_36[number - rest * 36]!
  return rest === 0 ? last : rest.toString(36) + last
}

/** Equals `String(number)` for a safe integer. */
export function inDecimal(number: number): string {
  let text = ''
  let rest = number
  while (rest >= 1000) {
    const thousands = Math.floor(rest / 1000)
    text = THREE_DIGITS[rest - thousands * 1000]! + text
    rest = thousands
  }
  return `${rest}${text}`
}
