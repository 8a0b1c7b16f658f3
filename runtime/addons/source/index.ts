/** `perdure/nats`: feeds actors from a JetStream stream. The NATS client is loaded when a runtime starts with a source. */

export { leaveDeadServers } from '#cluster/connection/leave-dead-servers.js'
export type {
  RouteHandle,
  RouteTargets,
  SourceMessage,
  StreamSource,
  StreamSourceOptions,
} from './definition.js'
export { streamSource } from './definition.js'
