/** The names of the options of runtimes, clients and workers. The compiler holds each list to the public type. */

import { type Names, OptionNames } from '../actors/option-names.js'
import type { ClusterOptions } from '../cluster/index.js'
import type { InspectOptions, InspectQuery } from './console/options.js'
import type { VerifyOptions } from './engine/shard-host-options.js'
import type { ClusterSettings } from './member/compose-cluster.js'

/** How to reach the servers of a cluster. */
export const CONNECTION_NAMES: Names<ClusterOptions> = {
  servers: true,
  name: true,
  user: true,
  password: true,
  token: true,
  credentialsFile: true,
  nkeySeed: true,
  tls: new OptionNames<ClusterOptions['tls']>('tls', { caFile: true, certFile: true, keyFile: true }),
}

export const CLUSTER_OPTIONS = new OptionNames<ClusterSettings>('cluster', {
  ...CONNECTION_NAMES,
  shards: true,
  replicas: true,
  member: true,
  acceptLogLoss: true,
  acceptShardLoss: true,
})

export const INSPECT_OPTIONS = new OptionNames<InspectOptions>('inspect', {
  actors: new OptionNames<InspectQuery>('a query of inspect.actors', {
    type: true,
    state: true,
    tag: true,
    status: true,
  }),
  port: true,
  host: true,
  url: true,
  origins: true,
  history: true,
  redact: true,
  sanitizeContext: true,
  sanitizeEvent: true,
})

export const VERIFY_OPTIONS = new OptionNames<VerifyOptions>('verify', { quarantine: true })
