/**
 * The cluster bench: complete, durable orders on one member with one NATS server, and a client in a separate process.
 *
 * `--orders` are always in flight. An order is started with `until: 'underway'`, one call that spans four activities
 * (`underwayP50Ms`), and is then sent DELIVERED. The other latencies are for DELIVERED, from the call until it is
 * applied and durable. Rates are medians of windows. CPU figures are shares of one core, read from /proc; server,
 * member and client together are the whole cost of an order. `queued` is the share of time in which a main thread was
 * runnable but waiting for a CPU; on two cores the processes compete with each other. A commit belongs to one shard;
 * several are appended as one atomic batch, which is one server sync with `syncAlways`.
 *
 * It measures with and without that setting. Without it, NATS acknowledges a commit before it is on the disk.
 *
 * `--actors` prefills that many orders as shard checkpoints, which the member takes over first.
 *
 * `--floor` exchanges the same messages between processes that do nothing else. That leaves only the server and two
 * bare connections, so it is an upper bound for Perdure's member and client on this machine.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { halfOfTheCores, startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import type { Bench, BenchOptions, Line } from '../bench.ts'
import { median, round } from '../statistics.ts'
import type { ClientSample } from './client.ts'
import { fillCluster } from './filled-cluster.ts'
import { LogRates } from './log-rates.ts'
import type { MemberSample } from './member.ts'
import { Peer } from './peer.ts'

const ORDERS = 2_048
const SHARDS = 16
const WINDOWS = 6
const WARM_UP_MS = 4_000
const LOOK_EVERY_MS = 50
/** How much larger the backlog may be at the end than at the start and still be called flat. */
const FLAT_FACTOR = 1.5
const BACKLOG_SLACK = 20

const PROGRAMS = {
  cluster: { member: './member.ts', client: './client.ts' },
  floor: { member: './floor-member.ts', client: './floor-client.ts' },
} as const

interface Parties {
  readonly server: { readonly pid: number }
  readonly member: Peer
  readonly client: Peer
  readonly log: LogRates
}

interface Sample extends ClientSample, MemberSample {
  readonly atMs: number
  readonly commits: number
  /** CPU time so far, in seconds. */
  readonly server: number
  readonly member: number
  readonly client: number
  /** The CPU time of the member's main thread. */
  readonly memberMain: number
  /** Time spent runnable but waiting for a CPU, in seconds. */
  readonly memberQueued: number
  readonly clientQueued: number
}

export const clusterBench: Bench = {
  name: 'cluster',
  question:
    'how many durable orders with four activities each complete per second, on one member over one NATS server',
  async *run(options) {
    for (const syncAlways of options.syncAlways === undefined ? [true, false] : [options.syncAlways]) {
      const directory = mkdtempSync(join(options.directory, 'run-'))
      yield await measure({ ...options, directory }, syncAlways)
      rmSync(directory, { recursive: true })
    }
  },
}

async function measure(options: BenchOptions, syncAlways: boolean): Promise<Line> {
  const { shards = SHARDS, orders = ORDERS, directory, profiles, progress } = options
  const { actors = 0 } = options
  const mode = options.floor === true ? 'floor' : 'cluster'
  const programs = PROGRAMS[mode]
  const storeDir = join(directory, 'store')
  const server = await startNatsServer({ syncAlways, storeDir, cores: halfOfTheCores() })
  const peers: Peer[] = []
  try {
    if (actors > 0) await fillCluster(server.url, { actors, shards, directory, progress })
    const setting = { servers: server.url, path: join(directory, 'member'), shards, orders }
    const member = await Peer.start(programs.member, setting, profiles)
    peers.push(member)
    while ((await member.ask<number>('owned')) < shards) await delay(LOOK_EVERY_MS)
    const client = await Peer.start(programs.client, setting, profiles)
    peers.push(client)
    const log = await LogRates.open(server.url)
    progress(
      `${mode}: ${orders} in flight for ${options.seconds} s on ${shards} shards, ${syncAlways ? 'with' : 'without'} fsync`,
    )
    const samples = await sampled({ server, member, client, log }, options)
    const commitsPerBatch = await log.commitsPerBatch()
    await log.close()
    await client.ask('end')
    await client.ended()
    await member.ask('end')
    await member.ended()
    return {
      bench: 'cluster',
      mode,
      ...lineOf(samples, commitsPerBatch),
      shards,
      actors,
      syncAlways,
      inFlight: orders,
    }
  } finally {
    for (const peer of peers) peer.kill()
    await server.stop()
  }
}

async function sampled(parties: Parties, { seconds }: Pick<BenchOptions, 'seconds'>) {
  const { client } = parties
  await client.ask('begin')
  await delay(WARM_UP_MS)
  await client.ask('reset')
  const samples = [await sample(parties)]
  for (let window = 0; window < WINDOWS; window++) {
    await delay((seconds * 1000) / WINDOWS)
    samples.push(await sample(parties))
  }
  return samples
}

async function sample({ server, member, client, log }: Parties): Promise<Sample> {
  const commits = await log.commits()
  return {
    ...(await member.ask<MemberSample>('sample')),
    ...(await client.ask<ClientSample>('sample')),
    atMs: performance.now(),
    commits,
    server: cpuSeconds(server.pid),
    member: cpuSeconds(member.pid),
    client: cpuSeconds(client.pid),
    memberMain: cpuSeconds(member.pid, `task/${member.pid}`),
    memberQueued: queuedSeconds(member.pid),
    clientQueued: queuedSeconds(client.pid),
  }
}

function lineOf(samples: readonly Sample[], commitsPerBatch: number): Line {
  const [first, last] = [samples[0]!, samples.at(-1)!]
  const seconds = (last.atMs - first.atMs) / 1000
  const over = (of: (sample: Sample) => number) => of(last) - of(first)
  const rate = (of: (sample: Sample) => number) => median(rates(samples, of))
  const commitsPerSecond = rate(one => one.commits)
  const backlog = samples.map(one => one.inFlight + one.waiting)
  const orders = over(one => one.finished)
  return {
    seconds: round(seconds),
    orders,
    ordersPerSecond: round(rate(one => one.finished)),
    slowestWindowPerSecond: round(Math.min(...rates(samples, one => one.finished))),
    commandsPerSecond: round(rate(one => one.commands)),
    p50Ms: last.p50Ms,
    p99Ms: last.p99Ms,
    underwayP50Ms: last.underwayP50Ms,
    shardCommitsPerSecond: round(commitsPerSecond),
    batchesPerSecond: round(commitsPerSecond / commitsPerBatch),
    commandsPerCommit: round(over(one => one.commands) / over(one => one.commits)),
    commandsPerBatch: round((commitsPerBatch * over(one => one.commands)) / over(one => one.commits)),
    cpuServer: round(over(one => one.server) / seconds),
    cpuMember: round(over(one => one.member) / seconds),
    cpuMemberMain: round(over(one => one.memberMain) / seconds),
    cpuClient: round(over(one => one.client) / seconds),
    queuedMember: round(over(one => one.memberQueued) / seconds),
    queuedClient: round(over(one => one.clientQueued) / seconds),
    serverCpuUsPerOrder: round((over(one => one.server) * 1e6) / orders),
    clientCpuUsPerOrder: round((over(one => one.client) * 1e6) / orders),
    memberCpuUsPerCommand: round((over(one => one.member) * 1e6) / over(one => one.commands)),
    // This falls while the JIT is still compiling.
    memberCpuUsByWindow: ratios(
      samples,
      one => one.member * 1e6,
      one => one.commands,
    ).map(round),
    cpuUsPerOrder: round((over(one => one.server + one.member + one.client) * 1e6) / orders),
    backlog,
    backlogIsFlat: backlog.at(-1)! <= backlog[0]! * FLAT_FACTOR + BACKLOG_SLACK,
    memberRssMb: last.rssMb,
  }
}

function rates(samples: readonly Sample[], of: (sample: Sample) => number): number[] {
  return ratios(samples, of, one => one.atMs / 1000)
}

function ratios(
  samples: readonly Sample[],
  of: (sample: Sample) => number,
  by: (sample: Sample) => number,
): number[] {
  return samples.slice(1).map((one, index) => {
    const before = samples[index]!
    return (of(one) - of(before)) / (by(one) - by(before))
  })
}

const TICKS_PER_SECOND = 100
/** The indexes of user and system time among the fields after the program's name in /proc/PID/stat. */
const CPU_FIELDS = [11, 12] as const

export function cpuSeconds(pid: number, of = ''): number {
  const stat = readFileSync(`/proc/${pid}/${of}/stat`, 'utf8')
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  return CPU_FIELDS.reduce((sum, field) => sum + Number(fields[field]), 0) / TICKS_PER_SECOND
}

/** The time that a process's main thread has waited for a CPU. */
function queuedSeconds(pid: number): number {
  const [, waitedNs] = readFileSync(`/proc/${pid}/schedstat`, 'utf8').split(' ')
  return Number(waitedNs) / 1e9
}
