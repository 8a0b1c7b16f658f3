/**
 * Finds free local ports below the ephemeral range. Within that range, a client that keeps reconnecting to a stopped
 * server could be assigned the server's port and connect to itself.
 *
 * A free port may be taken a moment later, so callers must be ready to try another.
 */
import { createServer } from 'node:net'

const FIRST = 15_000
const COUNT = 17_000
/** Spreads the first ports of different processes. */
const STRIDE = 97

let next = (process.pid * STRIDE) % COUNT

/** @throws if no port in the range is free. */
export async function freePort(): Promise<number> {
  for (let tries = 0; tries < COUNT; tries++) {
    const port = FIRST + next
    next = (next + 1) % COUNT
    if (await isFree(port)) return port
  }
  throw new Error(`no port from ${FIRST} to ${FIRST + COUNT - 1} is free`)
}

function isFree(port: number): Promise<boolean> {
  return new Promise(resolve => {
    const server = createServer()
    server.once('error', () => resolve(false))
    server.listen({ port, host: '127.0.0.1', exclusive: true }, () => server.close(() => resolve(true)))
  })
}
