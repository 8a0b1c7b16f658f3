/**
 * The messages of a channel: a connection to the control socket that begins with `CONNECT`, and then carries frequent
 * verbs without the cost of an HTTP request for each. A frame has the length of its body, the number of its request,
 * and the body in MessagePack. Responses come in any order.
 */

import type { Duplex } from 'node:stream'

/** The target of `CONNECT`. Another protocol needs another name. */
export const CHANNEL_TARGET = 'worker:1'
/** In the response to `CONNECT`: the longest body that the runtime reads. */
export const BYTES_MAX_HEADER = 'perdure-bytes-max'

/** The verbs of workers, and those that the command line sends for each actor or dead letter. */
export const CHANNEL_VERBS = [
  'poll',
  'report',
  'history',
  'published',
  'retryDeadLetter',
  'dropDeadLetter',
] as const
export type ChannelVerb = (typeof CHANNEL_VERBS)[number]

const HEAD_BYTES = 8

export function writeFrame(socket: Duplex, number: number, body: Uint8Array): void {
  const frame = Buffer.allocUnsafe(HEAD_BYTES + body.length)
  frame.writeUInt32BE(body.length, 0)
  frame.writeUInt32BE(number, 4)
  frame.set(body, HEAD_BYTES)
  // Frames that are ready together, such as the responses to requests that have arrived together, take one system call.
  if (socket.writableCorked === 0) {
    socket.cork()
    process.nextTick(() => socket.uncork())
  }
  socket.write(frame)
}

/** Calls `receive` for each frame. A longer one than allowed destroys the socket. */
export function readFrames(
  socket: Duplex,
  bytesMax: number,
  receive: (number: number, body: Uint8Array) => void,
): void {
  let chunks: Buffer[] = []
  let length = 0
  let needed = HEAD_BYTES
  socket.on('data', (chunk: Buffer) => {
    chunks.push(chunk)
    length += chunk.length
    if (length < needed) return
    let rest = chunks.length === 1 ? chunk : Buffer.concat(chunks)
    for (;;) {
      needed = HEAD_BYTES + (rest.length < HEAD_BYTES ? 0 : rest.readUInt32BE(0))
      if (needed > HEAD_BYTES + bytesMax)
        return void socket.destroy(
          new RangeError(`a message has ${needed} bytes, at most ${bytesMax} are allowed`),
        )
      if (rest.length < needed) break
      receive(rest.readUInt32BE(4), rest.subarray(HEAD_BYTES, needed))
      rest = rest.subarray(needed)
    }
    chunks = rest.length === 0 ? [] : [rest]
    length = rest.length
  })
}
