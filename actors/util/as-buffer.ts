/** Returns the same memory as a `Buffer`. A view takes over 100 bytes, so none is made for a `Buffer`. */
export function asBuffer(bytes: ArrayBufferView): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}
