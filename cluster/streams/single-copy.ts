/** Recognizes a cluster that keeps one copy of its log, although NATS has the servers for three. */

import type { ClusterConnection } from '../connection/connection.ts'
import { streamNames } from '../connection/names.ts'
import type { ClusterLayout } from './stream-plans.ts'

/** Returns the command that repairs such a cluster, or undefined if the cluster is not one. */
export function repairOfSingleCopy(
  connection: ClusterConnection,
  { names, durability }: ClusterLayout,
): string | undefined {
  if (durability.replicas > 1 || !hasThreeServers(connection)) return undefined
  // The members give the blobs as many replicas as the log has.
  const streams = streamNames(names)
  return `for stream in ${streams.join(' ')}; do nats stream edit $stream --replicas 3 --force; done`
}

function hasThreeServers({ nc }: ClusterConnection): boolean {
  const { cluster, server_name: server, connect_urls: urls } = nc.info ?? {}
  // A leaf node that is in no cluster gives its own name as that of its cluster.
  if (cluster === undefined || cluster === server) return false
  // Servers with `no_advertise` do not say how many they are. Nearly all clusters have at least three.
  return urls === undefined || urls.length >= 3
}
