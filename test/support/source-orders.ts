/** Routes the records of orders to two actors each. These remember only their last id, so that ids cannot hide a repeated delivery. */
import { type StreamSource, streamSource } from '#runtime/addons/source/index.ts'
import { defineStore } from '#runtime/index.ts'

export const tally = defineStore({
  type: 'tally',
  version: '1',
  create: () => undefined,
  store: {
    context: { count: 0 },
    on: { RECORD: ({ count }, _: { line: string }) => ({ count: count + 1 }) },
  },
})

export const FORGETFUL = { recentCommandsMax: 1 }

/** The order, and the month. */
export function keysOf(line: string): string[] {
  const { order_id: order, ts } = JSON.parse(line)
  return [order, ts.slice(0, 7)]
}

export function ordersSource(servers: string | undefined): StreamSource {
  return streamSource({
    name: 'orders',
    servers,
    stream: 'ORDERS',
    subjects: ['orders.raw'],
    route(message, to) {
      const line = message.string()
      for (const key of keysOf(line)) to.actor(tally, key).send({ type: 'RECORD', line })
    },
  })
}
