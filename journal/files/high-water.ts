/**
 * The high-water mark: the last durable commit, recorded in a small file beside the journal. It detects a WAL that has
 * lost its tail, which SQLite cannot. Two checksummed slots are written alternately, so a torn write leaves the
 * previous mark intact.
 *
 * Invariant: a mark is written only after its commit is durable, so it is never ahead of the journal. The mark on disk
 * may lag, because it is not synced with every commit. That hides a loss only if the same power failure also destroys
 * data that was already synced.
 */
import { closeSync, existsSync, fsyncSync, openSync, readFileSync, writeSync } from 'node:fs'
import { crc32 } from 'node:zlib'
import { syncDirectory } from './directory.ts'
import { PRIVATE_FILE } from './private-files.ts'

export interface HighWaterMark {
  /** The segment's number, 0 before the first. */
  readonly number: number
  /** Position of its last entry. */
  readonly position: number
  /** Its chain hash. */
  readonly hash: Buffer
}

// The layout of a mark: `MAGIC` (4 bytes), `number` (8), `position` (8), `hash` (32), and a CRC-32 of all these (4).
const MAGIC = 0x50484d31
const HASH_BYTES = 32
const HASH_AT = 20
const CHECKSUM_AT = HASH_AT + HASH_BYTES
const MARK_BYTES = CHECKSUM_AT + 4
/** The slots are in different disk sectors, so one torn write cannot damage both. */
const SLOT_BYTES = 4096

/** The newest valid mark; `missing` without a file, `damaged` if neither slot is valid. */
export function readHighWater(file: string): HighWaterMark | 'missing' | 'damaged' {
  if (!existsSync(file)) return 'missing'
  const bytes = readFileSync(file)
  const marks = [0, 1]
    .map(slot => unpack(bytes.subarray(slot * SLOT_BYTES)))
    .filter(mark => mark !== undefined)
  return (
    marks.reduce<HighWaterMark | undefined>(
      (newest, mark) => (newest === undefined || mark.number > newest.number ? mark : newest),
      undefined,
    ) ?? 'damaged'
  )
}

export class HighWaterFile {
  readonly #fd: number
  readonly #syncEvery: number
  #unsynced = 0
  #slot = 0

  /**
   * Writes `mark` to both slots. The first is synced before the second is written, so a crash cannot tear both.
   * @param syncEvery the number of writes after which the file is synced
   */
  constructor(file: string, mark: HighWaterMark, syncEvery: number) {
    const isNew = !existsSync(file)
    this.#fd = openSync(file, isNew ? 'w+' : 'r+', PRIVATE_FILE)
    this.#syncEvery = syncEvery
    this.write(mark)
    this.sync()
    this.write(mark)
    this.sync()
    if (isNew) syncDirectory(file)
  }

  write(mark: HighWaterMark): void {
    writeSync(this.#fd, pack(mark), 0, MARK_BYTES, this.#slot * SLOT_BYTES)
    this.#slot = 1 - this.#slot
    if (++this.#unsynced >= this.#syncEvery) this.sync()
  }

  sync(): void {
    if (this.#unsynced === 0) return
    fsyncSync(this.#fd)
    this.#unsynced = 0
  }

  close(): void {
    this.sync()
    closeSync(this.#fd)
  }
}

function pack({ number, position, hash }: HighWaterMark): Buffer {
  const bytes = Buffer.alloc(MARK_BYTES)
  bytes.writeUInt32LE(MAGIC, 0)
  bytes.writeDoubleLE(number, 4)
  bytes.writeDoubleLE(position, 12)
  hash.copy(bytes, HASH_AT)
  bytes.writeUInt32LE(crc32(bytes.subarray(0, CHECKSUM_AT)), CHECKSUM_AT)
  return bytes
}

function unpack(bytes: Buffer): HighWaterMark | undefined {
  if (bytes.length < MARK_BYTES || bytes.readUInt32LE(0) !== MAGIC) return undefined
  if (bytes.readUInt32LE(CHECKSUM_AT) !== crc32(bytes.subarray(0, CHECKSUM_AT))) return undefined
  return {
    number: bytes.readDoubleLE(4),
    position: bytes.readDoubleLE(12),
    hash: Buffer.from(bytes.subarray(HASH_AT, CHECKSUM_AT)),
  }
}
