/**
 * Reads MessagePack with msgpackr, and keeps a leading U+FEFF of every string. Without its native addon, msgpackr reads long strings with a
 * `TextDecoder`, which drops one. Such strings get a second one before they are read, so stored bytes are the same with and without the addon.
 */
import type { Packr } from 'msgpackr'
import { asBuffer } from '../util/as-buffer.ts'

const BYTE_ORDER_MARK = Buffer.from('\uFEFF')

/** The size of the header for each of the type bytes 0xc0 to 0xdf. A value of a fixed size counts as all header. */
export const HEADER_BYTES = [
  1, 1, 1, 1, 2, 3, 5, 3, 4, 6, 5, 9, 2, 3, 5, 9, 2, 3, 5, 9, 3, 4, 6, 10, 18, 2, 3, 5, 3, 5, 3, 5,
]
/**
 * For the type bytes that a length follows: the size of that length. They are those of bytes (0xc4 to 0xc6), extensions
 * (0xc7 to 0xc9) and strings (0xd9 to 0xdb).
 */
export const LENGTH_BYTES: Readonly<Record<number, number>> = {
  196: 1,
  197: 2,
  198: 4,
  199: 1,
  200: 2,
  201: 4,
  217: 1,
  218: 2,
  219: 4,
}
const STRING_8 = 0xd9
const STRING_32 = 0xdb

/** Returns a function that decodes with `packr`. It works around the lost U+FEFF only if `packr` really drops one. */
export function unpackerOf(packr: Packr): (bytes: Uint8Array) => unknown {
  // Returns whether `packr` loses a part of this encoded string.
  const drops = (string: Uint8Array): boolean => {
    const text = packr.unpack(string) as string
    const first = HEADER_BYTES[string[0]! - 0xc0]!
    return text !== Buffer.from(string.subarray(first)).toString()
  }
  // The probe is long, because only long strings are read with a `TextDecoder`.
  if (!drops(packr.pack('\uFEFF'.padEnd(1_000)))) return bytes => packr.unpack(bytes)
  return given => {
    const bytes = asBuffer(given)
    return packr.unpack(bytes.includes(BYTE_ORDER_MARK) ? withDoubledMarks(bytes, drops) : given)
  }
}

/**
 * Returns the bytes with a second U+FEFF before each string that would lose its first. MessagePack is a flat sequence
 * of headers and data, so nesting need not be followed. Damaged bytes are left to msgpackr.
 */
function withDoubledMarks(bytes: Buffer, drops: (string: Uint8Array) => boolean): Buffer {
  const parts: Uint8Array[] = []
  let copied = 0
  for (let at = 0; at < bytes.length;) {
    const type = bytes[at]!
    const data = at + (HEADER_BYTES[type - 0xc0] ?? 1)
    if (data > bytes.length) break
    const lengthBytes = LENGTH_BYTES[type]
    // A string of up to 31 bytes has its length in its type byte.
    const shortLength = type >= 0xa0 && type < 0xc0 ? type - 0xa0 : 0
    const end = data + (lengthBytes === undefined ? shortLength : bytes.readUIntBE(at + 1, lengthBytes))
    const isString = type >= STRING_8 && type <= STRING_32 && end <= bytes.length
    if (
      isString &&
      BYTE_ORDER_MARK.equals(bytes.subarray(data, data + BYTE_ORDER_MARK.length)) &&
      drops(bytes.subarray(at, end))
    ) {
      const header = Buffer.of(STRING_32, 0, 0, 0, 0)
      header.writeUInt32BE(end - data + BYTE_ORDER_MARK.length, 1)
      parts.push(bytes.subarray(copied, at), header, BYTE_ORDER_MARK)
      copied = data
    }
    at = end
  }
  return Buffer.concat([...parts, bytes.subarray(copied)])
}
