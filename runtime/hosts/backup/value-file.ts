/** A file of encoded values, each after its length, that is written and read without holding it in memory. */
import { createHash } from 'node:crypto'
import { closeSync, createReadStream, fstatSync, fsyncSync, openSync, readSync, writeFileSync } from 'node:fs'
import { decodeReceived, encode, toErrorValue } from '#actors/codec/codec.ts'
import { SetupError } from '#actors/errors/errors.ts'

const LENGTH_BYTES = 4
const BUFFER_BYTES = 256 * 1024

export interface FileSummary {
  readonly count: number
  readonly sha256: string
}

export class ValueWriter<Value> {
  readonly #fd: number
  readonly #hash = createHash('sha256')
  #buffered: Uint8Array[] = []
  #bytes = 0
  #count = 0

  constructor(file: string) {
    this.#fd = openSync(file, 'wx')
  }

  write(value: Value): void {
    const bytes = encode(value)
    const length = Buffer.allocUnsafe(LENGTH_BYTES)
    length.writeUInt32LE(bytes.length)
    this.#buffered.push(length, bytes)
    this.#bytes += bytes.length
    this.#count++
    if (this.#bytes >= BUFFER_BYTES) this.#flush()
  }

  /** Makes the file durable. */
  finish(): FileSummary {
    this.#flush()
    fsyncSync(this.#fd)
    return { count: this.#count, sha256: this.#hash.digest('hex') }
  }

  close(): void {
    closeSync(this.#fd)
  }

  #flush(): void {
    const bytes = Buffer.concat(this.#buffered)
    this.#buffered = []
    this.#bytes = 0
    this.#hash.update(bytes)
    writeFileSync(this.#fd, bytes)
  }
}

/** Writes a file with what `fill` passes to the writer. */
export async function writeValues<Value>(
  file: string,
  fill: (writer: ValueWriter<Value>) => Promise<void>,
): Promise<FileSummary> {
  const writer = new ValueWriter<Value>(file)
  try {
    await fill(writer)
    return writer.finish()
  } finally {
    writer.close()
  }
}

/** @throws SetupError `JournalCorrupt` if the file ends within a value, or has one that cannot be decoded */
export function* readValues<Value>(file: string): Generator<Value> {
  const fd = openSync(file, 'r')
  const { size } = fstatSync(fd)
  let rest = Buffer.alloc(0)
  // Reads on until `rest` has that many bytes, and returns false if the file ends first. A damaged length may be huge,
  // so it is compared with the file's size before a buffer is allocated.
  const fill = (length: number): boolean => {
    if (rest.length >= length) return true
    if (length > size) return false
    const more = Buffer.allocUnsafe(Math.max(BUFFER_BYTES, length - rest.length))
    rest = Buffer.concat([rest, more.subarray(0, readSync(fd, more))])
    return rest.length >= length
  }
  try {
    while (fill(LENGTH_BYTES)) {
      const end = LENGTH_BYTES + rest.readUInt32LE(0)
      if (!fill(end)) break
      yield valueIn(file, rest.subarray(LENGTH_BYTES, end)) as Value
      rest = rest.subarray(end)
    }
    if (rest.length > 0) throw damaged(file, 'it ends within a value')
  } finally {
    closeSync(fd)
  }
}

function valueIn(file: string, bytes: Uint8Array): unknown {
  try {
    return decodeReceived(bytes)
  } catch (error) {
    throw damaged(file, `it has ${toErrorValue(error).message}`)
  }
}

/** @throws SetupError `JournalCorrupt` */
export async function assertChecksum(file: string, sha256: string): Promise<void> {
  const hash = createHash('sha256')
  try {
    for await (const chunk of createReadStream(file)) hash.update(chunk)
  } catch (error) {
    throw damaged(file, toErrorValue(error).message)
  }
  if (hash.digest('hex') !== sha256)
    throw damaged(file, "it does not match the checksum in the backup's manifest")
}

function damaged(file: string, reason: string): SetupError {
  return new SetupError('JournalCorrupt', `${file} is damaged: ${reason}`, { file })
}
