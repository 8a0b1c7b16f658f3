/** The setup for the client contract tests: a cluster of one member in this process, on a real NATS server. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect as natsConnect } from '@nats-io/transport-node'
import { connect } from '#runtime/connect.ts'
import type { FixtureMaker } from '#test/contracts/client-fixtures.ts'
import { startRuntime } from './members.ts'
import { managerOf } from './nats/nats-fixture.ts'
import { inspectionLimits } from './timeouts.ts'

/** Few, so that the journals open quickly; more than one, so that messages cross shards. */
const SHARDS = 3
const LIMITS = { ...inspectionLimits, leaveMsMax: 100 }

let clusters = 0

/** Deletes a cluster's streams, because a server has room for only a limited number. */
async function remove({ servers, name }: { servers: string; name: string }): Promise<void> {
  const connection = await natsConnect({ servers })
  const manager = await managerOf(connection)
  for await (const { config } of manager.streams.list())
    if (
      config.name
        .replace(/^(KV|OBJ)_/, '')
        .toLowerCase()
        .startsWith(`${name}_`)
    )
      await manager.streams.delete(config.name)
  await connection.close()
}

export function clusterFixture(servers: () => string): FixtureMaker {
  return async (actors, given = {}, isLeaving = false) => {
    const limits = { ...LIMITS, ...(isLeaving && { remoteAwayMsMax: 4_000 }), ...given }
    const path = mkdtempSync(join(tmpdir(), 'perdure-member-'))
    const cluster = { servers: servers(), name: `fixture${++clusters}` }
    const start = () =>
      startRuntime({
        actors,
        path,
        limits,
        control: false,
        cluster: { ...cluster, shards: SHARDS },
      })
    let runtime = await start()
    const client = await connect({ authorize: () => true, actors, ...cluster, limits })
    return {
      client,
      storesCommands: true,
      async crash() {
        await runtime.stop()
        runtime = await start()
      },
      stop: () => runtime.stop(),
      async [Symbol.asyncDispose]() {
        await client[Symbol.asyncDispose]()
        await runtime.stop()
        await remove(cluster)
        rmSync(path, { recursive: true, force: true, maxRetries: 20 })
      },
    }
  }
}
