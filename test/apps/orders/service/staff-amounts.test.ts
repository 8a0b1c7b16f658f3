/**
 * Every kind of case against the books. Each story opens one kind, and random messages follow. The books are the sum of
 * the published entries, and a refund that a case advises is really sent.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { instantServices } from '#apps/demo/instant-services.ts'
import { alertCauses } from '#apps/orders/actors/after-sale/context.ts'
import { type CaseKind, caseKinds } from '#apps/orders/actors/common/cases.ts'
import { roundToCents } from '#apps/orders/actors/common/money.ts'
import { afterSale, order } from '#apps/orders/service/definitions.ts'
import { sendFollowUp } from '#apps/orders/service/delivery/follow-up.ts'
import { readOrderFile } from '#apps/orders/service/staff/open-cases.ts'
import { NonRetryableError } from '#runtime/index.ts'
import { runs } from '#test/support/effort.ts'
import { balanceOf } from '../actors/balance.ts'
import { approved, cancel, noon } from '../actors/order-life.ts'
import { type Message, refund, reversed } from '../actors/shop-fixture.ts'
import { openMarkedShop } from './marked-shop.ts'
import { readPurchase } from './read-purchase.ts'

type Shop = Awaited<ReturnType<typeof openMarkedShop>>
type Step = Message | 'a day passes' | 'the call is given up'

interface Amounts {
  readonly card: number
  readonly disputed: number
  readonly wanted: number
  readonly external: number
}

interface ShownCase {
  readonly id: string
  readonly kind: CaseKind
  readonly text: string
  readonly amount: number | undefined
}

const NOTICED = 12.34
const noticeCauses = [
  'review',
  'fraudWarning',
  'inquiry',
  'unnamedPayment',
  'unmarkedPayment',
  ...alertCauses,
] as const

/** An order of 100, paid with a voucher and a card. The shipment of `a` is worth 30. */
function bought(
  { card }: Amounts,
  { env = {}, sellers = ['a', 'b'], ...more }: Record<string, unknown> = {},
): Step[] {
  const prices = (sellers as string[]).length === 1 ? [100] : [30, 70]
  const items = prices.map((price, index) => ({ sku: 'lamp', seller: (sellers as string[])[index], price }))
  const payments = [
    { type: 'voucher', value: roundToCents(100 - card), reference: 'p1' },
    { type: 'card', value: card, reference: 'p2' },
  ]
  const message = { type: 'PURCHASED', customer: 0, currency: 'EUR', items, payments, ...more }
  return [readPurchase(message, env as NodeJS.ProcessEnv), approved]
}

const delivered = (shipment?: string): Step => ({
  type: 'DELIVERED',
  at: noon,
  shipment,
  impliesHandover: true,
})
const chargeback = ({ disputed }: Amounts): Step => ({
  type: 'CHARGEBACK',
  id: 'cb',
  amount: disputed,
  reason: 'other',
})
const lost: Step = { type: 'CHARGEBACK_LOST', id: 'cb' }
const refunded = (amount: number): Step => ({
  type: 'REFUNDED',
  id: 'e',
  amount,
  reason: 'goodwill',
  mayReplace: true,
})
const failed = (id: string, amount?: number): Step => ({
  type: 'REFUND_FAILED',
  id,
  amount,
  reason: 'closed',
  asksOrderFirst: true,
})
const inReview = { env: { REVIEW_FROM_AMOUNT: '1' } }
const refusal: Step = { type: 'REFUSE', by: 'kim', reason: 'stolen' }
const partCancel: Step = { type: 'CANCEL', reason: 'one less', onlyShipment: 'a' }
const elsewhere = { env: { GATEWAY: 'off' } }

/** What the service's feed of releases sends for a rejected order. */
const heldPayment: Step = {
  type: 'ORDER_ENDED',
  holds: [{ key: 'hold', instrument: 'card', amount: 100, reference: 'p2', currency: 'EUR' }],
  lateShipments: [],
  mayChange: false,
}

const stories: Record<string, (amounts: Amounts) => Step[]> = {
  review: one => bought(one, inReview),
  unresolved: one => [...bought(one), cancel, 'the call is given up', 'the call is given up'],
  notShipped: one => [...bought(one), { type: 'ESTIMATED_DELIVERY_DEADLINE', at: noon }],
  partCancel: one => [...bought(one), partCancel],
  'partCancel elsewhere': one => [...bought(one, elsewhere), partCancel],
  unknownShipment: one => [
    ...bought(one),
    { type: 'DELIVERED', at: noon, shipment: 'x', checksShipment: true },
  ],
  shippedUnpaid: one => [...bought(one, { sellers: ['a'] }), { type: 'HANDED_TO_CARRIER', at: noon }, cancel],
  chargeback: one => [...bought(one), delivered(), chargeback(one)],
  refundedTwice: one => [...bought(one), cancel, chargeback(one)],
  reversal: one => [...bought(one), chargeback(one), reversed],
  'unpaidRefund after a loss': one => [...bought(one), chargeback(one), lost],
  'unpaidRefund in a dispute': one => [...bought(one), chargeback(one)],
  'unpaidRefund beyond the rest': one => [
    ...bought(one),
    delivered(),
    refund('r0', one.wanted),
    refund('all', 100),
  ],
  'unpaidRefund of a cancellation': one => [...bought(one), cancel, failed('x', one.card)],
  'unpaidRefund before its REFUNDED': one => [...bought(one), delivered(), failed('e')],
  unmatched: one => [chargeback(one), 'a day passes'],
  gatewayRefund: one => [...bought(one), cancel, refunded(one.external)],
  refundedUnshipped: one => [...bought(one), refund('all', 100)],
  unclearRefund: one => [...bought(one), refund('r0', 10), delivered('a'), cancel],
  unreleased: one => [...bought(one, inReview), refusal, heldPayment, 'the call is given up'],
  platformRefund: one => [...bought(one, { env: { ...elsewhere.env, ...inReview.env } }), refusal],
  gatewayNotice: one => [
    ...bought(one),
    ...noticeCauses.map(
      (cause): Step => ({
        type: 'GATEWAY_NOTICE',
        cause,
        id: cause,
        reference: `pi_${cause}`,
        revision: 0,
        amount: NOTICED,
        currency: 'EUR',
      }),
    ),
  ],
}

const cents = fc.integer({ min: 1, max: 9_900 }).map(count => count / 100)
const amounts = fc.record({ card: cents, disputed: cents, wanted: cents, external: cents })

function laterSteps(one: Amounts): Step[] {
  const refunds = [refund('r1', one.wanted), failed('r1'), refunded(one.external), failed('e')]
  return [...refunds, chargeback(one), lost, reversed, cancel, delivered('a')]
}

async function take(shop: Shop, id: string, step: Step): Promise<void> {
  const { runtime } = shop
  if (step === 'a day passes') await runtime.advance('25h')
  else if (step === 'the call is given up') {
    const actor = id.startsWith('unresolved') ? runtime.actor(order, id) : runtime.actor(afterSale, id)
    for (const call of (await actor.pending()).slice(0, 1))
      await actor.settle(call.id, { as: 'failed', reason: 'the gateway refuses it' })
  } else if (step.type === 'GATEWAY_NOTICE' || step.type === 'ORDER_ENDED')
    await runtime.actor(afterSale, id).send(step)
  else await shop.post(id, step)
  await runtime.advance('1s')
  if ((await runtime.actor(order, id).getSnapshot())?.status !== 'done') return
  await sendFollowUp(runtime, id, 'lateShipments')
  await runtime.advance('1s')
}

/** Reads the cases from the order's page. The list shows the amounts of the same file. */
async function readCases(shop: Shop, id: string): Promise<ShownCase[]> {
  const sections = (await shop.open(`/order?id=${id}`)).text.split('<section class="case">').slice(1)
  const { cases } = await readOrderFile(shop.runtime, id)
  return cases.map(({ id, kind, amount }, index) => {
    const section = sections[index]!.split('</section>')[0]!
    assert.equal(/Amount: ([\d.]+)/.exec(section)?.[1], amount?.toFixed(2))
    return { id, kind, amount, text: /<p>(.*?)<\/p>/s.exec(section)![1]! }
  })
}

async function assertAmount(shop: Shop, id: string, one: Amounts, shown: ShownCase): Promise<void> {
  const { kind, amount } = shown
  const entries = await shop.entries(id)
  const balance = balanceOf(entries)
  const isOneOf = (...expected: (number | undefined)[]) =>
    assert.ok(expected.includes(amount), `${shown.id} shows ${amount}, and not one of ${expected}`)
  const isAtMost = (limit: number) =>
    assert.ok(
      amount === undefined || amount <= limit,
      `${shown.id} shows ${amount}, but the shop has ${limit}`,
    )
  const sumOf = (type: string, field: string) =>
    roundToCents(
      entries.reduce((sum, entry) => sum + (entry.type === type ? Number(entry.payload[field] ?? 0) : 0), 0),
    )
  // The entries of an order that is paid elsewhere, or that is not charged yet, have no charge.
  const held = sumOf('CHARGED', 'amount') > 0 ? balance : 100
  const checks: Record<CaseKind, () => void> = {
    review: () => isOneOf(100),
    unresolved: () => isOneOf(balance, undefined),
    notShipped: () => isOneOf(undefined),
    partCancel: () => isAtMost(Math.min(30, held)),
    unknownShipment: () => isOneOf(undefined),
    shippedUnpaid: () => isOneOf(sumOf('UNDONE', 'amount'), undefined),
    // A loss may overtake its chargeback, which has the amount.
    chargeback: () => isOneOf(sumOf('CHARGED_BACK', 'amount') || undefined),
    refundedTwice: () => isOneOf(-balance, undefined),
    reversal: () => isAtMost(held),
    unpaidRefund: () => isAtMost(held),
    unmatched: () => isOneOf(one.disputed, one.wanted, one.external),
    gatewayRefund: () => isOneOf(one.external),
    refundedUnshipped: () => isOneOf(undefined),
    unclearRefund: () => isOneOf(undefined),
    unreleased: () => isOneOf(100),
    platformRefund: () =>
      isAtMost(roundToCents(100 - sumOf('REFUNDED', 'amount') + sumOf('REFUND_FAILED', 'returned'))),
    gatewayNotice: () => isOneOf(NOTICED),
  }
  checks[kind]()
}

/** Does what the first case that speaks of a refund through the shop advises, or tries what it advises against. */
async function followAdvice(
  shop: Shop,
  id: string,
  cases: readonly ShownCase[],
): Promise<string | undefined> {
  const advising = cases.find(({ text }) => /refund[^.]* through the shop(\.|,)/i.test(text))
  const warning = cases.find(({ text }) =>
    /No refund is possible|would be refused|moves no money for/.test(text),
  )
  if (!advising && !warning) return undefined
  await shop.send(id, refund('advised', advising?.amount ?? 0.01))
  const { status, problem } = (await shop.later(id))!.refunds.find(one => one.id === 'advised')!
  if (!advising) {
    assert.equal(status, 'refused', warning!.text)
    return 'refused'
  }
  assert.notEqual(status, 'refused', `${advising.id} advises ${advising.amount}: ${problem}`)
  const isDebt = advising.id === 'unpaidRefund' || advising.kind === 'reversal'
  if (isDebt)
    assert.ok(!(await shop.cases(id)).includes(advising.id), `${advising.amount} has not settled the debt`)
  return status
}

test('a case shows what the books say or no amount, and advises no refund that is refused', async t => {
  const refuse = () => Promise.reject(new NonRetryableError('the account is closed'))
  const shop = await openMarkedShop(
    t,
    {},
    {
      refund: (request, signal) =>
        request.orderId.startsWith('unresolved') ? refuse() : instantServices.refund(request, signal),
      release: async ({ orderId }) => (orderId.startsWith('unreleased') ? refuse() : { released: true }),
    },
  )
  const outcomes = new Set<string | undefined>()
  const opened = new Set<string>()
  let count = 0
  for (const [name, story] of Object.entries(stories)) {
    const kind = name.split(' ')[0]!
    const tales = amounts.chain(one =>
      fc.tuple(fc.constant(one), fc.shuffledSubarray(laterSteps(one), { maxLength: 5 })),
    )
    const property = fc.asyncProperty(tales, async ([one, later]) => {
      const id = `${kind}-${count++}`
      for (const step of story(one)) await take(shop, id, step)
      let cases = await readCases(shop, id)
      assert.ok(
        cases.some(shown => shown.kind === kind),
        `the story ${name} opens ${cases.map(({ id }) => id)}`,
      )
      opened.add(kind)
      for (const step of later) {
        for (const shown of cases) await assertAmount(shop, id, one, shown)
        await take(shop, id, step)
        cases = await readCases(shop, id)
      }
      for (const shown of cases) await assertAmount(shop, id, one, shown)
      outcomes.add(await followAdvice(shop, id, cases))
    })
    await t.test(name, () => fc.assert(property, { numRuns: runs(40), seed: 5, endOnFailure: true }))
  }
  assert.deepEqual([...opened].sort(), Object.keys(caseKinds).sort())
  assert.ok(outcomes.has('paid') && outcomes.has('refused'))
})
