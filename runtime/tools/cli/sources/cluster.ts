/**
 * Connects a command to a cluster as a client. Loaded only when needed: a command that reads a directory does not load the
 * NATS client.
 */

import type { Finding } from '#actors/contract/system.ts'
import { limits } from '#actors/limits/limits.ts'
import type { Clock } from '#actors/ports/clock.ts'
import { type ClusterTables, clusterOptionsOf, readTables } from '#cluster/index.ts'
import { type ClusterApi, clusterApi } from '#runtime/api/nats/cluster-api.ts'
import { type ClusterAccess, openCluster } from '#runtime/api/nats/connect-cluster.ts'
import { VERSION_GAPS } from '#runtime/api/verbs/system/version-gaps.ts'
import { mintCommandId } from '#runtime/core/util/command-id.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { clusterFindings } from '#runtime/hosts/member/doctor/cluster-findings.ts'
import { type ClusterFlags, serversOf } from '../input/cluster-flags.ts'

export interface ConnectedCluster extends ClusterAccess {
  readonly api: ClusterApi
  readonly clock: Clock
  tables(): Promise<ClusterTables>
}

/** Default address of NATS. */
const DEFAULT_SERVERS = 'nats://127.0.0.1:4222'

/** Connection options from the command line. Credentials come from environment variables (NATS_USER, NATS_CREDS, …). */
export function clusterOf(flags: ClusterFlags) {
  const servers = serversOf(flags) ?? DEFAULT_SERVERS
  const options = clusterOptionsOf({ ...process.env, NATS_URL: servers })!
  const { clusterName: name } = flags
  return name === undefined ? options : { ...options, name }
}

/**
 * Connects to the cluster. One that `backup --retire` has retired is refused, except with `mayBeRetired`, which is for
 * the commands that complete or undo a retirement.
 */
export async function connectTo(
  flags: ClusterFlags,
  { mayBeRetired = false } = {},
): Promise<ConnectedCluster> {
  const clock = new SystemClock()
  const access = await openCluster({
    cluster: clusterOf(flags),
    clock,
    limits,
    mayBeRetired,
    mintId: mintCommandId,
  })
  const checkCluster = () => clusterFindings({ ...access, clock }, { cluster: clusterOf(flags) })
  const api = clusterApi(access.client, { limits, mintId: mintCommandId, checkCluster })
  const tables = () => readTables(access.connection, access.layout, () => clock.now())
  return { ...access, clock, api, tables }
}

/**
 * Returns the findings about gaps between versions. Only members have the definitions, so this asks a member to run its
 * `doctor`. That repeats all checks of the cluster, and is therefore left out if no type has a second version.
 */
export async function gapsOfCluster({ api, client }: ConnectedCluster): Promise<Finding[]> {
  // If the cluster does not respond, the other checks of actors report that.
  const [description, stats] = await Promise.all([api.describe(), api.stats()]).catch(() => [])
  const hasOlderVersion = description?.types.some(
    ({ type, version, previous }) =>
      previous.length > 0 || stats?.actors.some(row => row.type === type && row.version !== version),
  )
  if (!hasOlderVersion) return []
  // Without `checkCluster`, the verb `doctor` goes to the owner of a shard.
  const findings = await clusterApi(client, { limits, mintId: mintCommandId }).doctor()
  return findings.filter(({ about }) => about === VERSION_GAPS)
}
