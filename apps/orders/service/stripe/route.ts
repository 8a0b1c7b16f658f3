/** `POST /stripe/events`. Stripe repeats an event for three days, until it gets a 2xx. */
import { Hono } from 'hono'
import type Stripe from 'stripe'
import { bodyOf } from '../http/body.ts'
import { messageBytesMax } from '../intake/decode.ts'
import { PaymentNotReady, rethrowWithoutSecrets } from './client.ts'
import { type EventTargets, handleEvent } from './events.ts'

const unsigned =
  'expected a snapshot event that was signed with STRIPE_WEBHOOK_SECRET within the last 5 minutes'
const warnEveryMs = 60_000

export function eventRoute(secret: string, targets: EventTargets): Hono {
  let warnedAt = 0
  return new Hono().post('/stripe/events', async c => {
    const body = await bodyOf(c)
    if (body === undefined) return c.json({ error: `expected at most ${messageBytesMax} bytes` }, 413)
    let event: Stripe.Event
    try {
      event = targets.stripe.webhooks.constructEvent(body, c.req.header('stripe-signature') ?? '', secret)
    } catch {
      // The SDK's error has the body, and may quote the end of the secret.
      if (Date.now() - warnedAt >= warnEveryMs) {
        console.warn(`A request to /stripe/events was refused: ${unsigned}.`)
        warnedAt = Date.now()
      }
      return c.json({ error: unsigned }, 400)
    }
    try {
      await handleEvent(event, targets)
    } catch (error) {
      // The event has only come too early, which is not worth an error in the log.
      if (error instanceof PaymentNotReady) return c.json({ error: error.message }, 503)
      rethrowWithoutSecrets(error)
    }
    return c.json({ received: true })
  })
}
