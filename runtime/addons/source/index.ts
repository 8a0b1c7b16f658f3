/** `perdure/nats`: feeds actors from a JetStream stream. The NATS client is loaded when a runtime starts with a source. */

export { connectWithFailover } from '#cluster/connection/failover.js'
export type {
  RouteHandle,
  RouteTargets,
  SourceMessage,
  StreamSource,
  StreamSourceOptions,
} from './definition.js'
export { streamSource } from './definition.js'
