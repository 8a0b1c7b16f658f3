/**
 * The deploy bench: members that have restarted before are restarted one at a time, while a client starts workflows.
 * For two amounts of history, it measures the bytes that NATS sends, the journals that the members create, and the
 * longest time from the request that starts a workflow to the beginning of its activity.
 */
import { createHash } from 'node:crypto'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import * as perdure from 'perdure'
import { shardsIn } from '#runtime/core/shard/directory-mode.ts'
import { type NatsServer, startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { until } from '#test/support/until.ts'
import type { Bench, Line } from '../bench.ts'
import { round } from '../statistics.ts'
import { defineDeployActors } from './deploy-actors.ts'
import { Peer } from './peer.ts'

const SHARDS = 16
const BOXES = 100
const TEXT_BYTES = 30_000
const HISTORY_MB = [6, 60]
/** This many workflows are started from each stop on, and again from each start on. */
const JOBS = 20
const JOB_EVERY_MS = 100

const { box, job } = defineDeployActors(perdure)
let jobCount = 0
type Client = Awaited<ReturnType<typeof perdure.connect>>

export const deployBench: Bench = {
  name: 'deploy',
  question: 'what a rolling deploy copies, and how long activities wait meanwhile',
  async *run({ members = [2, 3, 4], checkout, directory, progress }) {
    for (const count of members) {
      const folder = join(directory, String(count))
      const server = await startNatsServer({ storeDir: join(folder, 'store') })
      const cluster = new Cluster(server, count, folder, checkout)
      try {
        progress(`deploy: ${count} members`)
        yield* measure(cluster)
      } finally {
        cluster.kill()
        await server.stop()
      }
    }
  },
}

async function* measure(cluster: Cluster): AsyncIterable<Line> {
  for (const id of cluster.ids) await cluster.start(id)
  for (const id of cluster.ids) {
    await cluster.stop(id)
    await cluster.start(id)
  }
  await using client = await perdure.connect({ actors: [box, job], servers: cluster.server.url })
  let storedBytes = 0
  for (const historyMb of HISTORY_MB) {
    // Members delete the journals of shards that have moved away.
    await until(() => cluster.journals().length === 2 * SHARDS || undefined)
    for (; storedBytes < historyMb * 1e6; storedBytes += BOXES * TEXT_BYTES)
      await addTexts(client, storedBytes)
    // The standbys read the last commits.
    await delay(2_000)
    yield { bench: 'deploy', members: cluster.ids.length, historyMb, ...(await deploy(cluster, client)) }
  }
}

/** Adds a text to each box. The texts are made from the seed, and cannot be compressed below `TEXT_BYTES`. */
function addTexts(client: Client, seed: number): Promise<unknown> {
  const textOf = (n: number) =>
    createHash('shake256', { outputLength: TEXT_BYTES }).update(`${seed} ${n}`).digest('base64')
  const add = (_: unknown, n: number) => client.actor(box, `b-${n}`).send({ type: 'ADD', text: textOf(n) })
  return Promise.all(Array.from({ length: BOXES }, add))
}

async function deploy(cluster: Cluster, client: Client): Promise<Line> {
  const journals = new Set(cluster.journals())
  const journalsBefore = journals.size
  const bytesBefore = await cluster.bytesSent()
  const waitsMs: number[] = []
  for (const id of cluster.ids)
    for (const change of [() => cluster.stop(id), () => cluster.start(id)]) {
      const [, waits] = await Promise.all([change(), runJobs(client)])
      waitsMs.push(...waits)
      for (const journal of cluster.journals()) journals.add(journal)
    }
  return {
    sentMb: round(((await cluster.bytesSent()) - bytesBefore) / 1e6),
    createdJournals: journals.size - journalsBefore,
    activities: waitsMs.length,
    longestWaitMs: Math.max(...waitsMs),
  }
}

/** Resolves with the time that the activity of each workflow has waited. */
function runJobs(client: Client): Promise<number[]> {
  const run = async (_: unknown, n: number) => {
    await delay(n * JOB_EVERY_MS)
    const handle = client.actor(job, `j-${jobCount++}`)
    const requestedAt = Date.now()
    await handle.start()
    return (await handle.output()) - requestedAt
  }
  return Promise.all(Array.from({ length: JOBS }, run))
}

class Cluster {
  readonly server: NatsServer
  readonly ids: readonly string[]
  readonly #folder: string
  readonly #checkout: string | undefined
  readonly #peers = new Map<string, Peer>()

  constructor(server: NatsServer, count: number, folder: string, checkout: string | undefined) {
    this.server = server
    this.ids = Array.from({ length: count }, (_, n) => `m${n}`)
    this.#folder = folder
    this.#checkout = checkout
  }

  /** Resolves once the member is ready. */
  async start(member: string): Promise<void> {
    const cluster = { servers: this.server.url, shards: SHARDS, member, zone: member }
    const setting = { checkout: this.#checkout, path: join(this.#folder, member), cluster }
    const peer = await Peer.start('./deploy-member.ts', setting, undefined)
    this.#peers.set(member, peer)
    await peer.ask('ready')
  }

  async stop(member: string): Promise<void> {
    const peer = this.#peers.get(member)!
    await peer.ask('end')
    await peer.ended()
  }

  kill(): void {
    for (const peer of this.#peers.values()) peer.kill()
  }

  journals(): string[] {
    return this.ids.flatMap(id => shardsIn(join(this.#folder, id)).map(shard => `${id}/${shard}`))
  }

  async bytesSent(): Promise<number> {
    return Number((await this.server.monitor('/varz'))?.out_bytes)
  }
}
