/** Joins several buffers into one, with random access to each part. */
import { plainWriter } from '../../actors/codec.js'

const COUNT_BYTES = 4
const END_BYTES = 4

/** Layout: the number of parts, the end offset of each, then the parts. */
export class FrameWriter {
  readonly to = plainWriter()
  #ends = 0

  /** @param count number of parts that will follow. */
  begin(count: number): void {
    this.to.truncate(0)
    this.to.setUint32(this.to.reserve(COUNT_BYTES), count)
    this.#ends = this.to.reserve(count * END_BYTES)
  }

  endPart(): void {
    this.to.setUint32(this.#ends, this.to.length)
    this.#ends += END_BYTES
  }

  /** Returns the joined buffer. Call it after the last `endPart`. */
  finish(): Buffer {
    return this.to.since(0)
  }

  /** Copies the joined buffer into `target` at an offset, and returns a view of the copy. */
  finishIn(target: Buffer, at: number): Buffer {
    this.to.copySince(0, target, at)
    return target.subarray(at, at + this.to.length)
  }
}

/** Size of the header for `count` parts. */
export function frameHeadBytes(count: number): number {
  return COUNT_BYTES + count * END_BYTES
}

/** Writes the header in front of parts that are already in `joined`, and returns `joined`. */
export function writeFrameHead(joined: Buffer, ends: readonly number[]): Buffer {
  joined.writeUInt32LE(ends.length, 0)
  ends.forEach((end, index) => void joined.writeUInt32LE(end, COUNT_BYTES + index * END_BYTES))
  return joined
}

export function frameCount(joined: Buffer): number {
  return joined.readUInt32LE(0)
}

/** The part at an index, from 0; a view, not a copy. */
export function frameAt(joined: Buffer, index: number): Buffer {
  const count = frameCount(joined)
  if (index < 0 || index >= count) throw new RangeError(`part ${index} of ${count}`)
  return joined.subarray(frameStart(joined, index), frameStart(joined, index + 1))
}

export function isEmptyFrame(joined: Buffer, index: number): boolean {
  return frameStart(joined, index) === frameStart(joined, index + 1)
}

function frameStart(joined: Buffer, index: number): number {
  return index === 0
    ? frameHeadBytes(frameCount(joined))
    : joined.readUInt32LE(COUNT_BYTES + (index - 1) * END_BYTES)
}
