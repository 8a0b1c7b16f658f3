/** Starts a cluster of nats-servers. It is ready when all servers are healthy, and a stream can be placed on them. */
import { setTimeout as delay } from 'node:timers/promises'
import { jetstreamManager } from '@nats-io/jetstream'
import { connect } from '@nats-io/transport-node'
import { UnavailableError } from '#actors/errors/errors.ts'
import {
  freePort,
  launchNatsServer,
  type NatsServer,
  type ServerOptions,
} from '#runtime/tools/testing/nats-server/start-server.ts'
import { untilCostly } from '../until.ts'

const readyMsMax = 240_000
/** Each look takes eight requests, and an election takes seconds. */
const pollMs = 200
const startsMax = 3

export interface NatsClusterOptions extends Omit<ServerOptions, 'name' | 'port' | 'storeDir' | 'cluster'> {
  readonly servers?: number
  readonly advertises?: boolean
  /** Returns the port through which server `from` reaches server `to` (indexes from 0). `port` is the real one. */
  routeTo?(from: number, to: number, port: number): Promise<number>
}

export class NatsCluster {
  readonly servers: readonly NatsServer[]

  constructor(servers: readonly NatsServer[]) {
    this.servers = servers
  }

  get urls(): string[] {
    return this.servers.map(server => server.url)
  }

  /** The JetStream metadata leader, or undefined while no majority agrees on one. */
  async leader(): Promise<NatsServer | undefined> {
    const named = await Promise.all(
      this.servers.map(async server => ({ server, meta: await metaOf(server) })),
    )
    return named.find(({ meta }) => {
      const followers = named.filter(one => meta !== undefined && one.meta?.leader === meta.self)
      return followers.length > this.servers.length / 2
    })?.server
  }

  /** Waits until there is a leader and all servers are healthy. */
  async ready(): Promise<void> {
    for (let left = readyMsMax; left > 0; left -= pollMs) {
      if (await this.#isWhole()) {
        await Promise.all(this.servers.map(server => server.ready()))
        return
      }
      const exited = this.servers.find(server => !server.runs)
      if (exited !== undefined)
        throw new UnavailableError(`the nats-server of port ${exited.port} does not run`)
      await delay(pollMs)
    }
    throw new UnavailableError(`${this.servers.length} nats-servers found no leader in ${readyMsMax} ms`)
  }

  /** Whether the leader sees all peers as current. Until then it places no replicas on them. */
  async #isWhole(): Promise<boolean> {
    const leader = await this.leader()
    const peers = (leader === undefined ? undefined : await metaOf(leader))?.peers ?? []
    const current = peers.filter(peer => peer.current === true && peer.offline !== true)
    return leader !== undefined && current.length === this.servers.length - 1
  }

  async stop(): Promise<void> {
    await Promise.all(this.servers.map(server => server.stop()))
  }
}

/** @throws UnavailableError when they do not become ready. */
export async function startNatsCluster(options: NatsClusterOptions = {}): Promise<NatsCluster> {
  for (let starts = 1; ; starts++) {
    const launched = await launchAll(options)
    const cluster = new NatsCluster(launched.servers)
    if (launched.failure === undefined) {
      try {
        await cluster.ready()
        // These options may require credentials or certificates, which only the test has.
        if (options.config === undefined && options.tls === undefined) await placeFirstStream(cluster)
        return cluster
      } catch (error) {
        launched.failure = error
      }
    }
    await cluster.stop()
    if (starts === startsMax) throw launched.failure
  }
}

/**
 * A new leader may refuse to place replicas although it reports its peers as current, so only a stream shows that it is
 * ready. The stream stays, because deleting an account's last stream can fail the creation of the next.
 */
async function placeFirstStream({ urls }: NatsCluster): Promise<void> {
  const nc = await connect({ servers: urls })
  const config = { name: 'PLACEHOLDER', num_replicas: urls.length }
  await untilCostly(async () => (await jetstreamManager(nc)).streams.add(config)).finally(() => nc.close())
}

interface Launched {
  readonly servers: readonly NatsServer[]
  failure?: unknown
}

async function launchAll({
  servers: count = 3,
  routeTo,
  advertises,
  ...options
}: NatsClusterOptions): Promise<Launched> {
  const ports: number[] = []
  for (let index = 0; index < count; index++) ports.push(await freePort())
  const starts = await Promise.allSettled(
    ports.map(async (port, from) => {
      const others = ports.map((route, to) => ({ route, to })).filter(({ to }) => to !== from)
      const routes = await Promise.all(
        others.map(({ route, to }) => routeTo?.(from, to, route) ?? Promise.resolve(route)),
      )
      const cluster = { name: 'perdure', port, routes, advertises }
      return await launchNatsServer({ ...options, name: `n${from + 1}`, cluster })
    }),
  )
  const servers = starts.flatMap(start => (start.status === 'fulfilled' ? [start.value] : []))
  const failed = starts.find(start => start.status === 'rejected')
  return failed === undefined ? { servers } : { servers, failure: failed.reason }
}

interface Peer {
  readonly current?: unknown
  readonly offline?: unknown
}

interface Meta {
  readonly self: unknown
  readonly leader: unknown
  /** The other servers. Only the leader reports them. */
  readonly peers: readonly Peer[]
}

interface JetStreamAnswer {
  readonly meta_cluster?: { readonly leader?: unknown; readonly replicas?: readonly Peer[] }
}

async function metaOf(server: NatsServer): Promise<Meta | undefined> {
  const answer: JetStreamAnswer | undefined = await server.monitor('/jsz')
  const varz = await server.monitor('/varz')
  if (answer === undefined) return undefined
  const { leader, replicas = [] } = answer.meta_cluster ?? {}
  return { self: varz?.server_name, leader, peers: replicas }
}
