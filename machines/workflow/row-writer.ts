/**
 * Encodes the successive rows of one workflow. A row has lists of up to thousands of items (pending steps, events, calls), of
 * which a step changes few. So the items that the previous row had too are copied from its bytes.
 *
 * Invariant: the bytes are those of `encode`, provided that an item of such a list is never changed in place.
 */
import { plainWriter } from '../../actors/codec/codec.js'
import { limits } from '../../actors/limits/limits.js'

interface WrittenList {
  readonly items: readonly unknown[]
  /** The offset of each item in the row, then the end of the last. */
  readonly offsets: readonly number[]
}

/** How many items in a row may have been removed for those after them to be found. */
const GAP_MAX = 128
const NO_LIST: WrittenList = { items: [], offsets: [] }
const writer = plainWriter()

export class RowWriter {
  #bytes: Uint8Array | undefined
  #lists: readonly (WrittenList | undefined)[] | undefined

  /**
   * Returns false if the row has a value that is not plain.
   * @param reused the indexes of the fields that are such lists
   * @param allocate returns the place for the bytes, which must not change afterwards
   */
  write(row: readonly unknown[], reused: readonly number[], allocate: (length: number) => Buffer): boolean {
    try {
      const lists: WrittenList[] = []
      writer.list(row.length)
      for (const [index, field] of row.entries()) {
        if (Array.isArray(field) && reused.includes(index)) {
          const list = this.#writeList(field, this.#lists?.[index] ?? NO_LIST)
          if (list === undefined) return false
          lists[index] = list
        } else if (!writeValue(field)) return false
      }
      const bytes = allocate(writer.length)
      writer.copySince(0, bytes, 0)
      this.#bytes = bytes
      this.#lists = lists
      return true
    } finally {
      writer.truncate(0)
    }
  }

  #writeList(items: readonly unknown[], before: WrittenList): WrittenList | undefined {
    const offsets = new Array<number>(items.length + 1)
    writer.list(items.length)
    let next = 0
    for (let index = 0; index < items.length; ) {
      const first = indexNear(before.items, items[index], next)
      if (first === -1) {
        offsets[index] = writer.length
        if (!writeValue(items[index++])) return undefined
        continue
      }
      const start = before.offsets[first]!
      const shift = writer.length - start
      next = first
      while (index < items.length && next < before.items.length && items[index] === before.items[next])
        offsets[index++] = before.offsets[next++]! + shift
      writer.writeBytes(this.#bytes!.subarray(start, before.offsets[next]))
    }
    offsets[items.length] = writer.length
    return { items, offsets }
  }
}

function writeValue(value: unknown): boolean {
  return writer.write(value, limits.payloadDepthMax, true)
}

function indexNear(items: readonly unknown[], item: unknown, from: number): number {
  const end = Math.min(items.length, from + GAP_MAX + 1)
  for (let index = from; index < end; index++) if (items[index] === item) return index
  return -1
}
