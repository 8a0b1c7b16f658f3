/**
 * `perdure/nats`: feeds actors from a JetStream stream, and opens connections to NATS. The NATS client is loaded only
 * when a connection is opened.
 */

export { connectWithFailover } from '#cluster/connection/failover.ts'
export { type ConnectNatsOptions, connectNats } from './connect-nats.ts'
export type {
  RouteHandle,
  RouteTargets,
  SourceMessage,
  StreamSource,
  StreamSourceOptions,
} from './definition.ts'
export { streamSource } from './definition.ts'
