/** Orders that are fed from the subject `orders.raw`. `perdure run` takes this module too. */
import { defineWorkflow, step } from 'perdure'
import { streamSource } from 'perdure/nats'
import { z } from 'zod'

export type Raw = { order: string } & (
  | { kind: 'placed'; cents: number }
  | { kind: 'shipped'; tracking: string }
  | { kind: 'viewed' }
)

/** Stands in for a gateway, which charges once for each key. */
async function charge(order: string, cents: number, _idempotencyKey: string): Promise<void> {
  console.log(`charging ${cents} cents for ${order}`)
}

export const order = defineWorkflow({
  type: 'order',
  version: '1',
  input: z.object({ cents: z.number() }),
  events: { SHIPPED: z.object({ tracking: z.string() }) },
  types: { emitted: {} as { type: 'paid'; cents: number } | { type: 'completed'; tracking: string } },
  *run({ key, receive, emit }, { cents }) {
    yield* step('charge', ({ idempotencyKey }) => charge(key, cents, idempotencyKey), {
      retry: { pauseAfterMs: '23h' },
    })
    emit({ type: 'paid', cents })
    const { tracking } = yield* receive('SHIPPED')
    emit({ type: 'completed', tracking })
  },
})

export const sources = [
  streamSource({
    name: 'orders',
    stream: 'ORDERS',
    subjects: ['orders.raw'],
    route(message, to) {
      const raw = message.json<Raw>()
      if (raw.kind === 'placed') to.actor(order, raw.order).start({ cents: raw.cents })
      if (raw.kind === 'shipped') to.actor(order, raw.order).send({ type: 'SHIPPED', tracking: raw.tracking })
    },
  }),
]
