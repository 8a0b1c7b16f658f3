/** Consumer groups that a setting turns on and off: the releases, and the shop's webhooks. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client, Consumer, EventDelivery } from 'perdure'
import { readEnding } from '../actors/definitions.js'
import type { Ending } from '../actors/ending.js'
import { releasesFeed } from '../actors/feed.js'
import type { OrderEntry, OrderEntryType } from '../actors/order-events.js'
import { afterSale, feed, order } from './definitions.js'

export type EntryHandler = (delivery: EventDelivery<OrderEntry<string>>) => Promise<void>

export interface Feeds {
  /** A time before the runtime's start. A feed that is turned on now begins with the entries from then. */
  readonly startedAt: number
  readonly canRelease: boolean
  readonly postToShop: EntryHandler | undefined
}

interface Group {
  consume(handler: EntryHandler, options: { readonly concurrency: number }): Consumer
  remove(): Promise<void>
}

const forShop: OrderEntryType[] = ['REVIEW_ASKED', 'DECIDED', 'CHARGED', 'BOOKED', 'UNDONE', 'SETTLED']

/** Each has a group of its own, so an outage of the shop delays no release. What fails is tried again. */
export async function startFeeds(
  client: Client,
  { startedAt, canRelease, postToShop }: Feeds,
): Promise<void> {
  // Not from 'now': orders go on from the runtime's start, which is before a group can be added.
  const from = 'start'
  const release: EntryHandler = ({ key }) => passOnEnding(client, key, 'holds')

  async function start(
    name: string,
    handler: EntryHandler | undefined,
    open: (name: string) => Promise<Group>,
  ) {
    const actor = client.actor(feed, name)

    async function turnOff(): Promise<void> {
      const before = await actor.getSnapshot()
      if (before === undefined) return
      await actor.send({ type: 'TURN_OFF' })
      // A group that nobody reads would keep retention from deleting orders.
      await (await open(name)).remove()
      if (before.context.since)
        console.warn(`The feed '${name}' is off now, and drops what it had not handled.`)
    }

    async function turnOn(handle: EntryHandler, at: number): Promise<void> {
      const { since = at } = (await actor.ask({ type: 'TURN_ON', at })).snapshot.context
      const consumer = (await open(name)).consume(
        async delivery => (delivery.at >= since ? await handle(delivery) : undefined),
        { concurrency: 64 },
      )
      // A member that does not have the setting yet removes the group when it starts.
      void consumer.closed.then(error => {
        const closedAt = Date.now()
        if (error) void keepTrying(name, () => turnOn(handle, closedAt), error)
      })
    }

    const change = handler ? () => turnOn(handler, startedAt) : turnOff
    await change().catch(error => void keepTrying(name, change, error))
  }

  await Promise.all([
    start(releasesFeed, canRelease ? release : undefined, name =>
      client.consumerGroup(name, order, { events: ['REJECTED', 'CANCELLED'], from }),
    ),
    start('shop-orders', postToShop, name => client.consumerGroup(name, order, { events: forShop, from })),
    start('shop-after-sale', postToShop, name => client.consumerGroup(name, afterSale, { from })),
  ])
}

async function keepTrying(
  name: string,
  change: () => Promise<void>,
  error: unknown,
  waitMs = 1_000,
): Promise<void> {
  console.warn(`The feed '${name}' will be set up again: ${error}`)
  await sleep(waitMs, undefined, { ref: false })
  change().catch(again => keepTrying(name, change, again, Math.min(2 * waitMs, 300_000)))
}

/** Tells the after-sale actor these parts of what an order has left, if there are any. It may be repeated. */
export async function passOnEnding(
  client: Client,
  orderId: string,
  ...parts: (keyof Ending)[]
): Promise<void> {
  const ending = await readEnding(client, orderId)
  const holds = parts.includes('holds') ? ending.holds : []
  const lateShipments = parts.includes('lateShipments') ? ending.lateShipments : []
  const mayChange = parts.includes('mayChange') && ending.mayChange
  if (holds.length > 0 || lateShipments.length > 0 || mayChange)
    await client.actor(afterSale, orderId).send({ type: 'ORDER_ENDED', holds, lateShipments, mayChange })
}
