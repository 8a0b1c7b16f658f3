/** Changes the configuration of a running nats-server, as an operator does. */
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { NatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { untilMatches } from '../until.ts'

/** Replaces a part of the configuration, and resolves once the server has reloaded it. */
export async function reload(server: NatsServer, before: string, after: string): Promise<void> {
  const file = join(server.storeDir, '..', 'server.conf')
  const countReloads = async () => (await server.logs()).split('Reloaded server configuration').length
  const reloads = await countReloads()
  await writeFile(
    file,
    (await readFile(file, 'utf8')).replace(before, () => after),
  )
  process.kill(server.pid, 'SIGHUP')
  await untilMatches(countReloads, count => count > reloads)
}
