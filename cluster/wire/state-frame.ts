/**
 * Encodes facts about an actor together with its encoded state. The state follows them as raw bytes, since bytes inside a MessagePack
 * value are slow to write and read.
 */
import { decode, encode } from '../../actors/codec.js'

export interface StateFrame {
  readonly head: unknown
  /** A view of the bytes that were read. */
  readonly state: Uint8Array
}

const LENGTH_BYTES = 4
const NO_STATE = new Uint8Array(0)

/** @throws UnserialisableError when the head cannot be encoded. */
export function packFrame(head: unknown, state: Uint8Array = NO_STATE): Uint8Array {
  const packed = encode(head)
  const bytes = Buffer.allocUnsafe(LENGTH_BYTES + packed.length + state.length)
  bytes.writeUInt32LE(packed.length)
  bytes.set(packed, LENGTH_BYTES)
  bytes.set(state, LENGTH_BYTES + packed.length)
  return bytes
}

/** @throws Error for a malformed frame. */
export function readFrame(bytes: Uint8Array): StateFrame {
  const all = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const end = LENGTH_BYTES + (all.length < LENGTH_BYTES ? 0 : all.readUInt32LE())
  if (end > all.length) throw new Error(`${all.length} bytes are not a valid answer from a member`)
  const state = new Uint8Array(bytes.buffer, bytes.byteOffset + end, bytes.length - end)
  return { head: decode(all.subarray(LENGTH_BYTES, end)), state }
}
