/** Opens the data of a release in an embedded runtime, and as the only member of a cluster. */
import { join } from 'node:path'
import { test } from 'node:test'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { restoreAndResume } from '#test/support/restores.ts'
import { TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'
import { unpack } from './archives.ts'

export interface Host {
  /** The data directory. Backups and other files of the release's program are beside it, as `<path>.<name>`. */
  readonly path: string
  /** The URL of NATS; undefined for an embedded runtime. */
  readonly servers?: string | undefined
  readonly clusterName?: string
}

export const HOST_KINDS = ['embedded', 'cluster'] as const

/** Declares one test for each kind of host, each on its own copy of the archive. */
export function testStored(version: string, title: string, run: (host: Host) => Promise<void>): void {
  for (const kind of HOST_KINDS)
    test(`${version}, ${kind}: ${title}`, { timeout: 2 * TIMEOUT_MS }, t =>
      runOnHost(kind, unpack(t, `${version}/stored.tar.gz`), run),
    )
}

export async function runOnHost(
  kind: (typeof HOST_KINDS)[number],
  directory: string,
  run: (host: Host) => Promise<void>,
): Promise<void> {
  if (kind === 'embedded') return await run({ path: join(directory, 'journal') })
  const server = await startNatsServer({
    storeDir: join(directory, 'nats-store'),
    jetstream: 'max_file_store: 4GB',
  })
  try {
    await run({ path: join(directory, 'member'), servers: server.url })
  } finally {
    await server.stop()
  }
}

/** The options of `createRuntime`, apart from the actors. */
export function hostOptions({ path, servers, clusterName }: Host) {
  return {
    path,
    // Idempotency keys must outlast the age of the archive.
    limits: { ...testLimits, pauseAfterMs: 50 * 365 * 86_400_000, memberAwayMsMax: 10_000 },
    ...(servers !== undefined && { cluster: { servers, name: clusterName, shards: 2, member: 'm1' } }),
  }
}

/** Restores `<path>.backup` into a new directory or cluster. */
export async function restoreBackup({ path, servers }: Host): Promise<Host> {
  const restored = { path: `${path}.restored`, servers, clusterName: 'restored' }
  const target = servers ? ['--nats', servers, '--cluster-name', restored.clusterName] : [restored.path]
  await restoreAndResume(`${path}.backup`, ...target)
  return restored
}
