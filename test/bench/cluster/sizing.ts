/**
 * The sizing bench: what one order of the cluster bench costs each part of a cluster with one, two and four members. Messages and
 * bytes are the server's own counts, CPU time is from /proc. It reports costs, not rates, since all processes share one machine.
 */
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import {
  halfOfTheCores,
  type NatsServer,
  startNatsServer,
} from '../../../runtime/testing/nats-server/start-server.js'
import type { Bench, BenchOptions, Line } from '../bench.js'
import { round } from '../statistics.js'
import type { ClientSample } from './client.js'
import { cpuSeconds } from './cluster.js'
import { Peer } from './peer.js'

const WARM_UP_ORDERS = 15_000
const LOOK_EVERY_MS = 200

export const sizingBench: Bench = {
  name: 'sizing',
  question: 'what an order costs in CPU, messages and bytes with one, two and four members',
  async *run(options) {
    for (const members of [1, 2, 4]) {
      options.progress(`sizing: ${members} members`)
      yield await measured(members, options)
    }
  },
}

async function measured(
  count: number,
  { shards = 16, orders = 2_048, seconds, directory }: BenchOptions,
): Promise<Line> {
  const server = await startNatsServer({
    storeDir: join(directory, `store-${count}`),
    cores: halfOfTheCores(),
  })
  const members: Peer[] = []
  let client: Peer | undefined
  try {
    const setting = { servers: server.url, shards, orders }
    for (let n = 0; n < count; n++)
      members.push(
        await Peer.start(
          './member.js',
          { ...setting, path: join(directory, `member-${count}-${n}`) },
          undefined,
        ),
      )
    while (!(await isBalanced(members, shards))) await delay(LOOK_EVERY_MS)
    client = await Peer.start('./client.js', setting, undefined)
    await client.ask('begin')
    while ((await client.ask<ClientSample>('sample')).finished < WARM_UP_ORDERS) await delay(LOOK_EVERY_MS)
    const before = await totals(server, members, client)
    await delay(seconds * 1000)
    const after = await totals(server, members, client)
    const finished = after.orders! - before.orders!
    const costs = Object.keys(after).map(name => [name, round((after[name]! - before[name]!) / finished)])
    return { bench: 'sizing', members: count, shards, ...Object.fromEntries(costs), orders: finished }
  } finally {
    for (const peer of [client, ...members]) peer?.kill()
    await server.stop()
  }
}

async function isBalanced(members: readonly Peer[], shards: number): Promise<boolean> {
  const owned = await Promise.all(members.map(member => member.ask<number>('owned')))
  return !owned.includes(0) && owned.reduce((sum, one) => sum + one) === shards
}

async function totals(
  server: NatsServer,
  members: readonly Peer[],
  client: Peer,
): Promise<Record<string, number>> {
  const varz = (await (await fetch(`${server.monitorUrl}/varz`)).json()) as Record<string, number>
  const membersUs = (of: (pid: number) => string) =>
    members.reduce((sum, { pid }) => sum + cpuSeconds(pid, of(pid)) * 1e6, 0)
  return {
    orders: (await client.ask<ClientSample>('sample')).finished,
    membersCpuUs: membersUs(() => ''),
    membersMainCpuUs: membersUs(pid => `task/${pid}`),
    serverCpuUs: cpuSeconds(server.pid) * 1e6,
    clientCpuUs: cpuSeconds(client.pid) * 1e6,
    messagesToServer: varz.in_msgs!,
    messagesFromServer: varz.out_msgs!,
    bytesToServer: varz.in_bytes!,
    bytesFromServer: varz.out_bytes!,
  }
}
