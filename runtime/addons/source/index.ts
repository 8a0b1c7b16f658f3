/**
 * `perdure/nats`: feeds actors from a JetStream stream, and opens connections to NATS. The NATS client is loaded only
 * when a connection is opened.
 */

export { type ConnectNatsOptions, connectNats } from '#cluster/connection/connect-nats.js'
export { connectWithFailover } from '#cluster/connection/failover.js'
export type {
  RouteHandle,
  RouteTargets,
  SourceMessage,
  StreamSource,
  StreamSourceOptions,
} from './definition.js'
export { streamSource } from './definition.js'
