/** Publishes replies and notices, which a stopping member may still produce while its connection closes. */

import type { NatsConnection } from '@nats-io/transport-node'

/**
 * Publishes a message, or does nothing if the connection takes no more. A draining connection takes them for a while.
 */
export function publishIfOpen(nc: NatsConnection, ...message: Parameters<NatsConnection['publish']>): void {
  if (nc.isClosed()) return
  try {
    nc.publish(...message)
  } catch (error) {
    if (!nc.isDraining()) throw error
  }
}
