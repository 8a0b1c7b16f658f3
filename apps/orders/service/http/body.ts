/** Reads the body of a request, by default up to the size of a message. */
import type { Context } from 'hono'
import { z } from 'zod'
import { issuesOf } from '../common/issues.ts'
import { BadMessage } from '../intake/bad-message.ts'
import { messageBytesMax } from '../intake/decode.ts'

/**
 * A larger body in chunks is still read up to here, so that its sender gets the refusal and can reuse the connection.
 */
const discardedBytesMax = 4 * 1024 * 1024

/**
 * Returns the body, or undefined if it is too large. Hono's `bodyLimit` is not used: it is slow, and fails on a body in
 * chunks unless globals are replaced.
 */
export async function bodyOf(c: Context, bytesMax = messageBytesMax): Promise<Uint8Array | undefined> {
  const length = Number(c.req.header('content-length'))
  if (length <= bytesMax) return new Uint8Array(await c.req.arrayBuffer())
  // The server discards a body that nobody has begun to read.
  if (length > bytesMax) return undefined
  // There is no Content-Length, so `length` is NaN and the body comes in chunks.
  const chunks: Uint8Array[] = []
  let bytes = 0
  // Cancelling the rest would close the connection before the refusal is sent.
  for await (const chunk of c.req.raw.body?.values({ preventCancel: true }) ?? []) {
    bytes += chunk.length
    if (bytes <= bytesMax) chunks.push(chunk)
    else if (bytes > discardedBytesMax) {
      c.header('connection', 'close')
      break
    }
  }
  return bytes > bytesMax ? undefined : Buffer.concat(chunks)
}

/** @throws BadMessage */
export async function parseBody<Body>(c: Context, schema: z.ZodType<Body>): Promise<Body> {
  const bytes = await bodyOf(c)
  if (bytes === undefined) throw new BadMessage(`expected at most ${messageBytesMax} bytes`)
  try {
    return schema.parse(JSON.parse(new TextDecoder().decode(bytes)))
  } catch (error) {
    throw new BadMessage(error instanceof z.ZodError ? issuesOf(error) : 'expected JSON')
  }
}
