/**
 * NATS for one test: servers and connections that end with it.
 */
import type { TestContext } from 'node:test'
import {
  JetStreamApiError,
  type JetStreamClient,
  type JetStreamManager,
  jetstream,
  jetstreamManager,
  type StreamConfig,
} from '@nats-io/jetstream'
import {
  connect,
  type NatsConnection,
  type NodeConnectionOptions,
  TimeoutError,
} from '@nats-io/transport-node'
import {
  type NatsServer,
  type ServerOptions,
  startNatsServer,
} from '#runtime/tools/testing/nats-server/start-server.ts'
import { REQUEST_TIMEOUT_MS } from '../timeouts.ts'
import { until, untilMatches } from '../until.ts'
import { startNatsCluster } from './start-cluster.ts'

/** The codes with which NATS may refuse a valid stream. */
const BRIEF_REFUSALS = [
  // Servers that have just started count a peer as offline, or have no leader yet.
  10005, 10008, 10009,
  // A server that has just deleted an account's last stream is still removing the account's directory.
  10049,
]

export async function serverFor(
  t: Pick<TestContext, 'after'>,
  options: ServerOptions = {},
): Promise<NatsServer> {
  const server = await startNatsServer(options)
  t.after(() => server.stop())
  return server
}

/** The URLs of one server, or of a cluster of several. */
export async function serversFor(t: Pick<TestContext, 'after'>, count: number): Promise<string[]> {
  if (count === 1) return [(await serverFor(t)).url]
  const cluster = await startNatsCluster({ servers: count })
  t.after(() => cluster.stop())
  return cluster.urls
}

export async function connectionTo(
  t: Pick<TestContext, 'after'>,
  servers: string | string[],
  options: NodeConnectionOptions = {},
): Promise<NatsConnection> {
  const connection = await connect({ servers, ...options })
  t.after(() => connection.close())
  return connection
}

/** Resolves at the connection's next reconnect. */
export async function reconnected(connection: NatsConnection): Promise<void> {
  for await (const { type } of connection.status()) if (type === 'reconnect') return
}

/** A JetStream client with a timeout long enough for a busy machine. Not for tests that expect a timeout. */
export function jetstreamOf(nc: NatsConnection): JetStreamClient {
  return jetstream(nc, { timeout: REQUEST_TIMEOUT_MS })
}

/**
 * A JetStream manager with the same timeout. Waits until JetStream is available. Its `streams.add` repeats a request
 * that NATS refuses only for a moment, so no test has to.
 */
export async function managerOf(nc: NatsConnection): Promise<JetStreamManager> {
  const manager = await until(() => jetstreamManager(nc, { timeout: REQUEST_TIMEOUT_MS }))
  const add = manager.streams.add.bind(manager.streams)
  manager.streams.add = async config => {
    const [outcome] = await untilMatches(
      () => Promise.allSettled([add(config)]),
      ([outcome]) => outcome.status === 'fulfilled' || !isBriefRefusal(outcome.reason),
    )
    if (outcome.status === 'rejected') throw outcome.reason
    return outcome.value
  }
  return manager
}

function isBriefRefusal(error: unknown): boolean {
  if (error instanceof JetStreamApiError) return BRIEF_REFUSALS.includes(error.code)
  // Servers that are electing a leader do not answer.
  return error instanceof TimeoutError
}

/** Creates a stream and waits until it has a leader and current replicas, which takes a while with several servers. */
export async function streamFor(
  nc: NatsConnection,
  config: Partial<StreamConfig> & { name: string },
): Promise<void> {
  const manager = await managerOf(nc)
  await manager.streams.add(config)
  await until(async () => {
    const { cluster } = await manager.streams.info(config.name)
    const others = cluster?.replicas ?? []
    return (cluster?.leader !== undefined && others.every(one => one.current)) || undefined
  })
}
