/**
 * Connects to a cluster from a process that is not a member: for `connect({ servers })` and the command line. Imported only when needed.
 */
import type { Clock } from '../../actors/clock.js'
import type { Limits } from '../../actors/limits.js'
import {
  ClusterClient,
  type ClusterConnection,
  type ClusterLayout,
  type ClusterOptions,
  connectCluster,
} from '../../cluster/index.js'
import { waitForStreams } from './wait-for-streams.js'

export interface ReachParts {
  readonly cluster: ClusterOptions
  readonly clock: Clock
  readonly limits: Limits
  mintId(): string
}

/** A connection to an existing cluster. */
export interface ClusterReach {
  readonly connection: ClusterConnection
  readonly layout: ClusterLayout
  readonly client: ClusterClient
  /** Everybody who still waits gets an error. */
  close(): Promise<void>
}

/**
 * Creates no streams.
 * @throws UnavailableError when no server answers; SetupError `ClusterRefused`, `ServerUnfit`, `StreamMismatch`.
 */
export async function reachCluster({ cluster, clock, limits, mintId }: ReachParts): Promise<ClusterReach> {
  const id = mintId()
  const connection = await connectCluster(cluster, `perdure-client-${id}`, limits)
  try {
    const layout = await waitForStreams(connection, cluster.name, { mustExist: true }, { clock, limits })
    const client = new ClusterClient({ connection, layout, id, clock, limits })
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
