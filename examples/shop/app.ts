/** The shop's web API. */
import { Hono } from 'hono'
import { HTTPException } from 'hono/http-exception'
import { type Client, PerdureError } from 'perdure'
import { keyOf, prefixOf, signIn } from './customers.ts'
import { order } from './order.ts'
import { shipment } from './shipment.ts'

const STATUS: Record<string, 400 | 404 | 409> = {
  InvalidEvent: 400,
  InvalidKey: 400,
  NotFound: 404,
  IdConflict: 409,
  AlreadyExists: 409, // the same order with another purchase
  NotHandled: 409, // the order has ended
}

const ORDERS_LISTED = 20

export interface OrderList {
  /** Newest first. */
  readonly orders: readonly { readonly key: string; readonly state: unknown }[]
  readonly hasMore: boolean
}

interface Webhook {
  readonly id: string
  readonly orderKey: string
}

export function shopApp(runtime: Pick<Client, 'actor' | 'fetch' | 'page'>): Hono {
  const app = new Hono()
  app.use('/', signIn)
  app.all('/perdure/*', c => runtime.fetch(c.req.raw))

  app.get('/orders', async c => {
    const { rows, cursor } = await runtime.page(order, {
      prefix: prefixOf(c),
      order: 'newest',
      limit: ORDERS_LISTED,
    })
    const orders = rows.map(({ key, value }) => ({ key, state: value }))
    return c.json({ orders, hasMore: cursor !== undefined } satisfies OrderList)
  })

  // The customer's page chooses the id, so a repeated request places no second order.
  app.put('/orders/:id', async c => {
    const key = keyOf(c)
    const handle = runtime.actor(order, key)
    const { created } = await handle.start({ ...(await c.req.json()), key })
    const { value, context } = await handle.waitFor(({ value }) => value !== 'reserving')
    return c.json({ key, state: value, dueCents: context.dueCents }, created ? 201 : 200)
  })

  app.get('/orders/:id', async c => c.json(await runtime.actor(order, keyOf(c)).select('status')))

  app.delete('/orders/:id', async c => {
    const { handled, snapshot } = await runtime.actor(order, keyOf(c)).ask({ type: 'CANCEL' })
    return c.json({ state: snapshot.value }, handled ? 200 : 409)
  })

  // The customer has authorized the payment, which the order then collects.
  // Providers send a webhook again when they miss the response. Under its id, it gets the first response again.
  // A real shop verifies the provider's signature first.
  app.post('/webhooks/payment', async c => {
    const { id, orderKey, cents } = await c.req.json<Webhook & { cents: number }>()
    const { duplicate, handled, held } = await runtime
      .actor(order, orderKey)
      .ask({ type: 'PAYMENT', cents }, { id })
    // The order is in the middle of a call. If it ends without collecting the payment, that becomes a dead letter.
    if (held) return c.json({ duplicate }, 202)
    // Not handled: the amount is wrong, or the order waits for no payment. A 409 is no reason to refund: the order may have
    // collected this very payment after a webhook with another id. Only an authorization that no charge uses may be released.
    return c.json({ duplicate }, handled ? 200 : 409)
  })

  app.post('/webhooks/delivery', async c => {
    const { id, orderKey } = await c.req.json<Webhook>()
    const { duplicate } = await runtime.actor(shipment, orderKey).send({ type: 'DELIVERED' }, { id })
    return c.json({ duplicate })
  })

  return app.onError((error, c) => {
    if (error instanceof HTTPException) return c.json({ error: error.message }, error.status)
    if (error instanceof SyntaxError) return c.json({ error: 'the body is not JSON' }, 400)
    if (!(error instanceof PerdureError)) throw error
    return c.json({ error: error.message }, STATUS[error.code] ?? (error.retryable ? 503 : 500))
  })
}
