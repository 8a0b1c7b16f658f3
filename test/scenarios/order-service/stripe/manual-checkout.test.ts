/** Runs the shop of docs/orders/stripe.md, with Stripe's SDK, against the service and the stand-in. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import { parseEnv } from 'node:util'
import { getRequestListener } from '@hono/node-server'
import { Hono } from 'hono'
import type { FraudVerdict } from '#apps/orders/actors/fraud/scoring.ts'
import { importPage } from '#test/support/import-page.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { blocksOf, readPage } from '#test/support/manual.ts'
import { OrderService } from '#test/support/order-service.ts'
import { signedWebhook } from '#test/support/stripe-stand-in.ts'
import { until } from '#test/support/until.ts'
import { CheckoutSessions, type Method, type Payment } from './checkout-sessions.ts'
import { StandIn } from './stand-in.ts'

interface PageShop {
  readonly shop: Record<string, (orderId: string, id: string) => void>
  startCheckout(customer: string, cart: object[], ip: string): Promise<{ orderId: string; url: string }>
  onStripeEvent(request: Request): Promise<Response>
  onOrderEntry(request: Request): Promise<Response>
  onPickup(orderId: string): Promise<void>
  onDelivery(orderId: string): Promise<void>
}

type Purchase = Payment & { lines?: number; quantity?: number; ip?: string }

const CHECKOUT_WEBHOOK_SECRET = 'whsec_ofCheckout'
const pageSettings = parseEnv(
  blocksOf(readPage('docs/orders/stripe.md')).find(({ code }) => code.startsWith('GATEWAY='))!.code,
)

/** Changes only where the code gets its settings from, and where it finds Stripe. */
function importShop(env: object, port: number): Promise<PageShop> {
  return importPage('docs/orders/stripe.md', code => {
    const client = 'new Stripe(STRIPE_SECRET_KEY!'
    assert.ok(code.includes(client), 'the code would call Stripe itself')
    const local = code.replace(
      client,
      `$&, { host: '127.0.0.1', port: ${port}, protocol: 'http', telemetry: false }`,
    )
    return `${local.replace('process.env', JSON.stringify(env))}\nexport const shop = {}`
  })
}

/** The part of Stripe's API that the shop calls. */
function routeCheckoutApi(sessions: CheckoutSessions): Hono {
  const app = new Hono()
  app.post('/v1/checkout/sessions', async c =>
    c.json(sessions.create(new URLSearchParams(await c.req.text()))),
  )
  app.get('/v1/checkout/sessions/:id/line_items', c =>
    c.json(sessions.listLineItems(c.req.param('id'), c.req.query('starting_after'))),
  )
  app.get('/v1/payment_intents/:id', c =>
    c.json(sessions.retrieveIntent(c.req.param('id'), c.req.query('expand[0]'))),
  )
  return app
}

/** Returns the port. */
async function serve(t: TestContext, app: Hono): Promise<number> {
  const server = createServer(getRequestListener(app.fetch, { overrideGlobalObjects: false }))
  server.keepAliveTimeout = 0
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  return (server.address() as AddressInfo).port
}

function createService(env: NodeJS.ProcessEnv, shopPort: number): OrderService {
  return new OrderService({
    ...pageSettings,
    SIGNAL_KEY: pageSettings.SIGNAL_KEY?.replace('...', 'a secret of the test'),
    ...env,
    CURRENCY: 'EUR,JPY,KWD,ISK',
    SHOP_TOKEN: 'shop',
    STAFF_TOKEN: 'staff',
    REVIEW_FROM_AMOUNT: '500',
    SHOP_WEBHOOK_URL: `http://127.0.0.1:${shopPort}/order-entries`,
    SHOP_WEBHOOK_SECRET: `whsec_${'shop'.repeat(8)}`,
  })
}

test("the manual's shop with Checkout", async t => {
  const directory = temporaryDirectory()
  t.after(directory.remove)
  await using stripe = new StandIn()
  const sessions = new CheckoutSessions(stripe)
  const app = routeCheckoutApi(sessions)
  app.post('/order-entries', c => page.onOrderEntry(c.req.raw))
  const port = await serve(t, app)

  await using service = createService({ ...(await stripe.listen()), PERDURE_PATH: directory.path }, port)
  stripe.services.push(service)
  await service.start()
  const page = await importShop({ ...service.env, ORDERS_URL: service.url, CHECKOUT_WEBHOOK_SECRET }, port)

  const calls = new Map<string, { orderId: string; name: string }>()
  for (const name of ['confirmAndShip', 'stopParcel', 'mailCancellation', 'alertStaff'])
    page.shop[name] = (orderId, id) => void calls.set(id, { orderId, name })
  async function expectCalls(orderId: string, ...names: string[]): Promise<void> {
    const made = () => [...calls.values()].flatMap(call => (call.orderId === orderId ? call.name : []))
    await until(
      () => made().length >= names.length || undefined,
      () => `only ${made()}: ${service.output}`,
    )
    assert.deepEqual(made(), names)
  }
  async function postEventTwice(type: string, session: { id: string }): Promise<void> {
    for (const _copy of [1, 2])
      assert.ok(
        (
          await page.onStripeEvent(
            signedWebhook(`checkout.session.${type}`, session, CHECKOUT_WEBHOOK_SECRET),
          )
        ).ok,
      )
  }
  let customers = 0
  async function buy(method: Method, { lines = 1, quantity = 5, ip, ...payment }: Purchase = {}) {
    const cart = Array.from({ length: lines }, (_, index) => ({ price: `price_${index}`, quantity }))
    const { orderId, url } = await page.startCheckout(
      `customer-${++customers}`,
      cart,
      ip ?? `192.0.2.${customers}`,
    )
    const { session, intent } = sessions.complete(url, method, payment)
    await postEventTwice('completed', session)
    return { orderId, session, intent }
  }
  const reach = (orderId: string, state: string) =>
    until(
      async () =>
        JSON.stringify((await service.get(`/orders/${orderId}`)).state).includes(state) || undefined,
    )

  await t.test('captures a card with a coupon, ships, and reports the delivery', async () => {
    const { orderId, intent } = await buy('card', { lines: 12, quantity: 2, percentOff: 10, shipping: 495 })
    await expectCalls(orderId, 'confirmAndShip')
    assert.equal(intent?.amount_received, 22_095)
    assert.match(JSON.stringify(await service.get(`/actors/order/${orderId}`)), /"listed":220\.95,/)
    await page.onPickup(orderId)
    await reach(orderId, 'inTransit')
    await page.onDelivery(orderId)
    await reach(orderId, 'delivered')
  })

  for (const [currency, listed] of [
    ['jpy', 400],
    ['kwd', 0.4],
    ['isk', 4],
  ] as const)
    await t.test(`captures the whole amount in ${currency}`, async () => {
      const { orderId, intent } = await buy('card', { currency, quantity: 1, percentOff: 70, shipping: 100 })
      await expectCalls(orderId, 'confirmAndShip')
      assert.equal(intent?.amount_received, 400)
      assert.ok(JSON.stringify(await service.get(`/actors/order/${orderId}`)).includes(`"listed":${listed},`))
    })

  for (const [method, captured] of [
    ['card', 0],
    ['ideal', 50_000],
  ] as const)
    await t.test(`keeps nothing of a refused order that was paid by ${method}`, async () => {
      const { orderId, intent } = await buy(method, { quantity: 50 })
      await expectCalls(orderId, 'alertStaff')
      await service.post(
        { type: 'REFUSE', by: 'kim', reason: 'doubtful' },
        'staff',
        `/actors/order/${orderId}/send`,
      )
      await expectCalls(orderId, 'alertStaff', 'mailCancellation')
      await until(() => intent!.amount_capturable + stripe.balanceOf(intent!) === 0 || undefined)
      assert.equal(intent?.amount_received, captured)
    })

  async function expectVerdict(orderId: string, decision: string, rule: string): Promise<void> {
    const verdict = await until(
      async () => (await service.get<{ verdict?: FraudVerdict }>(`/orders/${orderId}`)).verdict,
    )
    const [reason] = verdict.reasons
    assert.deepEqual([verdict.decision, reason?.condition ?? reason?.signal], [decision, rule])
  }
  async function block(signal: string, value: string): Promise<void> {
    const response = await fetch(`${service.url}/marks`, {
      method: 'PUT',
      headers: { authorization: 'Bearer staff' },
      body: JSON.stringify([{ kind: 'block', signal, value, note: 'a known fraud' }]),
    })
    assert.ok(response.ok, await response.text())
  }

  for (const [signal, value, field] of [
    ['email', 'thief@example.com', 'email'],
    ['card', 'fp_stolen', 'fingerprint'],
    ['phone', '+12025550147', 'phone'],
  ] as const)
    await t.test(`rejects a blocked ${signal}, and releases the hold`, async () => {
      await block(signal, value)
      const { orderId, intent } = await buy('card', { [field]: value })
      await expectVerdict(orderId, 'reject', `${signal}.blocked`)
      await until(() => intent!.status === 'canceled' || undefined)
      assert.equal(intent!.amount_received, 0)
    })

  await block('ip', '198.51.100.7')
  for (const [purchase, rule] of [
    [{ riskLevel: 'elevated' }, 'shop:risklevel=elevated'],
    [{ riskLevel: 'highest' }, 'shop:risklevel=highest'],
    [{ ip: '198.51.100.7' }, 'ip.blocked'],
  ] as const)
    await t.test(`asks a reviewer because of ${rule}, and captures only after the approval`, async () => {
      const { orderId, intent } = await buy('card', purchase)
      await expectVerdict(orderId, 'review', rule)
      await expectCalls(orderId, 'alertStaff')
      assert.equal(intent!.amount_received, 0)
      await service.post({ type: 'APPROVE', by: 'kim' }, 'staff', `/actors/order/${orderId}/send`)
      await expectCalls(orderId, 'alertStaff', 'confirmAndShip')
    })

  await t.test('stops the parcel of a canceled order', async () => {
    const { orderId, intent } = await buy('ideal')
    await expectCalls(orderId, 'confirmAndShip')
    await service.post({ orderId, type: 'CANCEL' })
    await expectCalls(orderId, 'confirmAndShip', 'stopParcel', 'mailCancellation')
    assert.equal(stripe.refunded(intent!), 5_000)
  })

  await t.test('ships when a bank debit clears, and cancels when it fails', async () => {
    const [cleared, failed] = [await buy('sepa_debit'), await buy('sepa_debit')]
    await reach(cleared.orderId, 'awaitingPayment')
    stripe.authorize(cleared.intent!)
    stripe.decline(failed.intent!)
    await postEventTwice('async_payment_failed', failed.session)
    await expectCalls(cleared.orderId, 'confirmAndShip')
    await expectCalls(failed.orderId, 'mailCancellation')
  })

  await t.test('ships a free order', async () => {
    await expectCalls((await buy('card', { percentOff: 100 })).orderId, 'confirmAndShip')
  })

  await t.test('ignores other sessions, and refuses a wrong signature', async () => {
    await postEventTwice('completed', { id: 'cs_ofAPaymentLink' })
    const wronglySigned = () => signedWebhook('checkout.session.completed', { id: 'cs_1' })
    await assert.rejects(page.onStripeEvent(wronglySigned()), /signature/)
    await assert.rejects(page.onOrderEntry(wronglySigned()), /headers/)
  })

  assert.equal((await service.get('/reviews')).count, 0)
  assert.match(service.output, /^REVIEW_IF: shop:risklevel=elevated sends an order to a person/m)
})
