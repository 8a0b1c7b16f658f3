/**
 * Writes MessagePack with msgpackr, at any depth. An object with a reserved key takes four levels in the stored form, so a value that is
 * within the limit of depth can overflow msgpackr's stack.
 */
import type { Packr } from 'msgpackr'

/** @param tree lists, plain objects, Buffers and primitives */
export function packDeep(packr: Packr, tree: unknown): Buffer {
  try {
    return packr.pack(tree)
  } catch (error) {
    // A stack overflow is a RangeError.
    if ((error as Error).name !== 'RangeError') throw error
    return packWithoutRecursion(packr, tree)
  }
}

/** Packs a tree with a loop. The bytes must equal those of msgpackr, since they are hashed and compared. */
function packWithoutRecursion(packr: Packr, tree: unknown): Buffer {
  const parts: Uint8Array[] = []
  const left = [tree]
  while (left.length > 0) {
    const value = left.pop()
    if (typeof value !== 'object' || value === null || Buffer.isBuffer(value)) {
      parts.push(packr.pack(value))
      continue
    }
    // A map is written as its keys and values in turn. They are pushed in reverse, so that they are popped in order.
    const items = Array.isArray(value) ? value : Object.entries(value).flat()
    parts.push(items === value ? header(items.length, 0x90, 0xdc) : header(items.length / 2, 0x80, 0xde))
    for (let index = items.length - 1; index >= 0; index--) left.push(items[index])
  }
  return Buffer.concat(parts)
}

/**
 * Returns the header of a list or map. A count below 16 is added to the type byte `short`. A larger count follows the
 * type byte `long` in two bytes, or `long + 1` in four.
 */
function header(count: number, short: number, long: number): Uint8Array {
  if (count < 16) return Uint8Array.of(short | count)
  if (count <= 0xffff) return Uint8Array.of(long, count >> 8, count)
  return Uint8Array.of(long + 1, count >> 24, count >> 16, count >> 8, count)
}
