/**
 * The cold bench: a member with an empty disk takes over many orders, a tenth of them active. Measures the time from
 * its spawn to the first answer and to an answer from every shard, and the bytes that it receives.
 */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { connect } from '#runtime/index.ts'
import { type NatsServer, startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import type { Bench } from '../bench.ts'
import { WAITING_EVERY } from '../fill.ts'
import { order } from '../order-machine.ts'
import { round } from '../statistics.ts'
import { fillCluster } from './filled-cluster.ts'
import { Peer } from './peer.ts'

const ORDERS = 1_000_000
const SHARDS = 64
const LOOK_EVERY_MS = 5
const ASK_MS_MAX = 120_000

export const coldBench: Bench = {
  name: 'cold',
  question: 'how soon a member with an empty disk has taken over very many orders, a tenth of them live',
  async *run({ actors = ORDERS, shards = SHARDS, directory, progress }) {
    const server = await startNatsServer({ storeDir: join(directory, 'store') })
    try {
      const filled = await fillCluster(server.url, { actors, shards, directory, progress })
      progress('cold: a member with an empty disk')
      const before = await bytesSent(server)
      const taken = await takeOver(server.url, filled.waiting, join(directory, 'cold'), shards)
      const moved = (await bytesSent(server)) - before
      const { waiting: _, ...figures } = filled
      yield {
        bench: 'cold',
        orders: actors,
        live: Math.ceil(actors / WAITING_EVERY),
        shards,
        ...figures,
        ...taken,
        movedMb: round(moved / 2 ** 20),
        movedBytesPerOrder: Math.round(moved / actors),
      }
    } finally {
      await server.stop()
    }
  },
}

/** Starts the member, and asks one order of each shard as soon as the member is up. */
async function takeOver(servers: string, waiting: readonly string[], path: string, shards: number) {
  mkdirSync(path)
  const began = performance.now()
  const sinceMs = () => Math.round(performance.now() - began)
  const connecting = connect({ actors: [order], servers, limits: { remoteAwayMsMax: ASK_MS_MAX } })
  const member = await Peer.start('./member.ts', { servers, path, shards }, undefined)
  const client = await connecting
  try {
    const memberMs = sinceMs()
    const options = { timeoutMs: ASK_MS_MAX }
    const answered = await Promise.all(
      waiting.map(id => client.actor(order, id).ask({ type: 'DELIVERED' }, options).then(sinceMs)),
    )
    while ((await member.ask<number>('owned')) < shards) await delay(LOOK_EVERY_MS)
    const allOwnedMs = sinceMs()
    const { rssMb } = await member.ask<{ rssMb: number }>('sample')
    await member.ask('end')
    await member.ended()
    return {
      memberMs,
      firstAnswerMs: Math.min(...answered),
      allShardsAnswerMs: Math.max(...answered),
      allOwnedMs,
      memberRssMb: rssMb,
    }
  } finally {
    member.kill()
    await client[Symbol.asyncDispose]()
  }
}

/** The bytes that the server has sent to all connections. */
async function bytesSent(server: NatsServer): Promise<number> {
  return Number((await server.monitor('/varz'))?.out_bytes)
}
