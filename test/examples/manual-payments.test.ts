/** Runs the files of "Take a payment" with the real `stripe` package against a local stand-in. */
import assert from 'node:assert/strict'
import { after, before, beforeEach, suite, test } from 'node:test'
import type Stripe from 'stripe'
import { type Client, NonRetryableError } from '#runtime/index.ts'
import { explore } from '#runtime/tools/testing/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { callsInDoubt } from '#test/support/calls-in-doubt.ts'
import { importPage, type PageWorkflow } from '#test/support/import-page.ts'
import { StripeAccount, serveStripe, signedWebhook, WEBHOOK_SECRET } from '#test/support/stripe-stand-in.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'

interface PageExports {
  checkout: PageWorkflow
  repayment: PageWorkflow
  stripe: Stripe
  shop: object
  buy(runtime: Client, order: string, cart: object): Promise<unknown>
  webhook(runtime: Client, request: Request): Promise<Response>
}

const CART = { sku: 'tea', cents: 900, customer: 'cus_1', card: 'pm_card_visa' }
const AUTHENTICATED = { card: 'pm_card_authenticationRequired' }

let page: PageExports
let account: StripeAccount
const held = new Set<string>()

/**
 * Takes one form of the checkout. Changes only the secrets, the address of Stripe, and the timeout, which a busy
 * computer could exceed.
 */
function loadPage(port: number, form: 'workflow' | 'machine'): Promise<PageExports> {
  const local = `host: '127.0.0.1', port: ${port}, protocol: 'http', telemetry: false,`
  return importPage('docs/guides/payments.md', code => {
    if (code.includes(form === 'machine' ? 'export const checkout = defineWorkflow' : 'defineMachine'))
      return ''
    const source = code
      .replace('./checkout.ts', form === 'machine' ? './checkout-machine.ts' : './checkout.ts')
      .replace('process.env.STRIPE_SECRET_KEY!, {', `'sk_test_local', { ${local}`)
      .replace('timeout: 20_000', `timeout: ${TIMEOUT_MS}`)
      .replace('process.env.STRIPE_WEBHOOK_SECRET!', `'${WEBHOOK_SECRET}'`)
    assert.equal(source.includes('new Stripe('), source.includes(local), 'a client would reach Stripe')
    return source
  })
}

function resetWorld(): void {
  account = new StripeAccount()
  held.clear()
  Object.assign(page.shop, {
    reserve: () => held.add('stock').size,
    release: () => held.delete('stock'),
    ship: () => held.add('parcel').size,
    recall: () => held.delete('parcel'),
    alert() {},
  })
}

function failShipping(): void {
  Object.assign(page.shop, { ship: () => Promise.reject(new NonRetryableError('no such address')) })
}

function options() {
  return {
    actors: [page.checkout, page.repayment],
    logger: { warn() {}, error() {} },
    activityWaitMs: TIMEOUT_MS,
  }
}

/** Buys in a new runtime, and lets the order get as far as it can without time passing. */
async function purchase(changes: object = {}, daysLater = 0) {
  const runtime = new VirtualTimeRuntime(options())
  account.now = () => runtime.clock.now() + daysLater * 86_400_000
  await page.buy(runtime, 'o-1', { ...CART, ...changes })
  await runtime.advance(0)
  const order = runtime.actor(page.checkout, 'o-1')
  return {
    runtime,
    order,
    status: async () => (await order.getSnapshot())?.status,
    async deliver(...event: Parameters<typeof signedWebhook>) {
      const { status } = await page.webhook(runtime, signedWebhook(...event))
      await runtime.advance(0)
      return status
    },
    async [Symbol.asyncDispose]() {
      const listed = await callsInDoubt(runtime).finally(() => runtime.stop())
      assert.deepEqual(listed, [])
    },
  }
}

/** Runs the tests of the current suite on that form of the checkout. */
function prepareForm(form: 'workflow' | 'machine'): void {
  let server: Awaited<ReturnType<typeof serveStripe>>
  before(async () => {
    server = await serveStripe(() => account)
    page = await loadPage(server.port, form)
  })
  beforeEach(resetWorld)
  after(() => server.close())
}

/** What is left after each run of `explore`: the order's status, the money's movements, and what the shop holds. */
async function exploredEnds(): Promise<string[]> {
  const ends = new Set<string>()
  await explore(() => ({
    ...options(),
    async scenario(runtime) {
      resetWorld()
      await page.buy(runtime, 'o-1', CART)
      await runtime.actor(page.checkout, 'o-1').output()
    },
    async check(runtime) {
      const { status } = (await runtime.actor(page.checkout, 'o-1').getSnapshot())!
      assert.deepEqual(await callsInDoubt(runtime), [])
      ends.add([status, ...account.movements, ...held].join(' '))
    },
  }))
  return [...ends].sort()
}

suite('the guide to payments', () => {
  prepareForm('workflow')

  test('has a stand-in that replays errors, compares parameters, and forgets keys', async () => {
    const create = (amount: number) =>
      page.stripe.paymentIntents.create({ amount, currency: 'usd' }, { idempotencyKey: 'k' })
    account.faults = { create: '500 with effect' }
    await assert.rejects(create(900), { statusCode: 500 })
    account.faults = {}
    await assert.rejects(create(900), { statusCode: 500 })
    await assert.rejects(create(901), { type: 'StripeIdempotencyError' })
    account.now = () => 86_400_000
    assert.equal((await create(900)).id, 'pi_2')
  })

  test('charges once despite a double click, lost responses and a crash', async () => {
    account.faults = { create: 'lost response', confirm: 'lost response' }
    await using it = await purchase()
    await page.buy(it.runtime, 'o-1', CART)
    await assert.rejects(page.buy(it.runtime, 'o-1', { ...CART, cents: 901 }), { code: 'IdConflict' })
    await it.runtime.advance('2s')
    await it.runtime.crash()
    account.faults = {}
    await it.runtime.advance('1m')
    assert.equal(await it.order.output(), 'shipped')
    assert.deepEqual(account.movements, [900])
  })

  test('ends at a decline without a retry', async () => {
    await using it = await purchase({ card: 'pm_card_chargeDeclined' })
    assert.equal(await it.status(), 'done')
    assert.equal(await it.order.output(), 'declined')
    assert.deepEqual([account.intents[0]?.status, account.movements, held.size], ['canceled', [], 0])
  })

  for (const changes of [{ cents: 1 }, { card: 'pm_unknown' }])
    test(`fails and releases the stock for ${JSON.stringify(changes)}`, async () => {
      await using it = await purchase(changes)
      assert.deepEqual([await it.status(), account.movements, held.size], ['error', [], 0])
    })

  test('takes signed webhooks once, in any order, and also after the end', async () => {
    await using it = await purchase(AUTHENTICATED)
    const intent = account.intents[0]!
    for (const _ of [1, 2]) assert.equal(await it.deliver('payment_intent.payment_failed', intent), 200)
    account.pay(intent)
    assert.equal(await it.deliver('payment_intent.succeeded', intent, 'whsec_other'), 400)
    assert.equal(it.runtime.calls('check').length, 2)
    for (const id of [intent.id, intent.id, 'another event'])
      assert.equal(await it.deliver('payment_intent.succeeded', { ...intent, id }), 200)
    assert.deepEqual([await it.status(), it.runtime.calls('ship').length], ['done', 1])
  })

  test('ships if the webhook never comes', async () => {
    await using it = await purchase(AUTHENTICATED)
    account.pay(account.intents[0]!)
    await it.runtime.advance('10m')
    assert.equal(await it.order.output(), 'shipped')
  })

  test('refunds a payment that comes just before its intent is canceled', async () => {
    account.onRequest = action => action === 'cancel' && account.pay(account.intents[0]!)
    await using it = await purchase(AUTHENTICATED)
    await it.runtime.advance('61m')
    assert.equal(await it.order.output(), 'expired')
    assert.deepEqual(account.movements, [900, -900])
  })

  test('is not charged by a request that arrives after the cancellation', async () => {
    account.faults = { confirm: 'delayed' }
    await using it = await purchase()
    await it.order.cancel('the customer asked')
    await it.runtime.advance(0)
    assert.equal(account.delayed[0]!()[0], 400)
    assert.deepEqual([await it.status(), account.movements], ['stopped', []])
    assert.equal(await it.deliver('payment_intent.payment_failed', account.intents[0]!), 200)
  })

  for (const [name, fault, as] of [
    ['create', '500 without effect', 'newKey'],
    ['charge', '500 with effect', 'done'],
    ['charge', '500 with effect', 'newKey'],
    ['charge', '500 without effect', 'newKey'],
    ['refund', '500 with effect', 'done'],
    ['refund', '500 with effect', 'newKey'],
    ['refund', '500 without effect', 'newKey'],
  ] as const)
    test(`moves money once if ${name} gets a ${fault}, and is settled as ${as}`, async () => {
      if (name === 'refund') failShipping()
      account.faults = { [name === 'charge' ? 'confirm' : name]: fault }
      await using it = await purchase()
      account.faults = {}
      await it.runtime.advance('2s')
      assert.equal(await it.status(), 'active')
      await it.order.settle(name, { as, reason: 'looked it up' })
      await it.runtime.advance('1s')
      assert.deepEqual(
        [await it.status(), account.movements, held.size],
        name === 'refund' ? ['error', [900, -900], 0] : ['done', [900], 2],
      )
    })

  for (const name of ['charge', 'refund'] as const)
    for (const fault of ['500 with effect', '500 without effect'] as const)
      test(`moves money once, with nobody on call, if ${name} gets a ${fault} before a long outage`, async () => {
        if (name === 'refund') failShipping()
        account.faults = { [name === 'charge' ? 'confirm' : name]: fault }
        await using it = await purchase()
        account.faults = {}
        await it.runtime.crash({ downMs: '2d' })
        await it.runtime.advance('14m')
        assert.equal(await it.status(), 'active')
        await it.runtime.advance('2m')
        assert.deepEqual(
          [await it.status(), account.movements],
          name === 'refund' ? ['error', [900, -900]] : ['done', [900]],
        )
      })

  test('does not charge an order again whose journal is lost and whose keys have expired', async () => {
    await using _lost = await purchase()
    await using again = await purchase({}, 2)
    assert.equal(await again.order.output(), 'shipped')
    await using changed = await purchase({ cents: 901 }, 4)
    assert.equal(await changed.status(), 'error')
    await page.stripe.refunds.create({ payment_intent: 'pi_1' })
    await using refunded = await purchase({}, 6)
    assert.equal(await refunded.order.output(), 'refunded')
    assert.deepEqual(account.movements, [900, -900])
  })

  test('reports a failed refund each day until it is repaid', async () => {
    failShipping()
    await using it = await purchase()
    for (const _ of [1, 2]) assert.equal(await it.deliver('refund.failed', { id: 're_1' }), 200)
    await it.runtime.advance('1d')
    await it.runtime.actor(page.repayment, 're_1').send({ type: 'REPAID' })
    assert.equal(await it.deliver('refund.failed', { id: 're_1' }), 200)
    await it.runtime.advance('2d')
    assert.equal(it.runtime.calls('alert').length, 2)
  })

  test('asks for no repayment of a refund that has failed because of a dispute', async () => {
    const alerts: string[] = []
    Object.assign(page.shop, { alert: (text: string) => alerts.push(text) })
    await using it = await purchase()
    await it.deliver('refund.failed', { id: 're_1', failure_reason: 'charge_for_pending_refund_disputed' })
    await it.deliver('refund.failed', { id: 're_2', failure_reason: 'expired_or_canceled_card' })
    assert.deepEqual(alerts, [
      'the refund re_1 has failed: answer the dispute, and do not repay',
      'the refund re_2 has failed: repay it another way',
    ])
  })

  test('ships or gives everything back, with a crash, repeat, failure or cancellation anywhere', async () => {
    assert.deepEqual(await exploredEnds(), [
      'done 900 stock parcel',
      'error',
      'error 900 -900',
      'stopped',
      'stopped 900 -900',
    ])
  })
})

suite("the guide's checkout as a machine", () => {
  prepareForm('machine')
  const endOf = async ({ order }: Awaited<ReturnType<typeof purchase>>) => [
    (await order.getSnapshot())?.value,
    ...account.movements,
    ...held,
  ]
  const SHIPPED = ['shipped', 900, 'stock', 'parcel']

  test('releases the stock after a decline', async () => {
    await using it = await purchase({ card: 'pm_card_chargeDeclined' })
    assert.deepEqual([...(await endOf(it)), account.intents[0]?.status], ['closed', 'canceled'])
  })

  test('ships when the webhook comes, and accepts webhooks after its end', async () => {
    await using it = await purchase(AUTHENTICATED)
    const intent = account.intents[0]!
    account.pay(intent)
    for (const id of [intent.id, 'another event'])
      assert.equal(await it.deliver('payment_intent.succeeded', { ...intent, id }), 200)
    assert.deepEqual(await endOf(it), SHIPPED)
  })

  for (const [type, expected] of [
    ['PAYMENT_CHANGED', 'shipped'],
    ['CANCEL', 'closed'],
  ] as const)
    test(`ends as ${expected}, whichever call outlasts ${type}`, async () => {
      const tried = await explore(
        () => ({
          ...options(),
          async scenario(runtime) {
            resetWorld()
            await page.buy(runtime, 'o-1', { ...CART, ...AUTHENTICATED })
            await runtime.advance('1m')
            // The customer can authenticate only once the bank has asked.
            const authenticate = () =>
              account.intents
                .filter(({ status }) => status === 'requires_action')
                .map(intent => account.pay(intent))
            authenticate()
            await runtime.actor(page.checkout, 'o-1').send({ type })
            await runtime.advance('1m')
            if (authenticate().length > 0) await runtime.actor(page.checkout, 'o-1').send({ type })
          },
          async check(runtime) {
            const { value } = (await runtime.actor(page.checkout, 'o-1').getSnapshot())!
            const balance = account.movements.reduce((sum, cents) => sum + cents, 0)
            assert.deepEqual(await callsInDoubt(runtime), [])
            assert.deepEqual([value, balance, ...held], expected === 'shipped' ? SHIPPED : ['closed', 0])
          },
        }),
        { outages: true, only: ({ kind }) => kind === 'outage' },
      )
      assert.deepEqual(
        tried.map(({ activity }) => activity),
        ['reserve', 'create', 'charge', 'check'],
      )
    })

  test('leaves nothing in doubt if a webhook comes while it reads the status', async () => {
    await using it = await purchase(AUTHENTICATED)
    account.pay(account.intents[0]!)
    for (const _ of [1, 2, 3]) await it.order.send({ type: 'PAYMENT_CHANGED' })
    await it.runtime.advance(0)
    assert.deepEqual([...(await endOf(it)), it.runtime.calls('check').length > 2], [...SHIPPED, true])
  })

  test('gives up after an hour without authentication', async () => {
    await using it = await purchase(AUTHENTICATED)
    await it.runtime.advance('59m')
    assert.deepEqual(await endOf(it), ['authenticating', 'stock'])
    await it.runtime.advance('1m')
    assert.deepEqual([...(await endOf(it)), account.intents[0]?.status], ['closed', 'canceled'])
  })

  test('refunds a stuck charge that was canceled, once on-call has settled the charge and the refund', async () => {
    account.faults = { confirm: '500 with effect', refund: '500 without effect' }
    await using it = await purchase()
    await it.order.cancel('the customer asked')
    assert.deepEqual(await endOf(it), ['charging', 900, 'stock'])
    await it.order.settle('charge', { as: 'done', reason: 'Stripe has it' })
    await it.runtime.advance(0)
    account.faults = {}
    await it.order.settle('refund', { as: 'newKey', reason: 'Stripe has none' })
    await it.runtime.advance('1s')
    assert.deepEqual(await endOf(it), ['closed', 900, -900])
  })

  test('fails if the recall fails, and refunds after a retry', async () => {
    failShipping()
    Object.assign(page.shop, { recall: () => Promise.reject(new NonRetryableError('unknown parcel')) })
    await using it = await purchase()
    assert.deepEqual([await it.status(), account.movements], ['error', [900]])
    Object.assign(page.shop, { recall() {} })
    await it.order.retry()
    await it.runtime.advance(0)
    assert.deepEqual(await endOf(it), ['closed', 900, -900])
  })

  test('ships or gives everything back, with a crash, repeat, failure or cancellation anywhere', async () => {
    assert.deepEqual(await exploredEnds(), ['done', 'done 900 -900', 'done 900 stock parcel'])
  })
})
