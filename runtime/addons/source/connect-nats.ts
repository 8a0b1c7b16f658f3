/** `connectNats` of `perdure/nats`. It loads the NATS library only when it is called. */
import { limits } from '#actors/limits/limits.ts'
import { OptionNames } from '#actors/options/option-names.ts'
import type { ClusterOptions } from '#cluster/connection/connection-settings.ts'
import { DialFailures, logOutages } from '#cluster/connection/dial-failures.ts'
import type { NatsConnection } from '#cluster/connection/open-connection.ts'
import { CONNECTION_NAMES, MEMBER_NAMES } from '#runtime/api/nats/connection-options.ts'

/** How a connection of your own shows in monitoring. */
export interface ConnectNatsOptions {
  /** The name under which the servers list the connection. Default: `application`. */
  readonly label?: string
  /** Gets a warning with the cause if the connection stays down. Without a logger, nothing is logged. */
  readonly logger?: { warn(fields: object, message: string): void }
}

// A member may pass its whole option `cluster`.
const CLUSTER_OPTIONS = new OptionNames<ClusterOptions>('connectNats', CONNECTION_NAMES, {
  unlisted: Object.keys(MEMBER_NAMES),
})
const OWN_OPTIONS = new OptionNames<ConnectNatsOptions>('the second argument of connectNats', {
  label: true,
  logger: true,
})

/**
 * Opens a plain NATS connection of your own, from the same options as `cluster`. Like a member's connection, it logs
 * in, checks certificates, and switches to another server when its server dies. It keeps reconnecting until you close
 * it. A connection has no JetStream domain, so pass `domain` to `jetstream()` yourself.
 *
 * @example
 * const nats = await connectNats({ servers: 'tls://nats-1:4222' }, { label: 'mailer' })
 * nats.publish('mail.sent', 'o-1')
 * await nats.drain()
 */
export async function connectNats(
  cluster: ClusterOptions,
  options: ConnectNatsOptions = {},
): Promise<NatsConnection> {
  const { label = 'application', logger } = options
  CLUSTER_OPTIONS.assertForSetup(cluster, logger)
  OWN_OPTIONS.assertForSetup(options, logger)
  const { openConnection } = await import('#cluster/connection/open-connection.ts')
  const nc = await openConnection(cluster, label, limits)
  if (logger !== undefined) logOutages(new DialFailures(nc, limits.leaseMs), label, logger)
  return nc
}
