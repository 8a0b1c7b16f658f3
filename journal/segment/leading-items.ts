/**
 * Decodes the first items of a stored list without reading the rest, such as the address of a record. Handles only
 * strings and numbers as `PlainWriter` encodes them; otherwise the caller must decode the whole list.
 */

type Item = string | number

/** Undefined unless the bytes at `from` are a list that begins with `count` strings or numbers. */
export function leadingItems(bytes: Buffer, count: number, from = 0): readonly Item[] | undefined {
  reader.begin(bytes, from)
  if (reader.listLength() < count) return undefined
  const items: Item[] = []
  while (items.length < count) {
    const item = reader.next()
    if (item === undefined) return undefined
    items.push(item)
  }
  return items
}

const SHORT_BYTES_MAX = 10

class Reader {
  #bytes: Buffer = Buffer.alloc(0)
  #at = 0
  /** The last text of each length. Versions and statuses repeat, and comparing is cheaper than decoding. */
  readonly #shortTexts: (string | undefined)[] = []

  begin(bytes: Buffer, from: number): void {
    this.#bytes = bytes
    this.#at = from
  }

  /** 0 when there is no list. */
  listLength(): number {
    const word = this.#bytes[this.#at++]!
    if ((word & 0xf0) === 0x90) return word & 0x0f
    return word === 0xdc ? this.#uint(2) : 0
  }

  next(): Item | undefined {
    const word = this.#bytes[this.#at++]!
    if (word < 0x80) return word
    if ((word & 0xe0) === 0xa0) return this.#text(word & 0x1f)
    switch (word) {
      case 0xd9:
        return this.#text(this.#uint(1))
      case 0xda:
        return this.#text(this.#uint(2))
      case 0xcc:
        return this.#uint(1)
      case 0xcd:
        return this.#uint(2)
      case 0xce:
        return this.#uint(4)
      case 0xcb:
        this.#at += 8
        return this.#bytes.readDoubleBE(this.#at - 8)
      default:
        return undefined
    }
  }

  #uint(length: number): number {
    this.#at += length
    return this.#bytes.readUIntBE(this.#at - length, length)
  }

  #text(length: number): string {
    const from = this.#at
    this.#at += length
    const known = this.#shortTexts[length]
    if (known !== undefined && isAsciiAt(this.#bytes, from, known)) return known
    const text = this.#bytes.toString('utf8', from, this.#at)
    if (length <= SHORT_BYTES_MAX && text.length === length) this.#shortTexts[length] = text
    return text
  }
}

function isAsciiAt(bytes: Buffer, from: number, text: string): boolean {
  for (let index = 0; index < text.length; index++)
    if (bytes[from + index] !== text.charCodeAt(index)) return false
  return true
}

/** Shared to avoid an allocation per call, which is safe because decoding is synchronous. */
const reader = new Reader()
