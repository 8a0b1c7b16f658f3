/**
 * Random stories of payments that are approved, refused or canceled, and then refunded, returned and disputed at
 * Stripe.
 * The seed fixes what happens to each order, but not the timing.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { mapInChunks } from '#apps/orders/service/staff/marks.ts'
import { isSoak } from '#test/support/effort.ts'
import { untilCostly } from '#test/support/until.ts'
import { Checkout, LARGE, Shop } from './shop.ts'
import type { StandIn } from './stand-in.ts'

const [STORIES, seed] = isSoak ? [400, 317_411] : [40, 1]

/** What may happen at Stripe. A step that Stripe would refuse does nothing. */
const steps = {
  refundPart: ({ intent }, stripe) => stripe.refund(intent, intent.amount / 4),
  refundRest: ({ intent }, stripe) => stripe.refund(intent),
  failRefund({ intent }, stripe) {
    const refund = stripe.refundsOf(intent).findLast(({ status }) => status === 'succeeded')
    if (refund) stripe.failRefund(refund)
  },
  winDispute: (order, stripe) => dispute(order, stripe, 'won'),
  loseDispute: (order, stripe) => dispute(order, stripe, 'lost'),
  delayEvents: ({ intent }, stripe) => stripe.muted.add(intent.id),
  deliverEvents: order => order.deliverEvents(),
} satisfies Record<string, (order: Checkout, stripe: StandIn) => unknown>

type Step = keyof typeof steps

function dispute({ intent }: Checkout, stripe: StandIn, result: 'won' | 'lost'): void {
  const isDisputed = stripe.disputes.some(({ payment_intent }) => payment_intent === intent.id)
  if (intent.status === 'succeeded' && !isDisputed) stripe.close(stripe.dispute(intent), result)
}

const refundSteps: Step[] = ['refundPart', 'refundRest', 'failRefund', 'deliverEvents']
const stories = await fc.sample(
  fc.noBias(
    fc.record({
      capture: fc.constantFrom('automatic', 'automatic', 'automatic', 'manual'),
      inReview: fc.array(fc.constantFrom(...refundSteps), { maxLength: 2 }),
      answer: fc.constantFrom('APPROVE', 'REFUSE', 'REFUSE', 'CANCEL'),
      failsFirst: fc.boolean(),
      later: fc.array(fc.constantFrom(...refundSteps, ...(Object.keys(steps) as Step[])), {
        minLength: 2,
        maxLength: 6,
      }),
    }),
  ),
  { seed, numRuns: STORIES },
)

type Story = (typeof stories)[number]

const has = (order: Checkout, type: string) => order.entries.some(one => one.type === type)

/** Returns the ids of the refunds that were made after the order was charged or released. */
async function tell(order: Checkout, story: Story, stripe: StandIn): Promise<string[]> {
  await order.buy()
  for (const step of story.inReview) await steps[step](order, stripe)
  await (story.answer === 'CANCEL' ? order.cancel() : order.decide(story.answer))
  await untilCostly(() => has(order, 'BOOKED') || has(order, 'RELEASED') || undefined)
  // A dispute cancels an order that has not been shipped, and its refund would race with the later steps.
  if (has(order, 'BOOKED')) await order.send('DELIVERED')
  await order.reach('SETTLED')
  const earlier = stripe.refundsOf(order.intent).length
  if (story.failsFirst) steps.failRefund(order, stripe)
  for (const step of story.later) await steps[step](order, stripe)
  await order.deliverEvents()
  return stripe
    .refundsOf(order.intent)
    .slice(earlier)
    .map(({ id }) => id)
}

/** Stripe's balance in cents. As docs/orders/stripe.md states, the sum leaves out a payment without a CHARGED entry. */
function expectedSum(order: Checkout, stripe: StandIn): number {
  return has(order, 'CHARGED') ? stripe.balanceOf(order.intent) : 0
}

test(`the entries add up to Stripe's ledger, also for refused payments (seed ${seed})`, async t => {
  await using shop = new Shop()
  await shop.open()
  const { stripe } = shop
  let events = 0
  stripe.eventDelayMs = () => (++events * 137) % 200
  const counts = { charged: 0, replacedReleases: 0, disputedReleases: 0 }

  async function check(story: Story, order: Checkout): Promise<void> {
    const laterRefunds = await tell(order, story, stripe)
    const atStripe = stripe.balanceOf(order.intent)
    await order.assertBalance(expectedSum(order, stripe) / 100, atStripe)
    if (has(order, 'CHARGED')) return void counts.charged++

    const disputed = stripe.disputes.find(({ payment_intent }) => payment_intent === order.intent.id)
    if (disputed) await order.reach('CHARGED_BACK', { id: disputed.id })
    // Money that the shop still has of a refused payment is a case, until all of it is refunded.
    else
      await untilCostly(async () => {
        const { cases } = await order.view()
        assert.equal(cases.length > 0, atStripe > 0, JSON.stringify(cases))
        return true
      })
    const { events } = await shop.service.get<{ events: { event: Checkout['entries'][number] }[] }>(
      `/actors/after-sale/${order.id}/published`,
    )
    const reported = events.flatMap(({ event }) => (event.type === 'REFUNDED' ? [event.payload.id] : []))
    assert.deepEqual(
      laterRefunds.filter(id => reported.includes(id)),
      [],
    )
    if (laterRefunds.length > 0) counts.replacedReleases++
    if (disputed) counts.disputedReleases++
  }

  await mapInChunks([...stories.entries()], async ([n, story]) => {
    const order = new Checkout(shop, `o-${n}`, { total: LARGE, intent: { capture_method: story.capture } })
    await check(story, order).catch(cause => {
      throw new Error(`${order.id}: ${JSON.stringify(story)}`, { cause })
    })
  })
  assert.ok(!Object.values(counts).includes(0), JSON.stringify(counts))
  t.diagnostic(`${STORIES} stories, ${stripe.refunds.length} refunds, ${JSON.stringify(counts)}`)
})
