/** Connects the verbs of the contract with a client of a cluster, for members and for other processes. */
import type { Clock } from '../../actors/clock.js'
import type { Limits } from '../../actors/limits.js'
import type { ClusterClient } from '../../cluster/index.js'
import { RemoteService } from '../client/remote/remote-service.js'
import type { Bindings } from '../engine/step/bindings.js'
import type { HostLogger } from '../observe/observer.js'
import type { Tracing } from '../observe/tracing/tracing.js'
import { type ClusterApi, clusterApi } from './cluster-api.js'

/** The API and the service for handles, over one client. */
export function clientOf(
  client: ClusterClient,
  parts: {
    readonly bindings: Bindings
    readonly clock: Clock
    readonly limits: Limits
    readonly logger: HostLogger
    readonly tracing?: Tracing
    mintId(): string
  },
): { readonly api: ClusterApi; readonly service: RemoteService } {
  const { bindings, clock, limits, logger, tracing } = parts
  const mintId = () => parts.mintId()
  const api = apiOf(client, limits, mintId, tracing)
  return { api, service: new RemoteService({ api, bindings, clock, limits, logger, mintId }) }
}

export function apiOf(
  client: ClusterClient,
  limits: Limits,
  mintId: () => string,
  tracing?: Tracing,
): ClusterApi {
  return clusterApi(
    {
      shards: client.shards,
      shardOf: address => client.shardOf(address),
      ask: (shard, verb, body, how) => client.owners.ask(shard, verb, body, how),
      follow: (shard, body, timeoutMs, listener) => client.owners.follow(shard, body, timeoutMs, listener),
      command: (command, wish) => {
        if (tracing === undefined) return client.command(command, wish)
        return tracing.sending(command, traced => client.command(traced, wish))
      },
      events: (...args) => client.events(...args),
      eventLog: request => client.eventLog(request),
      mintId,
      clock: client.clock,
    },
    limits,
  )
}
