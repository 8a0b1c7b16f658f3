/**
 * Sends the follow-ups of the orders that had ended before the service moved to a cluster.
 *
 * The consumer group `subjects` usually sends the follow-up of an ended order. With PUBLISH_FROM=move, it skips the
 * entries from before the move. Those orders get their follow-ups here, while new entries are published.
 */
import type { Client } from 'perdure'
import { keepTrying } from '../common/keep-trying.ts'
import { feed, order } from '../definitions.ts'
import { sendFollowUp } from '../delivery/follow-up.ts'

/** This `feed` actor is on while follow-ups are owed, so that the next start finishes them, whatever its settings. */
const movedOrdersFeed = 'moved-orders'

/** Records that follow-ups are owed, unless that was done before. Call it before the consumer group is created. */
export async function recordMovedOrders(client: Client): Promise<void> {
  const record = client.actor(feed, movedOrdersFeed)
  if ((await record.getSnapshot()) === undefined) await record.send({ type: 'TURN_ON', at: Date.now() })
}

/**
 * Sends the follow-ups if they are owed. After a failure it goes on with the other orders, and then retries those that
 * are not in `sent`.
 */
export async function followUpMovedOrders(client: Client): Promise<void> {
  const record = client.actor(feed, movedOrdersFeed)
  const sent = new Set<string>()
  await keepTrying('subjects', async () => {
    if ((await record.getSnapshot())?.context.since === undefined) return
    let failure: unknown
    for (const state of ['cancelled', 'rejected'] as const)
      for await (const { key } of client.list(order, { state }))
        try {
          if (!sent.has(key)) await sendFollowUp(client, key, 'holds', 'lateShipments', 'mayChange')
          sent.add(key)
        } catch (error) {
          failure ??= error
        }
    if (failure !== undefined) throw failure
    await record.send({ type: 'TURN_OFF' })
  })
}
