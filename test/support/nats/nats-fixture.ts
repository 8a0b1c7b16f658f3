/**
 * NATS for one test: servers and connections that end with it.
 */
import type { TestContext } from 'node:test'
import {
  type JetStreamClient,
  type JetStreamManager,
  jetstream,
  jetstreamManager,
  type StreamAPI,
  type StreamConfig,
} from '@nats-io/jetstream'
import { connect, type NatsConnection, type NodeConnectionOptions } from '@nats-io/transport-node'
import {
  type NatsServer,
  type ServerOptions,
  startNatsServer,
} from '#runtime/tools/testing/nats-server/start-server.js'
import { REQUEST_TIMEOUT_MS } from '../timeouts.js'
import { until } from '../until.js'
import { startNatsCluster } from './start-cluster.js'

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

/** A JetStream manager with the same timeout. Waits until JetStream is available. */
export function managerOf(nc: NatsConnection): Promise<JetStreamManager> {
  return until(() => jetstreamManager(nc, { timeout: REQUEST_TIMEOUT_MS }))
}

/**
 * Retries, since NATS may refuse a valid stream for a moment: servers that have just started place no replicas, and one
 * that has just deleted its last stream is still removing the directory.
 */
export function addStream(streams: StreamAPI, config: Partial<StreamConfig> & { name: string }) {
  return until(() => streams.add(config))
}

/** Creates a stream and waits until it has a leader and current replicas, which takes a while with several servers. */
export async function streamFor(
  nc: NatsConnection,
  config: Partial<StreamConfig> & { name: string },
): Promise<void> {
  const manager = await managerOf(nc)
  await addStream(manager.streams, config)
  await until(async () => {
    const { cluster } = await manager.streams.info(config.name)
    const others = cluster?.replicas ?? []
    return (cluster?.leader !== undefined && others.every(one => one.current)) || undefined
  })
}
