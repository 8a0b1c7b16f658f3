/**
 * Connects to a cluster from a process that is not a member: `connect({ servers })`, queue workers and the command line.
 * Imported lazily, because it loads the NATS client.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import type { Description } from '#actors/contract/views.ts'
import { PerdureError, SetupError, UnavailableError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { Clock } from '#actors/ports/clock.ts'
import {
  ClusterClient,
  type ClusterConnection,
  type ClusterLayout,
  type ClusterOptions,
  type ClusterShape,
  connectCluster,
  DeniedError,
  logDenials,
  prepareStreams,
  ShardCount,
  startWithPermissions,
} from '#cluster/index.ts'
import { Reconnecting } from '../remote/reconnecting.ts'
import type { RemoteDeps } from '../remote/remote-service.ts'
import { type ClusterApi, clusterApi } from './cluster-api.ts'

type ConnectDeps = Omit<RemoteDeps, 'transport'> & { readonly cluster: ClusterOptions }

/** A transport on a connection of its own. @throws what `openCluster` throws */
export async function clusterTransport(
  deps: ConnectDeps,
): Promise<ClusterApi & Pick<ClusterAccess, 'close'>> {
  const { client, connection, close } = await openCluster(deps)
  logDenials(connection, deps)
  return { ...clusterApi(client, deps), close }
}

/** What the cluster runs of the client's types. @throws UnavailableError when no member responds within `remoteAwayMsMax` */
export async function describeCluster(
  api: ClusterApi,
  { clock, limits, bindings }: ConnectDeps,
): Promise<Description> {
  // Waits for members that are starting, and for shards that are moving.
  const reconnecting = new Reconnecting(clock, limits)
  const first = await reconnecting.retry(() => api.describe())
  const hasAllTypes = ({ types }: Description) =>
    bindings.types.every(type => types.some(candidate => candidate.type === type))
  // During a deploy it is enough that some member has a new type.
  const others = hasAllTypes(first) ? [] : await reconnecting.retry(() => api.describeShards())
  return others.find(hasAllTypes) ?? first
}

export interface OpenClusterOptions {
  readonly cluster: ClusterOptions
  readonly clock: Clock
  readonly limits: Limits
  readonly mayBeRetired?: boolean | undefined
  mintId(): string
}

/** A connection to an existing cluster. */
export interface ClusterAccess {
  readonly connection: ClusterConnection
  readonly layout: ClusterLayout
  readonly client: ClusterClient
  /** Rejects all pending calls. */
  close(): Promise<void>
}

/**
 * Creates no streams.
 * @throws UnavailableError when no server responds; SetupError `ClusterRefused`, `ServerUnfit`, `StreamMismatch`.
 */
export async function openCluster({
  cluster,
  clock,
  limits,
  mayBeRetired,
  mintId,
}: OpenClusterOptions): Promise<ClusterAccess> {
  const id = mintId()
  const connection = await connectCluster(cluster, `perdure-client-${id}`, limits)
  try {
    const layout = await startWithPermissions(connection, () =>
      waitForStreams(connection, cluster.name, { mustExist: true, mayBeRetired }, { clock, limits }),
    )
    const deps = { connection, layout, id, clock, limits }
    const client = new ClusterClient({ ...deps, shardCount: new ShardCount(deps) })
    const close = async () => {
      client.close()
      await connection.close()
    }
    return { connection, layout, client, close }
  } catch (error) {
    await connection.close()
    throw error
  }
}

/**
 * Prepares the cluster's streams, retrying while the servers start or elect a leader.
 *
 * @throws as `prepareStreams`; UnavailableError when that fails for `remoteAwayMsMax`.
 */
export function waitForStreams(
  connection: ClusterConnection,
  name: string | undefined,
  shape: ClusterShape,
  deps: { readonly clock: Clock; readonly limits: Limits },
): Promise<ClusterLayout> {
  return waitForServers(deps, () => {
    if (connection.firstDenial !== undefined) throw new DeniedError(connection.firstDenial)
    return prepareStreams(connection, name, shape)
  })
}

/** Repeats requests to the servers in the same way. */
export function waitForServers<Result>(
  { clock, limits }: { readonly clock: Clock; readonly limits: Limits },
  request: () => Promise<Result>,
): Promise<Result> {
  return new Reconnecting(clock, limits).retry(async () => {
    try {
      return await request()
    } catch (error) {
      if (error instanceof PerdureError || error instanceof SetupError) throw error
      throw new UnavailableError(`the NATS servers did not respond in time: ${toErrorValue(error).message}`)
    }
  })
}
