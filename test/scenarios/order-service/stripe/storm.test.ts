/**
 * Generated orders on Stripe, while the service is killed within its calls, answers are lost, and events come twice and
 * out of order. A tenth of the payments' events never come, and a second shop on the account has the same order ids.
 * The seed fixes what happens to each order, but not the timing.
 */
import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { isSoak } from '#test/support/effort.ts'
import type { Fault } from '#test/support/stripe-stand-in.ts'
import { until, untilCostly } from '#test/support/until.ts'
import { Checkout, hoursAgo, LARGE, Shop } from './shop.ts'
import type { StandIn } from './stand-in.ts'

const [ORDERS, seed] = isSoak ? [400, 942_090] : [50, 1]

const finishRefunds = (order: Checkout) =>
  untilCostly(
    async () => !/"(waiting|paying|compensating)"/.test(JSON.stringify(await order.view())) || undefined,
  )

/** What may follow a charge. None waits for the effect of the one before. */
const steps = {
  refund: (order, _, n) => order.send('REFUND', { id: `r${n}`, amount: 35 }),
  async lowBalance(order, stripe, n) {
    await finishRefunds(order)
    // A refund of all that is left would wait for the balance.
    if (stripe.balanceOf(order.intent) <= 100) return
    stripe.uncovered.add(order.intent)
    await order.send('REFUND', { id: `uncovered${n}`, amount: 1 })
    await finishRefunds(order)
    stripe.uncovered.delete(order.intent)
  },
  payTwice({ intent: { amount, metadata } }, stripe, n) {
    const second = stripe.createIntent({ amount, metadata, capture_method: 'automatic' })
    stripe.authorize(second)
    if (n % 2 === 1) stripe.refund(second)
  },
  warn: ({ intent }, stripe) => stripe.warnOfFraud(intent),
  cancel: order => order.send('CANCEL'),
  dashboard: ({ intent }, stripe) => stripe.refund(intent, 4_000),
  async bounce(order, stripe) {
    // A partial refund that lost a race with the dashboard would wait a day for its key if it now fitted again.
    if (stripe.refundsOf(order.intent).some(({ metadata }) => !metadata?.perdure_key))
      await finishRefunds(order)
    const refund = stripe.refundsOf(order.intent).findLast(({ status }) => status === 'succeeded')
    if (refund) stripe.failRefund(refund)
  },
  win: ({ intent }, stripe) => stripe.close(stripe.dispute(intent), 'won'),
  lose({ intent }, stripe) {
    if (stripe.balanceOf(intent) === intent.amount) stripe.close(stripe.dispute(intent), 'lost')
  },
} satisfies Record<string, (order: Checkout, stripe: StandIn, n: number) => unknown>

const plans = await fc.sample(
  fc.noBias(
    fc.record({
      start: fc.constantFrom(
        'paid',
        'paid',
        'paid',
        'paid',
        'paid',
        'untroubled',
        'refused',
        'canceled at once',
        'paid too late',
        'refunded in review',
      ),
      method: fc.constantFrom('hold', 'hold', 'captured', 'debit'),
      hasCoupon: fc.boolean(),
      isReviewed: fc.constantFrom(false, false, true),
      later: fc.array(fc.constantFrom('refund', ...(Object.keys(steps) as (keyof typeof steps)[])), {
        minLength: 2,
        maxLength: 5,
      }),
    }),
  ),
  { seed, numRuns: ORDERS },
)

type Plan = (typeof plans)[number]

/** The order's view, its pending calls with their errors, and what it has asked of Stripe. */
async function describeOrder({ service, stripe }: Shop, id: string): Promise<string> {
  const paths = [`/orders/${id}`, `/actors/order/${id}/why`, `/actors/after-sale/${id}/why`]
  const answers = await Promise.all(paths.map(path => service.get(path).catch(String)))
  const intent = stripe.intents.find(({ metadata }) => metadata.perdure_order === id)!
  const writes = stripe.writes.filter(({ request }) => request.endsWith(` ${intent.id}`))
  return [...answers, ...writes].map(one => JSON.stringify(one)).join('\n')
}

const intents = {
  hold: { capture_method: 'manual' },
  captured: { capture_method: 'automatic' },
  debit: { capture_method: 'automatic', status: 'processing' },
} as const

const isPaid = ({ start }: Plan) => start === 'paid' || start === 'untroubled'

/** Approves the payment before it is due, and waits until its charge has begun. */
async function beginCharge(order: Checkout): Promise<void> {
  await order.place()
  await order.send('PAYMENT_APPROVED')
  await untilCostly(async () => /"charging"/.test(JSON.stringify(await order.view())) || undefined)
}

const waitsForEvent = (plan: Plan) =>
  isPaid(plan) ? plan.method !== 'debit' : plan.start === 'paid too late'

/** A tenth of all orders, chosen from those that depend on their event. */
const unheard = [
  ...plans.filter(plan => waitsForEvent(plan) && !isPaid(plan)).slice(0, ORDERS / 25),
  ...plans.filter(plan => waitsForEvent(plan) && isPaid(plan)),
].slice(0, ORDERS / 10)

/** Its orders are disputed, refunded at Stripe, or left alone. */
async function runOtherShop(shop: Shop): Promise<Checkout[]> {
  const orders: Checkout[] = []
  for (let n = 0; n < ORDERS / 5; n++) {
    const order = new Checkout(shop, `o-${n}`, {
      total: 25,
      intent: { currency: 'gbp', ...intents.captured },
    })
    await order.buy()
    if (n % 3 === 0) shop.stripe.close(shop.stripe.dispute(order.intent), 'lost')
    if (n % 3 === 1) shop.stripe.refund(order.intent, 500)
    orders.push(order)
  }
  return orders
}

async function follow(shop: Shop, id: string, plan: Plan, awaitDailyCheck: () => Promise<unknown>) {
  const [{ start, method, hasCoupon, isReviewed, later }, { stripe }] = [plan, shop]
  const total = start === 'refused' ? LARGE : 100
  const items = [
    { sku: 'a', price: total + 11.11 },
    { sku: 'coupon', price: -11.11 },
  ]
  const cart = {
    total,
    intent: { ...intents[method], isOfCheckout: true },
    message: hasCoupon ? { items } : {},
  }
  const order = new Checkout(shop, id, cart)
  const { intent } = order
  const isUnheard = unheard.includes(plan)
  if (isUnheard) stripe.lost.add(intent.id)
  if (isPaid(plan)) {
    if (method === 'debit') await beginCharge(order)
    if (isReviewed) stripe.openReview(intent)
    await order.buy(isReviewed ? 'CASE_OPENED' : 'DECIDED')
    if (isReviewed || isUnheard) assert.equal((await untilCostly(() => order.view())).charged, 0)
    if (isUnheard) await awaitDailyCheck()
    stripe.closeReview(intent)
    await order.reach('BOOKED')
    if (start === 'paid') for (const [n, step] of later.entries()) await steps[step](order, stripe, n)
    await order.send('DELIVERED')
  } else if (start === 'refunded in review') {
    stripe.openReview(intent)
    stripe.authorize(intent)
    await beginCharge(order)
    if (method === 'hold') stripe.cancel(intent)
    else stripe.refund(intent)
  } else if (start === 'refused') {
    await order.buy()
    await order.decide('REFUSE')
  } else if (start === 'canceled at once') await Promise.all([order.buy('SETTLED'), order.cancel()])
  else {
    await order.place()
    await order.cancel()
    if (isUnheard) await order.reach('RELEASED', { released: false })
    stripe.authorize(intent)
    if (isUnheard) {
      await awaitDailyCheck()
      await until(() => stripe.balanceOf(intent) + intent.amount_capturable === 0 || undefined)
    }
  }
  await order.reach('SETTLED')
  if (!order.entries.some(({ type }) => type === 'CHARGED')) await order.reach('RELEASED')
  await finishRefunds(order)
  return order
}

async function assertSettled(order: Checkout, plan: Plan, stripe: StandIn): Promise<void> {
  const { id, intent } = order
  await order.assertBalance(isPaid(plan) ? stripe.balanceOf(intent) / 100 : 0)
  const { refunded, cases } = await order.view()
  const [open, report] = [cases.map(one => one.id), JSON.stringify([plan, order.entries])]
  if (isPaid(plan)) assert.equal(100 * refunded, stripe.refunded(intent), report)
  if (plan.start !== 'paid') assert.deepEqual(open, [], report)
  if (plan.start !== 'paid' && plan.start !== 'refunded in review' && !plan.isReviewed)
    assert.ok(!order.entries.some(({ type }) => type === 'CASE_OPENED'), report)
  for (const other of stripe.intents.filter(one => one !== intent && one.metadata.perdure_order === id))
    assert.equal(
      open.includes(`gatewayNotice:unnamedPayment:${other.id}`),
      stripe.balanceOf(other) > 0,
      report,
    )
  for (const [n, step] of plan.later.entries())
    if (step === 'lowBalance' && order.entries.some(({ payload }) => payload.id === `uncovered${n}`))
      assert.ok(open.includes(`unpaidRefund:uncovered${n}`) || stripe.balanceOf(intent) <= 0, report)
  const isCanceled = order.entries.some(({ payload }) => payload.outcome === 'cancelled')
  if (isCanceled && stripe.balanceOf(intent) > 0) assert.notDeepEqual(open, [], report)
  if (stripe.balanceOf(intent) === 0) assert.ok(!open.some(one => one.startsWith('unpaidRefund')), report)
  assert.doesNotMatch(report, /gbp/i)
  assert.ok(!open.some(one => one.startsWith('gatewayNotice:review')), report)
}

test(`each cent at Stripe is in its order's entries or in an open case, and no hold is left (seed ${seed})`, async t => {
  await using shop = new Shop()
  await shop.open(hoursAgo(2))
  const { stripe, service } = shop
  await using otherShop = new Shop(stripe)
  await otherShop.open({ STRIPE_MARK: 'perdure_order_uk' })
  assert.equal(await service.post({ orderId: 'gift', amount: 10, currency: 'EUR' }), 400)

  const faults: Fault[] = ['lost response', 'lost response', 'delayed', '500 with effect']
  const unkilled = new Set(['capture', 'refunds', 'cancel'])
  let [events, writes] = [0, 0]
  let restart: Promise<unknown> | undefined
  stripe.eventDelayMs = () => (++events * 137) % 400
  stripe.faultOf = request => {
    if (++writes % 5 === 0) stripe.delayed.shift()?.()
    if (!service.url || !(unkilled.delete(request.split(' ')[0]!) || writes % 200 === 0))
      return faults[writes % 13]
    restart = service.stop('SIGKILL').then(() => {
      // No request is on its way for a day.
      for (const arrive of stripe.delayed.splice(0)) arrive()
      stripe.forgetKeys()
      return service.start()
    })
    return 'lost response'
  }

  const orders: Checkout[] = []
  const next = plans.entries()
  const dailyCheck = new EventEmitter().setMaxListeners(ORDERS)
  async function run(n: number, plan: Plan): Promise<void> {
    orders[n] = await follow(shop, `o-${n}`, plan, () => once(dailyCheck, 'begun')).catch(async cause => {
      throw new Error(
        `o-${n} did not finish ${JSON.stringify(plan)}\n${await describeOrder(shop, `o-${n}`)}`,
        { cause },
      )
    })
  }
  const customer = async () => {
    for (const [n, plan] of next) if (!unheard.includes(plan)) await run(n, plan)
  }
  async function runUntilDailyCheck(): Promise<void> {
    await Promise.all(Array.from({ length: isSoak ? 40 : 14 }, customer))
    await until(() => dailyCheck.listenerCount('begun') === unheard.length || undefined)
    stripe.faultOf = () => undefined
    await restart
    await shop.restart(hoursAgo(0))
    dailyCheck.emit('begun')
  }
  const [otherOrders] = await Promise.all([
    runOtherShop(otherShop),
    runUntilDailyCheck(),
    ...unheard.map(plan => run(plans.indexOf(plan), plan)),
  ])
  for (const arrive of stripe.delayed.splice(0)) arrive()
  await until(() => stripe.undelivered.size === 0 || undefined)

  for (const [n, order] of orders.entries()) await assertSettled(order, plans[n]!, stripe)
  for (const order of otherOrders) {
    await order.assertBalance(stripe.balanceOf(order.intent) / 100)
    await order.assertCases()
  }
  assert.equal(otherShop.entries.size, otherOrders.length)
  const counts = {
    lostPayments: unheard.filter(isPaid).length,
    lostLatePayments: unheard.filter(plan => !isPaid(plan)).length,
    coupons: plans.filter(plan => isPaid(plan) && plan.hasCoupon).length,
    debits: plans.filter(plan => isPaid(plan) && plan.method === 'debit').length,
    reviews: stripe.reviews.length,
    secondPayments: stripe.intents.length - ORDERS - otherOrders.length,
    refusedRefunds: stripe.writes.filter(one => JSON.stringify(one).includes('balance_insufficient')).length,
    untroubled: plans.filter(({ start }) => start === 'untroubled').length,
  }
  assert.ok(!Object.values(counts).includes(0), JSON.stringify(counts))
  assert.deepEqual([...unkilled], [])
  assert.deepEqual((await service.get('/dead-letters')).deadLetters, [])
  t.diagnostic(
    `${ORDERS} orders, ${writes} writes, ${stripe.refunds.length} refunds, ${stripe.disputes.length} disputes, ${JSON.stringify(counts)}`,
  )
})
