/**
 * What happens in a shop on Stripe, through the service's process and the official SDK. Each story is one order. The
 * shop has the settings, the events and the restricted key of 1.1.
 */
import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { WEBHOOK_SECRET } from '#test/support/stripe-stand-in.ts'
import { until } from '#test/support/until.ts'
import { Providers } from '../providers.ts'
import type { Intent } from './account.ts'
import { type Cart, Checkout, LARGE, Shop } from './shop.ts'
import { EVENTS_OF_1_1, SECRET_KEY } from './stand-in.ts'

const shop = new Shop()
const giftCards = new Providers()
const { stripe, service } = shop
stripe.enabledEvents = EVENTS_OF_1_1
before(async () =>
  shop.open({
    GATEWAY_URL: (await giftCards.listen()).GATEWAY_URL,
    GATEWAY_REFUND_PART: 'true',
    GATEWAY_RELEASE: 'false',
    // notices.test.ts has the default, with which such a payment waits.
    STRIPE_REVIEWS: 'capture',
  }),
)
after(() => Promise.all([shop[Symbol.asyncDispose](), giftCards[Symbol.asyncDispose]()]))

let orders = 0
const checkout = (cart?: Cart) => new Checkout(shop, `o-${++orders}`, cart)

function story(name: string, cart: Cart, tell: (order: Checkout, intent: Intent) => Promise<void>): void {
  test(name, async () => {
    const order = checkout(cart)
    await tell(order, order.intent)
  })
}

const large = { total: LARGE }
const captured = { capture_method: 'automatic' } as const
const twoSellers = (price: number) => ({ items: ['s1', 's2'].map(seller => ({ sku: 'a', seller, price })) })
const countOf = (request: string) => stripe.requests.filter(one => one === request).length
const has = (order: Checkout, type: string) => order.entries.some(one => one.type === type)
const giftRefundsOf = ({ id }: Checkout) =>
  [...giftCards.refunds.values()].flatMap(({ orderId, amount }) => (orderId === id ? amount : []))
const together = { concurrency: true }

describe('a payment', together, () => {
  story('is captured, and the shop is told to ship', {}, async order => {
    await order.buy()
    await order.assertBalance(100)
  })

  story('is only held during a review', large, async (order, intent) => {
    await order.buy()
    await order.deliverEvents()
    assert.equal(intent.status, 'requires_capture')
    await order.decide('APPROVE')
    await order.reach('BOOKED')
    await order.assertBalance(LARGE)
  })

  story("in Radar's review is captured, and is a case until it is refunded", {}, async (order, intent) => {
    const review = stripe.openReview(intent)
    await order.buy()
    await order.assertCases(`gatewayNotice:review:${review.id}`)
    await order.cancel()
    await order.assertCases()
  })

  story('waits for a second card, and for 3-D Secure', {}, async (order, intent) => {
    await order.place()
    stripe.decline(intent)
    await Promise.all([order.reach('DECIDED'), order.deliverEvents()])
    assert.equal(countOf(`GET ${intent.id}`), 0)
    await order.buy()
    await order.assertBalance(100)
  })

  story('is retried if the shop has approved it too early', {}, async (order, intent) => {
    await order.send('OrderCreated', { amount: 100, reference: intent.id })
    await until(() => countOf(`GET ${intent.id}`) || undefined)
    stripe.authorize(intent)
    await order.reach('BOOKED')
    await order.assertBalance(100)
  })

  story('takes only its amount of a larger hold', { intent: { amount: 15_000 } }, async order => {
    await order.buy()
    await order.assertBalance(100)
  })

  story('is captured after one 500', {}, async (order, intent) => {
    stripe.faults.set(`capture ${intent.id}`, '500 without effect')
    await order.buy()
    await order.assertBalance(100)
  })

  story('whose hold expires cancels the order', large, async (order, intent) => {
    await order.buy()
    stripe.cancel(intent)
    await order.reach('SETTLED', { outcome: 'cancelled' })
    stripe.onEvent('refund.created', {
      id: 're_old',
      payment_intent: intent.id,
      amount: 100,
      currency: 'eur',
    } as never)
    await order.deliverEvents()
    assert.equal((await order.view()).refunded, 0)
  })

  story('needs a coupon to be taken off the prices', { total: 180, message: twoSellers(90) }, async order => {
    await order.buy()
    await order.assertBalance(180)
    await checkout({ total: 180, message: twoSellers(100) }).buy('RELEASED')
  })

  for (const [currency, total, amount, back, kept] of [
    ['jpy', 60_000, 60_000, 500, 59_500],
    ['kwd', 12.5, 12_500, 1.25, 11_250],
    ['huf', 5_000, 500_000, 500, 450_000],
    ['isk', 5_000, 500_000, 500, 450_000],
  ] as const)
    story(
      `in ${currency} has Stripe's decimals`,
      { total, intent: { currency, amount } },
      async (order, intent) => {
        await order.buy()
        await order.refund(back)
        await order.assertBalance(total - back, kept)
        stripe.refund(intent, kept)
        await order.assertBalance(0)
      },
    )
})

describe('a release', together, () => {
  for (const [name, intent, status] of [
    ['cancels the hold', {}, 'canceled'],
    ['refunds what the checkout has captured', captured, 'succeeded'],
  ] as const)
    for (const end of ['refusal', 'cancellation'])
      story(`${name}, after a ${end} in review`, { ...large, intent }, async order => {
        await order.buy()
        await (end === 'refusal' ? order.decide('REFUSE') : order.cancel())
        await Promise.all([order.reach('SETTLED'), order.reach('RELEASED', { released: true })])
        await order.assertBalance(0)
        assert.equal(order.intent.status, status)
      })

  story('follows a charge that waited for the customer in vain', {}, async (order, intent) => {
    await order.send('OrderCreated', { amount: 100, reference: intent.id })
    await until(() => countOf(`GET ${intent.id}`) || undefined)
    await order.cancel()
    await order.reach('RELEASED')
    assert.equal(intent.status, 'canceled')
  })

  for (const [name, intent] of [
    ['Checkout authorizes', { isOfCheckout: true }],
    ['a debit succeeds', { ...captured, status: 'processing' }],
  ] as const)
    story(`is repeated when ${name} after the order's end`, { intent }, async order => {
      await order.cancel()
      await order.place()
      await order.reach('RELEASED', { released: false })
      stripe.authorize(order.intent)
      await order.assertBalance(0)
    })

  story('whose refund fails is a case', { ...large, intent: captured }, async (order, intent) => {
    await order.buy()
    await order.decide('REFUSE')
    await order.reach('RELEASED')
    stripe.failRefund(stripe.refundsOf(intent)[0]!)
    await order.reach('CASE_OPENED', { kind: 'unpaidRefund' })
    await order.reach('REFUND_FAILED', { returned: 0 })
  })
})

describe('a refund', together, () => {
  story('of a part leaves the rest to a cancellation', {}, async order => {
    await order.buy()
    await order.refund(30)
    await order.assertBalance(70)
    await order.cancel()
    await order.assertBalance(0)
    const { refunded, cases } = await order.view()
    assert.deepEqual([refunded, cases], [100, []])
  })

  story('is shared with a gift card, and only its own part fails', { gift: 40 }, async (order, intent) => {
    await order.buy()
    await order.refund(70)
    await order.assertBalance(30, 0)
    assert.deepEqual(giftRefundsOf(order), [10])
    stripe.failRefund(stripe.refundsOf(intent)[0]!)
    await order.assertBalance(90, 6_000)
  })

  story('from the dashboard is not paid again, and can be canceled there', {}, async (order, intent) => {
    await order.buy()
    stripe.refund(intent, 3_000)
    await order.assertBalance(70)
    stripe.failRefund(stripe.refundsOf(intent)[0]!, 'canceled')
    await order.assertBalance(100)
  })

  for (const amount of [30, 100])
    story(
      `of ${amount} from the dashboard lowers a cancellation that overtakes its event`,
      {},
      async (order, intent) => {
        await order.buy()
        stripe.muted.add(intent.id)
        stripe.refund(intent, 100 * amount)
        await order.cancel()
        assert.equal((await order.view()).refunded, 100 - amount)
        await order.assertBalance(0)
      },
    )

  story('of everything is a case while the parcel waits', {}, async order => {
    await order.buy()
    await order.refund(100)
    await order.reach('CASE_OPENED', { kind: 'refundedUnshipped' })
  })

  story('that fails later is a case, and can be paid again', {}, async (order, intent) => {
    await order.buy()
    await order.refund(100)
    stripe.failRefund(stripe.refundsOf(intent)[0]!)
    await order.reach('CASE_OPENED', { kind: 'unpaidRefund' })
    await order.assertBalance(100)
    await order.refund(100, 'r2')
    await order.assertBalance(0)
  })

  story('of all that is left is paid after one 500', {}, async (order, intent) => {
    await order.buy()
    stripe.faults.set(`refunds ${intent.id}`, '500 without effect')
    await order.cancel()
    await order.assertBalance(0)
  })

  story(
    'after a partial delivery is a case if tax was on top',
    { total: 240, message: twoSellers(100) },
    async order => {
      await order.buy()
      await order.send('DELIVERED', { shipment: 's1' })
      await order.cancel()
      await order.reach('CASE_OPENED', { kind: 'unclearRefund' })
      await order.assertBalance(100)
    },
  )

  story(
    'after a return is a case if the rest is canceled',
    { total: 200, message: twoSellers(100) },
    async order => {
      await order.buy()
      await order.send('DELIVERED', { shipment: 's1' })
      await order.refund(100)
      await order.cancel()
      await order.reach('CASE_OPENED', { kind: 'unclearRefund' })
    },
  )

  test('is paid once if its first request arrives late, also with long ids in any script', async () => {
    const order = new Checkout(shop, `注文 ${'7'.repeat(150)}`)
    await order.buy()
    stripe.faults.set(`refunds ${order.intent.id}`, 'delayed')
    await order.refund(10, `返金:${'r'.repeat(190)}`)
    stripe.delayed.pop()!()
    await order.assertBalance(90)
  })
})

describe('when Stripe has forgotten its key, a partial refund', () => {
  for (const fault of ['500 with effect', '500 without effect'] as const)
    story(`is paid once after a ${fault}`, {}, async (order, intent) => {
      await order.buy()
      stripe.faults.set(`refunds ${intent.id}`, fault)
      const paid = order.refund(10)
      await until(() => countOf(`refunds ${intent.id}`) || undefined)
      stripe.forgetKeys()
      await paid
      await order.assertBalance(90)
    })

  story('is given up after a 500 if a dispute was lost meanwhile', {}, async (order, intent) => {
    await order.buy()
    stripe.faults.set(`refunds ${intent.id}`, '500 without effect')
    await order.send('REFUND', { id: 'r1', amount: 10 })
    await until(() => countOf(`refunds ${intent.id}`) || undefined)
    stripe.close(stripe.dispute(intent), 'lost')
    await order.reach('CHARGEBACK_LOST')
    stripe.forgetKeys()
    await order.reach('REFUND_FAILED', { id: 'r1' })
    await order.assertBalance(0)
  })
})

describe('a dispute', together, () => {
  story('bars refunds until it is won', {}, async (order, intent) => {
    await order.buy()
    await order.send('DELIVERED')
    const dispute = stripe.dispute(intent)
    await order.assertBalance(0)
    await order.send('REFUND', { id: 'r1', amount: 10 })
    await order.reach('REFUND_REFUSED')
    stripe.close(dispute, 'won')
    await order.assertBalance(100)
    await order.refund(10, 'r2')
    await order.assertBalance(90)
  })

  story("that is lost leaves the gift card's part to refund", { gift: 40 }, async (order, intent) => {
    await order.buy()
    const dispute = stripe.dispute(intent)
    await order.reach('SETTLED', { outcome: 'cancelled' })
    stripe.close(dispute, 'lost')
    await order.reach('CHARGEBACK_LOST')
    await order.refund(40)
    await order.assertBalance(0)
    assert.deepEqual(giftRefundsOf(order), [40])
  })

  story('is no chargeback while it is an inquiry', {}, async (order, intent) => {
    await order.buy()
    stripe.close(stripe.dispute(intent, 'warning_needs_response'), 'warning_closed')
    const inquiry = stripe.dispute(intent, 'warning_needs_response')
    await order.deliverEvents()
    assert.deepEqual((await service.get(`/orders/${order.id}`)).chargebacks, [])
    stripe.escalate(inquiry)
    await order.assertBalance(0)
  })

  story('that was prevented counts only if it has taken money', {}, async (order, intent) => {
    await order.buy()
    stripe.dispute(intent, 'prevented')
    stripe.moveFunds(stripe.dispute(intent, 'prevented'), -10_000)
    await order.reach('CHARGEBACK_LOST')
    await order.assertBalance(0)
  })

  story('is reversed by a late win, and not by reinstated funds', {}, async (order, intent) => {
    await order.buy()
    await order.send('DELIVERED')
    await order.refund(30)
    const dispute = stripe.dispute(intent)
    stripe.close(dispute, 'lost')
    await order.deliverEvents()
    assert.match(JSON.stringify(await order.view()), /"isReversed":false/)
    stripe.close(dispute, 'won')
    await order.assertBalance(70)
  })

  story(
    'that has kept a cancellation from refunding leaves a case when it is won',
    {},
    async (order, intent) => {
      await order.buy()
      stripe.muted.add(intent.id)
      const dispute = stripe.dispute(intent)
      await order.cancel()
      stripe.close(dispute, 'won')
      await order.reach('CASE_OPENED')
      await order.assertBalance(100)
      await order.reach('CASE_OPENED', { kind: 'reversal' })
      await order.refund(100)
      await order.assertBalance(0)
    },
  )
})

describe('a wrong intent ships nothing, and is not refunded', together, () => {
  const wrongs: [string, Partial<Intent>, RegExp][] = [
    ["another order's", { metadata: { perdure_order: 'another' } }, /is not this order's/],
    ['without the mark', { metadata: {} }, /metadata.perdure_order must be/],
    ['too small', { amount: 9_999 }, /99.99 (instead )?of 100 EUR/],
    ['in another currency', { currency: 'mxn' }, /is in MXN, not in EUR/],
  ]
  for (const [name, fields, reason] of wrongs)
    for (const capture_method of ['manual', 'automatic'] as const)
      story(
        `${name}, with ${capture_method} capture`,
        { intent: { ...fields, capture_method } },
        async (order, intent) => {
          stripe.authorize(intent)
          await order.send('OrderCreated', { amount: 100, currency: 'EUR', reference: intent.id })
          await Promise.all([order.reach('SETTLED', { outcome: 'cancelled' }), order.reach('RELEASED')])
          await order.send('REFUND', { id: 'r1', amount: 10 })
          await order.reach('REFUND_REFUSED')
          await order.deliverEvents()
          const { charged, reason: given, releases } = await order.view()
          assert.match(given!, reason)
          assert.deepEqual([charged, has(order, 'BOOKED'), stripe.refundsOf(intent)], [0, false, []])
          const isOwn = !fields.metadata
          assert.equal(releases[0]!.status, isOwn && capture_method === 'manual' ? 'released' : 'unchanged')
          if (capture_method === 'manual')
            assert.equal(intent.status, isOwn ? 'canceled' : 'requires_capture')
          else if (isOwn) await order.reach('CASE_OPENED', { case: `unpaidRefund:${intent.id}` })
        },
      )
})

describe('nothing changes', together, () => {
  story('by another intent, but a captured one with the mark is a case', {}, async (order, { metadata }) => {
    await order.buy()
    const others = [metadata, metadata, {}].map(metadata =>
      stripe.createIntent({ amount: 10_000, metadata, ...captured }),
    )
    assert.equal(await order.place(others[0]!.id), 409)
    stripe.cancel(others[0]!)
    for (const other of others.slice(1)) {
      stripe.authorize(other)
      stripe.refund(other, 3_000)
      stripe.dispute(other)
    }
    for (const other of others) await order.deliverEvents(other)
    const { refunded, reason, cases } = await order.view()
    assert.deepEqual([refunded, reason, cases.map(({ kind }) => kind)], [0, undefined, ['gatewayNotice']])
  })

  story('by an event with a wrong or old signature', large, async (order, intent) => {
    await order.buy()
    const body = JSON.stringify({
      type: 'payment_intent.canceled',
      data: { object: { ...intent, status: 'canceled' } },
    })
    const sign = (secret: string, age = 0, signed = body) => {
      const time = Math.floor(Date.now() / 1_000) - age
      return `t=${time},v1=${createHmac('sha256', secret).update(`${time}.${signed}`).digest('hex')}`
    }
    const post = (signature: string) =>
      fetch(`${service.url}/stripe/events`, {
        method: 'POST',
        body,
        headers: { 'stripe-signature': signature },
      })
    for (const signature of [
      '',
      sign('whsec_other'),
      sign(WEBHOOK_SECRET, 301),
      sign(WEBHOOK_SECRET, 0, '{}'),
    ])
      assert.equal((await post(signature)).status, 400)
    assert.equal((await order.view()).reason, undefined)
    assert.equal((await post(sign(WEBHOOK_SECRET))).status, 200)
    await order.reach('SETTLED')
  })

  story('by a purchase that could never be charged', {}, async (order, { id: reference, client_secret }) => {
    const half = { type: 'card', value: 50, reference }
    for (const fields of [
      { reference: client_secret },
      { reference: 'cs_test_1' },
      { currency: 'USD' },
      { currency: 'JPY', amount: 1.5 },
      { type: 'PURCHASED', items: [], payments: [half, half] },
    ])
      assert.equal(
        await order.send('OrderCreated', { amount: 100, reference, ...fields }),
        400,
        JSON.stringify(fields),
      )
    await assert.rejects(order.view(), /no such order/)
  })
})

story(
  'a refund pays the rest if the dashboard comes between its look and its request',
  {},
  async (order, intent) => {
    await order.buy()
    stripe.faultOf = () => void (stripe.refunded(intent) || stripe.refund(intent, 7_000))
    await order.refund(50)
    await order.reach('CASE_OPENED', { case: 'unpaidRefund:r1' })
    await order.assertBalance(0)
  },
)

story('a wrong key cancels no order, and no secret is logged or stored', {}, async (order, intent) => {
  stripe.secretKey = 'sk_test_rolled'
  const bought = order.buy()
  await until(
    async () =>
      /401.*STRIPE_SECRET_KEY/.exec(JSON.stringify(await service.get(`/actors/order/${order.id}`))) ??
      undefined,
  )
  stripe.secretKey = SECRET_KEY
  await bought

  // The SDK's error for this capture has the whole intent.
  const expiring = checkout()
  stripe.faultOf = () => void stripe.cancel(expiring.intent)
  await expiring.buy('RELEASED')

  const histories = await Promise.all(
    [order, expiring].map(({ id }) => service.get(`/actors/order/${id}/history`)),
  )
  assert.equal(await service.stop('SIGTERM'), 0)
  const files = readdirSync(shop.directory.path, { recursive: true, withFileTypes: true }).filter(one =>
    one.isFile(),
  )
  const stored = files.map(({ parentPath, name }) => readFileSync(join(parentPath, name), 'latin1')).join()
  assert.ok(stored.includes(intent.id))
  for (const text of [service.output, stored, JSON.stringify(histories)])
    assert.deepEqual(
      [SECRET_KEY, WEBHOOK_SECRET, '_secret_'].filter(secret => text.includes(secret)),
      [],
    )
})
