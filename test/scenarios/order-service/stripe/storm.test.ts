/**
 * Generated orders on Stripe, while the service is killed within its calls, answers are lost, and events come twice and
 * out of order. The seed fixes what happens to each order, but not the timing.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { isSoak } from '#test/support/effort.js'
import type { Fault } from '#test/support/stripe-stand-in.js'
import { until, untilCostly } from '#test/support/until.js'
import { sumOf } from './account.js'
import { Checkout, LARGE, Shop } from './shop.js'
import type { StandIn } from './stand-in.js'

const [ORDERS, seed] = isSoak ? [400, 942_090] : [40, 1]

const finishRefunds = (order: Checkout) =>
  untilCostly(
    async () => !/"(waiting|paying|compensating)"/.test(JSON.stringify(await order.view())) || undefined,
  )

/** What may follow a charge. None waits for the effect of the one before. */
const steps = {
  refund: (order, _, n) => order.send('REFUND', { id: `r${n}`, amount: 35 }),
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

const plans = fc.sample(
  fc.record({
    start: fc.constantFrom('paid', 'paid', 'paid', 'paid', 'refused', 'canceled at once', 'paid too late'),
    capture_method: fc.constantFrom('manual', 'manual', 'automatic'),
    later: fc.array(fc.constantFrom('refund', ...(Object.keys(steps) as (keyof typeof steps)[])), {
      minLength: 2,
      maxLength: 5,
    }),
  }),
  { seed, numRuns: ORDERS, unbiased: true },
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

async function follow(shop: Shop, id: string, { start, capture_method, later }: Plan) {
  const intent = { capture_method, isOfCheckout: true }
  const order = new Checkout(shop, id, { total: start === 'refused' ? LARGE : 100, intent })
  if (start === 'paid') {
    await order.buy()
    for (const [n, step] of later.entries()) await steps[step](order, shop.stripe, n)
    await order.send('DELIVERED')
  } else if (start === 'refused') {
    await order.buy()
    await order.decide('REFUSE')
  } else if (start === 'canceled at once') await Promise.all([order.buy('SETTLED'), order.cancel()])
  else {
    await order.place()
    await order.cancel()
    shop.stripe.authorize(order.intent)
  }
  await order.reach('SETTLED')
  if (!order.entries.some(({ type }) => type === 'CHARGED')) await order.reach('RELEASED')
  await finishRefunds(order)
  return order
}

test(`Stripe's ledger equals the shop's entries, and no hold is left (seed ${seed})`, async t => {
  await using shop = new Shop()
  await shop.open()
  const { stripe, service } = shop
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
  const customer = async () => {
    for (const [n, plan] of next)
      orders[n] = await follow(shop, `o-${n}`, plan).catch(async cause => {
        throw new Error(
          `o-${n} did not finish ${JSON.stringify(plan)}\n${await describeOrder(shop, `o-${n}`)}`,
          { cause },
        )
      })
  }
  await Promise.all(Array.from({ length: isSoak ? 40 : 14 }, customer))
  stripe.faultOf = () => undefined
  await restart
  for (const arrive of stripe.delayed.splice(0)) arrive()
  await until(() => stripe.undelivered.size === 0 || undefined)

  for (const [n, order] of orders.entries()) {
    const isPaid = plans[n]!.start === 'paid'
    await order.assertBalance(isPaid ? stripe.balanceOf(order.intent) / 100 : 0)
    // A cancellation's refund that fails only opens a case, and stays in the order's `refunded`.
    const counted = stripe
      .refundsOf(order.intent)
      .filter(({ status, metadata }) => status === 'succeeded' || metadata?.perdure_call === 'refund')
    if (isPaid)
      assert.equal(100 * (await order.view()).refunded, sumOf(counted), JSON.stringify(order.entries))
  }
  assert.deepEqual([...unkilled], [])
  assert.deepEqual((await service.get('/dead-letters')).deadLetters, [])
  t.diagnostic(
    `${ORDERS} orders, ${writes} writes, ${stripe.refunds.length} refunds, ${stripe.disputes.length} disputes`,
  )
})
