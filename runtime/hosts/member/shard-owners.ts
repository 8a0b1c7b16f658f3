/** Lets a member that has not joined yet send requests to the owners of the cluster's shards. */

import type { Limits } from '#actors/limits/limits.ts'
import type { ClusterClient, ClusterLayout } from '#cluster/index.ts'
import { ShardRequests } from '#runtime/api/nats/shard-requests.ts'
import type { RunOwner } from '#runtime/core/engine/index.ts'
import { forwardingApi } from '#runtime/core/views/forwarding-api.ts'

interface OwnersDeps {
  readonly client: ClusterClient
  readonly layout: ClusterLayout
  readonly limits: Limits
}

/**
 * Returns an API for each shard's owner. A request fails at once if its shard has no owner, since this member may be
 * the one that the shard waits for.
 */
export function shardOwners({ client, layout, limits }: OwnersDeps): readonly RunOwner[] {
  const ask = (shard: number, verb: string, body: Uint8Array) =>
    client.requests.ask(layout.names.owner(shard, verb), `the owner of shard ${shard}`, body, limits.leaseMs)
      .reply
  const requests = new ShardRequests(client, limits, { ask })
  return Array.from({ length: layout.shards }, (_, shard) =>
    forwardingApi((verb, input) => requests.of(shard, verb, input)),
  )
}
