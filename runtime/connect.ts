/** Builds a client for a runtime in another process from a transport, the definitions and the local clock. */

import { resolve } from 'node:path'
import { refuseOption } from '#actors/contract/queues.ts'
import type { Description } from '#actors/contract/views.ts'
import { type LimitOptions, limitsWith } from '#actors/limits/limits.ts'
import { OptionNames } from '#actors/options/option-names.ts'
import type { ClusterOptions } from '#cluster/index.ts'
import type { AnyDefinition } from '#machines/index.ts'
import type { BaseClient } from './api/client/base-client.ts'
import type { Client } from './api/client/types.ts'
import { ACCESS_NAMES, type AccessOptions, accessOf } from './api/http/access.ts'
import { CONNECTION_NAMES } from './api/nats/connection-options.ts'
import { clusterBackup } from './compose.ts'
import { Bindings } from './core/engine/index.ts'
import { startInEmptyContext } from './core/util/async-context.ts'
import { mintCommandId } from './core/util/command-id.ts'
import { type HostLogger, quietLogger } from './core/util/default-logger.ts'
import { type Location, noteStarted } from './core/util/hot-reload.ts'
import { SystemClock } from './core/util/system-clock.ts'
import { HiddenNames } from './core/views/hidden-names.ts'
import { redactingLogger } from './core/views/redacting-logger.ts'
import { builtInDefinitions } from './features/built-in.ts'

/** Give either `path` for a local data directory, or `servers` and the other NATS options for a cluster. */
export type ConnectOptions = ConnectCommon & (ConnectPath | ConnectServers)

interface ConnectPath {
  /** The data directory of a runtime that runs on this machine, under this user. */
  readonly path: string
  readonly servers?: undefined
}

/** The cluster's NATS servers and the credentials for them. */
interface ConnectServers extends ClusterOptions {
  readonly path?: undefined
}

interface ConnectCommon extends AccessOptions {
  /** The definitions this client uses, including all versions whose states it must read. */
  readonly actors: readonly AnyDefinition[]
  /** Overrides for the default limits. */
  readonly limits?: LimitOptions
  /** Receives errors thrown by listeners. Default: JSON lines on stderr. */
  readonly logger?: HostLogger
}

const CONNECT_OPTIONS = new OptionNames<ConnectOptions>(
  'connect',
  { actors: true, path: true, ...CONNECTION_NAMES, ...ACCESS_NAMES, limits: true, logger: true },
  { ignored: { cluster: "give 'servers' and the other options of the cluster directly" } },
)

/**
 * Returns a client that is connected to a cluster, or to the runtime on a data directory. That runtime may be in this
 * process or in another. The client's handles work like those of a runtime. Selectors run in the runtime, while a
 * predicate that you wait for runs in the client, once for every state.
 *
 * If the runtime or a shard's owner stops or is killed, the client waits up to `limits.remoteAwayMsMax`. The client
 * then resends commands with the same ids, and resumes subscriptions after the last state received. The client misses
 * the events that actors `emit` during that time.
 *
 * Commands carry the caller's active OpenTelemetry span and baggage.
 * @throws PerdureError `Unavailable` if no runtime, server or member responds, or if client and runtime have no version
 * of a type in common.
 * @throws PerdureError `NotFound` for a type that the runtime does not have.
 * @throws SetupError for invalid definitions, a definition whose structure differs from the runtime's under the same
 *   version, or a cluster that denies access or does not exist.
 * @example
 * await using client = await connect({ actors: [order], path: './data' })
 * await client.actor(order, 'o-1').send({ type: 'CANCEL' })
 */
export async function connect(options: ConnectOptions): Promise<Client> {
  const client = await startInEmptyContext(() => openClient(options))
  const { path, servers, name }: Location = options
  client.location = { path: path && resolve(path), servers, name }
  // A hot reload in this process stops the client's consumers, since they run the old code.
  client.handlerDeps.onEnd?.(noteStarted('client', options, () => client.groups.stopRunning()))
  return client
}

async function openClient(options: ConnectOptions): Promise<Client & BaseClient> {
  const given = options.logger ?? quietLogger()
  CONNECT_OPTIONS.assertForSetup(options, given)
  const { authorize, redact } = accessOf(options)
  const bindings = new Bindings(options.actors, { builtIn: builtInDefinitions() })
  const clock = new SystemClock()
  const hidden = new HiddenNames(redact, clock)
  const access = { authorize, redact: hidden }
  const logger = redactingLogger(given, hidden.all)
  const noteHidden = (description: Description) => {
    hidden.add(description)
    return description
  }
  const limits = limitsWith(options.limits, given)
  const { activeTrace } = await import('./core/observe/tracing.ts')
  const deps = { bindings, clock, limits, logger, mintId: mintCommandId, activeTrace }
  // Imported lazily: embedded programs do not load NATS, and most never connect.
  const { RemoteClient } = await import('./api/client/remote-client.ts')
  if (options.servers === undefined) {
    if (typeof Object(options).path !== 'string')
      refuseOption('path', "a data directory, or 'servers'", options.path)
    const { controlApi } = await import('./api/control/control-api.ts')
    const transport = controlApi({ path: resolve(options.path), clock, limits })
    const client = await RemoteClient.open(transport, transport.describe().then(noteHidden), deps)
    return Object.assign(client, { access })
  }
  const { clusterTransport, describeCluster } = await import('./api/nats/connect-cluster.ts')
  const cluster = { ...deps, cluster: options }
  const transport = await clusterTransport(cluster)
  const client = await RemoteClient.open(
    transport,
    describeCluster(transport, cluster).then(noteHidden),
    deps,
  )
  return Object.assign(client, { access, backupCluster: clusterBackup(options, deps) })
}
