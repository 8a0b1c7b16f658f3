/**
 * Checks MessagePack from another program before msgpackr reads it. msgpackr's extensions let a few bytes stand for a value of any size:
 * a reference repeats a value, and a record repeats its keys. This pass adds up what they stand for, without building anything.
 *
 * Invariant: bytes that pass are decoded in time and memory that are linear in their length.
 */
import { HEADER_BYTES, LENGTH_BYTES } from './unpacker.ts'

/** What references may add to a message. Records may add as much, and `KEY_BYTES_PER_BYTE` for each byte of the message. */
const REPEATED_BYTES_MAX = 4 * 1024 * 1024
const KEY_BYTES_PER_BYTE = 32
/** More than the longest bigint that can be stored. */
const BIGINT_BYTES_MAX = 2_048

const EXTENSION = {
  undefined: 0x00,
  bigint: 0x42,
  error: 0x65,
  id: 0x69,
  reference: 0x70,
  record: 0x72,
  set: 0x73,
  typedArray: 0x74,
  regexp: 0x78,
  timestamp: 0xff,
} as const

const FIXED_EXTENSION_1 = 0xd4
const FIXED_EXTENSION_2 = 0xd5
const FIXED_EXTENSION_4 = 0xd6
/** Once a record is defined, its id replaces one of the integers from here to 127. */
const FIRST_RECORD = 0x40
/** The ids from here on may have a second byte, which counts in steps of 32. */
const FIRST_LONG_RECORD = 0x60
/** The string `__proto__` with each header that it can have, by its first byte. */
const PROTO_KEYS: (Buffer | undefined)[] = Array.from({ length: 256 })
for (const header of ['\xa9', '\xd9\x09', '\xda\0\x09', '\xdb\0\0\0\x09'])
  PROTO_KEYS[header.charCodeAt(0)] = Buffer.from(`${header}__proto__`, 'latin1')
const NO_BYTES: Uint8Array = new Uint8Array(0)

interface RecordShape {
  readonly keys: number
  readonly bytes: number
  /** The second byte of its id, if it has one. The whole id is the first byte plus 32 times this byte. */
  readonly high: number | undefined
}

export class ReceivedBytes {
  readonly #levelsMax: number
  #bytes = NO_BYTES
  #at = 0
  #referencedBytes = 0
  #keyBytes = 0
  /**
   * The shapes that the message has defined so far, by id. A record is msgpackr's term for an object of such a shape.
   */
  readonly #records = new Map<number, RecordShape>()
  /** For each value that has an id: its size in bytes, with the references and records in it written out. */
  readonly #sizes = new Map<number, number>()

  constructor(levelsMax: number) {
    this.#levelsMax = levelsMax
  }

  /** Returns whether the value at `start` has references. @throws Error that says what was found */
  check(bytes: Uint8Array, start: number): boolean {
    this.#bytes = bytes
    this.#at = start
    this.#referencedBytes = 0
    this.#keyBytes = 0
    try {
      this.#value(0)
      if (this.#at < bytes.length) throw new Error(`${bytes.length - this.#at} bytes after the value`)
      return this.#sizes.size > 0
    } finally {
      this.#bytes = NO_BYTES
      if (this.#records.size > 0) this.#records.clear()
      if (this.#sizes.size > 0) this.#sizes.clear()
    }
  }

  /**
   * Passes over one value. Its first byte gives its type:
   * - below 0x80, or from 0xe0: a small integer, unless a record has that id
   * - 0x80, 0x90 and 0xa0 begin the ranges of short maps, lists and strings, whose length is part of the byte
   * - 0xdc to 0xdf: a longer list or map
   * - 0xd4 to 0xd8: an extension of a fixed length, and 0xc7 to 0xc9: one whose length follows
   * - any other: a longer string, bytes, a number, a boolean or nil
   */
  #value(depth: number): void {
    if (depth > this.#levelsMax) throw new Error('a value that is nested too deeply')
    const type = this.#number(1)
    if (type < FIRST_RECORD || type >= 0xe0) return
    if (type < 0x80) return this.#records.size === 0 ? undefined : this.#recordOrInteger(type, depth)
    if (type < 0x90) return this.#entries(type - 0x80, depth)
    if (type < 0xa0) return this.#values(type - 0x90, depth)
    if (type < 0xc0) return this.#skip(type - 0xa0)
    if (type >= 0xde) return this.#entries(this.#number(type === 0xde ? 2 : 4), depth)
    if (type >= 0xdc) return this.#values(this.#number(type === 0xdc ? 2 : 4), depth)
    if (type === 0xc1) throw new Error('the byte 0xc1, which MessagePack does not use')
    if (type >= FIXED_EXTENSION_1 && type <= 0xd8)
      return this.#extension(type, 1 << (type - FIXED_EXTENSION_1), depth)
    const lengthBytes = LENGTH_BYTES[type]
    if (lengthBytes === undefined) return this.#skip((HEADER_BYTES[type - 0xc0] ?? 1) - 1)
    const length = this.#number(lengthBytes)
    if (type >= 0xc7 && type <= 0xc9) this.#extension(type, length, depth)
    else this.#skip(length)
  }

  #values(count: number, depth: number): void {
    for (let index = 0; index < count; index++) this.#value(depth + 1)
  }

  #entries(count: number, depth: number): void {
    for (let index = 0; index < count; index++) {
      this.#checkKey()
      this.#values(2, depth)
    }
  }

  /**
   * Refuses the key `__proto__`, which msgpackr would rename to `__proto_`. Perdure itself sends an object with that
   * key as a list of entries.
   */
  #checkKey(): void {
    const key = PROTO_KEYS[this.#bytes[this.#at] ?? 0]
    // Comparing the last byte first saves most keys the full comparison.
    if (key === undefined || this.#bytes[this.#at + key.length - 1] !== key.at(-1)) return
    if (key.equals(this.#bytes.subarray(this.#at, this.#at + key.length)))
      throw new Error("the key '__proto__', which can be sent only in JSON")
  }

  #extension(type: number, length: number, depth: number): void {
    const kind = this.#number(1)
    if (kind === EXTENSION.undefined || kind === EXTENSION.timestamp || kind === EXTENSION.typedArray)
      return this.#skip(length)
    if (kind === EXTENSION.bigint && length <= BIGINT_BYTES_MAX) return this.#skip(length)
    if (type === FIXED_EXTENSION_4 && kind === EXTENSION.id) return this.#identified(this.#number(4), depth)
    if (type === FIXED_EXTENSION_4 && kind === EXTENSION.reference) return this.#reference(this.#number(4))
    if ((type === FIXED_EXTENSION_1 || type === FIXED_EXTENSION_2) && kind === EXTENSION.record)
      return this.#record(length, depth)
    // For these three kinds the extension is only a marker, and the contents follow it as a list.
    const isList = kind === EXTENSION.set || kind === EXTENSION.error || kind === EXTENSION.regexp
    if (type !== FIXED_EXTENSION_1 || !isList)
      throw new Error(`an extension of type ${kind} with ${length} bytes, which is not supported`)
    this.#skip(length)
    const count = this.#listLength()
    // The list of an error begins with its name and message, and that of a regexp with its source and flags.
    const strings = kind === EXTENSION.set ? 0 : Math.min(count, 2)
    this.#strings(strings)
    this.#values(count - strings, depth)
  }

  /** Checks a value that has an id, and notes its size for the references to it. */
  #identified(id: number, depth: number): void {
    const before = this.#treeBytes
    // The id has no size while its value is checked, so `#reference` refuses a value that refers to itself.
    this.#sizes.delete(id)
    this.#value(depth + 1)
    if (this.#sizes.has(id)) throw new Error(`two values with the id ${id}`)
    this.#sizes.set(id, this.#treeBytes - before)
  }

  /** The size of what has been read so far, with its references and the keys of its records written out. */
  get #treeBytes(): number {
    return this.#at + this.#referencedBytes + this.#keyBytes
  }

  #reference(id: number): void {
    const size = this.#sizes.get(id)
    if (size === undefined) throw new Error('a reference to no earlier value, as in a cycle')
    this.#referencedBytes += size
    if (this.#referencedBytes > REPEATED_BYTES_MAX)
      throw new Error(`references that stand for more than ${REPEATED_BYTES_MAX} bytes`)
  }

  /** Checks the definition of a record, which lists its keys, and then the values of its first instance. */
  #record(idBytes: number, depth: number): void {
    const type = FIRST_RECORD | (this.#number(1) & 0x3f)
    const high = idBytes === 2 ? this.#number(1) : undefined
    if (high !== undefined && type < FIRST_LONG_RECORD) throw new Error('a record with an invalid id')
    const start = this.#at
    const keys = this.#listLength()
    this.#strings(keys)
    const record = { keys, bytes: this.#at - start, high }
    this.#records.set(type + 32 * (high ?? 0), record)
    this.#fields(record, depth)
  }

  /** Handles a byte that begins another instance of a record if one has that id, and is otherwise a small integer. */
  #recordOrInteger(type: number, depth: number): void {
    const first = this.#records.get(type)
    if (first === undefined) return
    // If the first shape with this byte was defined with an id of two bytes, each instance has a second byte too.
    const record = first.high === 0 ? this.#records.get(type + 32 * this.#number(1)) : first
    if (record === undefined) throw new Error('a record that is not defined')
    this.#fields(record, depth)
  }

  #fields(record: RecordShape, depth: number): void {
    this.#keyBytes += record.bytes
    const bytesMax = REPEATED_BYTES_MAX + KEY_BYTES_PER_BYTE * this.#bytes.length
    if (this.#keyBytes > bytesMax) throw new Error(`records whose keys stand for more than ${bytesMax} bytes`)
    this.#values(record.keys, depth)
  }

  #listLength(): number {
    const type = this.#number(1)
    if (type >= 0x90 && type < 0xa0) return type - 0x90
    if (type === 0xdc || type === 0xdd) return this.#number(type === 0xdc ? 2 : 4)
    throw new Error('an extension without its list')
  }

  #strings(count: number): void {
    for (let index = 0; index < count; index++) {
      this.#checkKey()
      const type = this.#number(1)
      if (type >= 0xa0 && type < 0xc0) this.#skip(type - 0xa0)
      else if (type >= 0xd9 && type <= 0xdb) this.#skip(this.#number(1 << (type - 0xd9)))
      else throw new Error('an extension with another value in place of a string')
    }
  }

  /** Reads an unsigned integer. */
  #number(length: number): number {
    const start = this.#at
    this.#skip(length)
    let number = 0
    for (let at = start; at < this.#at; at++) number = number * 256 + (this.#bytes[at] as number)
    return number
  }

  #skip(length: number): void {
    this.#at += length
    if (this.#at > this.#bytes.length) throw new Error('bytes that end within a value')
  }
}
