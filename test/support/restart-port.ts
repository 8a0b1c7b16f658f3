/** A port for a server that is stopped and started again. One that the system has chosen could go to another test in between. */
import { once } from 'node:events'
import { createServer } from 'node:net'

/** Above the ports that browsers refuse, and below those of test NATS servers and the ephemeral range. */
const FIRST = 11_000
const COUNT = 4_000

export async function restartPort(): Promise<number> {
  for (let tries = 0; tries < COUNT; tries++) {
    const port = FIRST + ((process.pid + tries) % COUNT)
    const server = createServer().listen(port, '127.0.0.1')
    if (!(await once(server, 'listening').catch(() => false))) continue
    await once(server.close(), 'close')
    return port
  }
  throw new Error(`no port from ${FIRST} to ${FIRST + COUNT - 1} is free`)
}
