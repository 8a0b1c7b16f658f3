/** Stripe's warnings, money that is in no order's books, and refunds that fail, with the settings of a new project. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { after, before, describe, test } from 'node:test'
import { untilCostly } from '#test/support/until.ts'
import { type Intent, refusal } from './account.ts'
import { type Cart, Checkout, hoursAgo, LARGE, Shop } from './shop.ts'

const shop = new Shop()
const { stripe, service } = shop
const giftCardsThatAreDown = createServer((_, response) => response.writeHead(503).end())
before(async () => {
  await once(giftCardsThatAreDown.listen(0, '127.0.0.1'), 'listening')
  await shop.open({
    GATEWAY_RELEASE: 'false',
    GATEWAY_URL: `http://127.0.0.1:${(giftCardsThatAreDown.address() as AddressInfo).port}`,
    // The last test restarts it today.
    ...hoursAgo(96),
  })
})
after(async () => {
  await shop[Symbol.asyncDispose]()
  giftCardsThatAreDown.close()
})

let orders = 0
const checkout = (cart?: Cart) => new Checkout(shop, `o-${++orders}`, cart)

function story(name: string, cart: Cart, tell: (order: Checkout, intent: Intent) => Promise<void>): void {
  test(name, async () => {
    const order = checkout(cart)
    await tell(order, order.intent)
  })
}

const captured = { capture_method: 'automatic' } as const
const together = { concurrency: true }
const caseOf = (cause: string, { id }: { id: string }) => `gatewayNotice:${cause}:${id}`
const countOf = (order: Checkout, type: string) => order.entries.filter(one => one.type === type).length
const sendOrder = (order: Checkout) => order.send('OrderCreated', { amount: 100, reference: order.intent.id })

/** Waits until the order's charge is held up for this reason. */
const awaitReason = ({ id }: Checkout, reason: RegExp) =>
  untilCostly(
    async () => reason.exec(JSON.stringify(await service.get(`/actors/order/${id}/why`))) ?? undefined,
  )

async function buyInReview(order: Checkout) {
  const review = stripe.openReview(order.intent)
  stripe.authorize(order.intent)
  await sendOrder(order)
  await awaitReason(order, /is in review/)
  return review
}

describe("a payment in Radar's review", together, () => {
  story('waits for its approval, also without any event', {}, async (order, intent) => {
    stripe.muted.add(intent.id)
    await order.reach('CASE_OPENED', { case: caseOf('review', await buyInReview(order)) })
    assert.equal(intent.status, 'requires_capture')
    stripe.closeReview(intent)
    await Promise.all([order.reach('BOOKED'), order.reach('CASE_CLOSED')])
    await order.assertCases()
    assert.equal(countOf(order, 'CASE_OPENED'), 1)
  })

  story(
    'is captured after review.closed, even if the intent still names the review',
    {},
    async (order, intent) => {
      const review = await buyInReview(order)
      stripe.closeReview(intent)
      intent.review = review.id
      await order.reach('BOOKED')
      await order.assertCases()
    },
  )

  story('is not approved by closing its case, and can be canceled', {}, async (order, intent) => {
    const closing = {
      type: 'CLOSE_CASE',
      case: caseOf('review', await buyInReview(order)),
      by: 'ann',
      note: 'seen',
    }
    await service.post(closing, 'staff', `/actors/after-sale/${order.id}/send`)
    await order.assertCases()
    await order.cancel()
    await order.reach('RELEASED')
    assert.equal(intent.status, 'canceled')
  })
})

describe('a full refund before the charge is the release', together, () => {
  async function assertReleased(order: Checkout) {
    await Promise.all([order.reach('RELEASED', { released: true }), order.reach('SETTLED', { charged: 0 })])
    await order.assertCases()
    assert.match((await order.view()).reason!, /was refunded in full/)
  }

  story("in Radar's review", { intent: captured }, async (order, intent) => {
    await buyInReview(order)
    stripe.refund(intent)
    await assertReleased(order)
    await order.assertBalance(0)
  })

  story(
    "in the staff's review, and in two parts",
    { total: LARGE, intent: captured },
    async (order, intent) => {
      await order.buy()
      stripe.refund(intent, 3_000)
      await order.deliverEvents()
      stripe.refund(intent)
      await order.decide('APPROVE')
      await assertReleased(order)
      assert.equal(countOf(order, 'CASE_OPENED'), 0)
    },
  )

  story('unless a part of it fails', { total: LARGE, intent: captured }, async (order, intent) => {
    await order.buy()
    stripe.refund(intent, 3_000)
    stripe.refund(intent)
    await order.deliverEvents()
    stripe.failRefund(stripe.refundsOf(intent)[1]!)
    await order.decide('APPROVE')
    await order.assertBalance(LARGE - 30)
  })

  story(
    'and its failure is reported, also if the staff has replaced it before the event',
    { total: LARGE, intent: captured },
    async (order, intent) => {
      await order.buy()
      await order.decide('REFUSE')
      await order.reach('RELEASED')
      await order.deliverEvents()
      stripe.muted.add(intent.id)
      stripe.failRefund(stripe.refundsOf(intent)[0]!)
      stripe.refund(intent)
      await order.deliverEvents()
      await order.reach('REFUND_FAILED', { returned: 0 })
      await order.assertCases()
      assert.deepEqual([countOf(order, 'REFUNDED'), (await order.view()).refunded], [0, 0])
      await order.assertBalance(0)
    },
  )
})

describe('a case opens and closes itself for', together, () => {
  story('an early fraud warning', {}, async (order, intent) => {
    await order.buy()
    await order.assertCases(caseOf('fraudWarning', stripe.warnOfFraud(intent)))
    await order.cancel()
    await order.assertCases()
    stripe.warnOfFraud(intent)
    await order.assertCases()
  })

  story('an inquiry, whose deadline is recorded', {}, async (order, intent) => {
    await order.buy()
    const inquiry = stripe.dispute(intent, 'warning_needs_response')
    await order.assertCases(caseOf('inquiry', inquiry))
    const stored = JSON.stringify(await service.get(`/actors/after-sale/${order.id}`))
    assert.ok(stored.includes(`"dueAt":${inquiry.evidence_details.due_by}000`))
    stripe.close(inquiry, 'warning_closed')
    await order.assertCases()
  })

  story('a second payment, and again if its refund fails', {}, async (order, { metadata }) => {
    await order.buy()
    const second = stripe.createIntent({ amount: 10_000, metadata, ...captured })
    stripe.authorize(second)
    await order.assertCases(caseOf('unnamedPayment', second))
    stripe.refund(second)
    await order.assertCases()
    stripe.failRefund(stripe.refundsOf(second)[0]!)
    await order.assertCases(caseOf('unnamedPayment', second))
    await order.assertBalance(100)
  })

  story(
    'a captured payment without a mark',
    { intent: { ...captured, metadata: {} } },
    async (order, intent) => {
      stripe.authorize(intent)
      await sendOrder(order)
      await order.reach('RELEASED', { released: false })
      await order.assertCases(caseOf('unmarkedPayment', intent))
      stripe.refund(intent)
      await order.assertCases()
    },
  )
})

describe('a dispute leaves an open case', together, () => {
  story('if it is a returned debit', { intent: captured }, async (order, intent) => {
    await order.buy()
    await order.send('DELIVERED')
    await order.assertCases(caseOf('finalDispute', stripe.returnDebit(intent)))
    await order.assertBalance(0)
  })

  story('if it is about a second payment that was refunded', {}, async (order, { metadata }) => {
    await order.buy()
    const second = stripe.createIntent({ amount: 10_000, metadata, ...captured })
    stripe.authorize(second)
    stripe.refund(second)
    const dispute = stripe.dispute(second)
    await order.deliverEvents(second)
    await order.assertCases(caseOf('unnamedDispute', dispute))
    stripe.close(dispute, 'won')
    await order.assertCases()
  })

  story('if it can be appealed', {}, async (order, intent) => {
    await order.buy()
    await order.send('DELIVERED')
    const dispute = stripe.dispute(intent)
    stripe.close(dispute, 'lost')
    await order.assertCases()
    stripe.offerAppeal(dispute)
    await order.assertCases(caseOf('appeal', dispute))
    stripe.close(dispute, 'won')
    await order.assertCases()
  })
})

describe('a payment that is not refundable is a case', together, () => {
  story('for a full refund and a cancellation', {}, async (order, intent) => {
    stripe.unrefundable.add(intent)
    await order.buy()
    await order.send('REFUND', { id: 'r1', amount: 100 })
    await order.reach('REFUND_FAILED')
    await order.assertCases('unpaidRefund:r1')
    await order.cancel()
    await order.assertCases('unpaidRefund:r1', 'unpaidRefund')
    await order.assertBalance(100)
  })

  story('for a release', { total: LARGE, intent: captured }, async (order, intent) => {
    stripe.unrefundable.add(intent)
    await order.buy()
    await order.decide('REFUSE')
    await order.reach('RELEASED', { released: false })
    await order.assertCases(`unpaidRefund:${intent.id}`)
  })
})

describe('a captured payment that comes', together, () => {
  story(
    'just before its purchase starts no after-sale actor',
    { intent: captured },
    async (order, intent) => {
      stripe.authorize(intent)
      await untilCostly(() => order.view())
      await order.place()
      await order.assertBalance(100)
      await assert.rejects(service.get(`/actors/after-sale/${order.id}`), /NotFound/)
    },
  )

  story(
    'long before a purchase that names another is a case at the charge',
    {},
    async (order, { metadata }) => {
      const first = stripe.createIntent({ amount: 10_000, metadata, ...captured })
      stripe.authorize(first)
      await order.deliverEvents(first)
      await order.buy()
      await order.assertCases(caseOf('unnamedPayment', first))
    },
  )
})

describe('a refund', together, () => {
  story('of a part that Stripe refuses is a case, and blocks no later one', {}, async (order, intent) => {
    await order.buy()
    stripe.uncovered.add(intent)
    await order.send('REFUND', { id: 'r1', amount: 20 })
    await order.assertCases('unpaidRefund:r1')
    stripe.uncovered.delete(intent)
    stripe.refund(intent, 2_000)
    await order.refund(5, 'r2')
    await order.assertBalance(75)
  })

  story('of a part is still paid after errors that are no refusal', {}, async (order, intent) => {
    await order.buy()
    stripe.rejections.set(`refunds ${intent.id}`, [
      refusal('rate_limit'),
      refusal('idempotency_key_in_use', undefined, 409),
      [400, { error: { type: 'idempotency_error' } }],
    ])
    await order.refund(20)
    await order.assertBalance(80)
  })

  story('of a cancellation that has failed is paid in the Dashboard', {}, async (order, intent) => {
    await order.buy()
    await order.cancel()
    const failed = stripe.refundsOf(intent)[0]!
    stripe.failRefund(failed)
    await order.deliverEvents()
    assert.equal((await order.view()).refunded, 0)
    await order.assertCases(`unpaidRefund:${failed.id}`)
    stripe.refund(intent)
    await order.assertBalance(0)
    await order.assertCases()
    assert.equal((await order.view()).refunded, 100)
  })
})

test("after four days a debit ships, a gift card's charge has paused, and stray payments are cases", async () => {
  const debit = checkout({ intent: { ...captured, status: 'processing' } })
  const unmarked = checkout({ intent: { ...captured, metadata: {} } })
  const [gift, unnamed, refunded] = [
    checkout({ gift: 40 }),
    checkout({ intent: captured }),
    checkout({ intent: captured }),
  ]
  for (const { intent } of [unmarked, gift, unnamed, refunded]) stripe.authorize(intent)
  stripe.refund(refunded.intent)
  await Promise.all([unmarked.place(), gift.place(), unnamed.assertCases(), refunded.assertCases()])
  await Promise.all([unmarked.reach('DECIDED'), awaitReason(gift, /503|circuit/), sendOrder(debit)])
  await awaitReason(debit, /is not paid yet/)

  await shop.restart(hoursAgo(0))
  stripe.authorize(debit.intent)
  await debit.reach('BOOKED')
  await awaitReason(gift, /paused/)
  await unmarked.assertCases(caseOf('unmarkedPayment', unmarked.intent))
  await unnamed.assertCases(caseOf('unnamedPayment', unnamed.intent))
  await unnamed.place()
  await unnamed.reach('BOOKED')
  await Promise.all([unnamed.assertCases(), refunded.assertCases()])
})
