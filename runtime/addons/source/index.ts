/**
 * `perdure/nats`: feeds actors from a JetStream stream, and opens connections to NATS. The NATS client is loaded only
 * when a connection is opened.
 */

export { connectWithFailover } from '#cluster/connection/failover.js'
export { type ConnectNatsOptions, connectNats } from './connect-nats.js'
export type {
  RouteHandle,
  RouteTargets,
  SourceMessage,
  StreamSource,
  StreamSourceOptions,
} from './definition.js'
export { streamSource } from './definition.js'
