/**
 * The sizing bench: what one order costs each part of a cluster of two members and three NATS servers, with three replicas. The
 * orders are that of the cluster bench, and that of the demo with and without exported events. `--actors` orders are measured, after
 * as many for warming up. CPU time is from /proc. It reports costs, not rates, since all processes share one machine.
 *
 * The first server leads the log and has no connections. The second leads the commands and events, and has all connections.
 */
import { join } from 'node:path'
import { connect, type NatsConnection } from '@nats-io/transport-node'
import { namesOf } from '#cluster/connection/names.ts'
import { halfOfTheCores, type NatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { managerOf } from '#test/support/nats/nats-fixture.ts'
import { startNatsCluster } from '#test/support/nats/start-cluster.ts'
import { REQUEST_TIMEOUT_MS, TIMEOUT_MS } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'
import type { Bench, BenchOptions, Line } from '../bench.ts'
import { round } from '../statistics.ts'
import { cpuSeconds } from './cluster.ts'
import { Peer } from './peer.ts'
import type { SizingSetting } from './sizing-peer.ts'

const { journalStream, commandsStream, eventsStream } = namesOf()

export const sizingBench: Bench = {
  name: 'sizing',
  question:
    "what an order costs in bytes and messages of the log, and in CPU time of the log's leader and the members",
  async *run(options) {
    for (const order of ['minimal', 'demo', 'demo, not exported'] as const) {
      options.progress(`sizing: ${order}`)
      yield await measured(order, options)
    }
  },
}

async function measured(
  order: SizingSetting['order'],
  {
    shards = 16,
    orders: inFlight = 2_048,
    actors: count = 10_000,
    syncAlways = false,
    directory,
  }: BenchOptions,
): Promise<Line> {
  const nats = await startNatsCluster({ cores: halfOfTheCores(), advertises: false, syncAlways })
  const [leader, other] = nats.servers as [NatsServer, NatsServer]
  const nc = await connect({ servers: other.url })
  const peers: Peer[] = []
  const start = async (path?: string) => {
    const peer = await Peer.start(
      './sizing-peer.ts',
      { order, servers: [other.url], shards, inFlight, count, path },
      undefined,
    )
    peers.push(peer)
    return peer
  }
  try {
    const members = [await start(join(directory, order, 'a')), await start(join(directory, order, 'b'))]
    await until(async () => (await isBalanced(members, shards)) || undefined)
    await lead(nc, journalStream, leader)
    for (const stream of [commandsStream, eventsStream]) await lead(nc, stream, other)
    const client = await start()
    await client.ask('run')
    const before = await totals(nc, nats.servers, members, client)
    const orders = await client.ask<number>('run')
    const after = await totals(nc, nats.servers, members, client)
    if ((await leaderOf(nc, journalStream)) !== (await nameOf(leader)))
      throw new Error('the log got another leader during the run')
    const costs = Object.entries(after).map(([name, total]) => [
      name,
      round((total - (before[name] ?? 0)) / orders),
    ])
    return { bench: 'sizing', order, shards, syncAlways, inFlight, orders, ...Object.fromEntries(costs) }
  } finally {
    for (const peer of peers) peer.kill()
    await nc.close()
    await nats.stop()
  }
}

async function isBalanced(members: readonly Peer[], shards: number): Promise<boolean> {
  const owned = await Promise.all(members.map(member => member.ask<number>('owned')))
  return !owned.includes(0) && owned.reduce((sum, one) => sum + one) === shards
}

async function nameOf({ monitorUrl }: NatsServer): Promise<string> {
  return ((await (await fetch(`${monitorUrl}/varz`)).json()) as { server_name: string }).server_name
}

async function leaderOf(nc: NatsConnection, stream: string): Promise<string | undefined> {
  return (await (await managerOf(nc)).streams.info(stream)).cluster?.leader
}

async function lead(nc: NatsConnection, stream: string, server: NatsServer): Promise<void> {
  const preferred = await nameOf(server)
  while ((await until(() => leaderOf(nc, stream))) !== preferred) {
    const elections = nc.subscribe(`$JS.EVENT.ADVISORY.STREAM.LEADER_ELECTED.${stream}`, {
      timeout: TIMEOUT_MS,
    })
    const reply = await nc.request(
      `$JS.API.STREAM.LEADER.STEPDOWN.${stream}`,
      JSON.stringify({ placement: { preferred } }),
      { timeout: REQUEST_TIMEOUT_MS },
    )
    if (reply.json<{ success?: boolean }>().success) await elections[Symbol.asyncIterator]().next()
    elections.unsubscribe()
  }
}

async function totals(
  nc: NatsConnection,
  servers: readonly NatsServer[],
  members: readonly Peer[],
  client: Peer,
): Promise<Record<string, number>> {
  const { state } = await (await managerOf(nc)).streams.info(journalStream)
  if (state.messages !== state.last_seq) throw new Error('the log was purged during the run')
  const cpuUs = (all: readonly { pid: number }[], isMain = false) =>
    all.reduce((sum, { pid }) => sum + cpuSeconds(pid, isMain ? `task/${pid}` : '') * 1e6, 0)
  return {
    logBytes: state.bytes,
    logMessages: state.messages,
    leaderCpuUs: cpuUs(servers.slice(0, 1)),
    serversCpuUs: cpuUs(servers),
    membersCpuUs: cpuUs(members),
    membersMainCpuUs: cpuUs(members, true),
    clientCpuUs: cpuUs([client]),
  }
}
