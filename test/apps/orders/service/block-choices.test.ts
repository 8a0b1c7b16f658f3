/** What “Refuse and block” selects and warns of. test/scenarios/order-service/junk-phone.test.ts uses a browser. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { afterUse, emptySignal } from '#apps/orders/actors/fraud/signal-features.ts'
import { order, signalProfile } from '#apps/orders/service/definitions.ts'
import { openMarkedShop, shareVirtualClock } from './marked-shop.ts'

const thief = { card: 'fp_thief', device: 'd_thief', email: 'thief@example.com', phone: '+11234567890' }
const { card, device, email, phone } = thief
const inReview = { riskInputs: { risk: 'high' } }
const answer = { case: 'review', answer: 'Refuse and block', note: 'a stolen card' }

async function openShop(t: TestContext, earlier: readonly object[], customer: string | null = 'thief') {
  t.mock.method(console, 'warn', () => {})
  const shop = await openMarkedShop(t, { REVIEW_IF: 'shop:risk=high' })
  shareVirtualClock(t, shop.runtime)
  for (const [n, purchase] of earlier.entries()) await shop.buy(`earlier-${n}`, purchase)
  await shop.buy('theft', { customer, signals: thief, ...inReview })
  return {
    ...shop,
    /** Returns the signals that begin unselected, and those with a warning. Both forms of the page must agree. */
    async readChoices() {
      const { text } = await shop.open('/order?id=theft')
      const [refusal, block] = [/<fieldset.*?<\/fieldset>/s, /Block further orders.*?<\/form>/s].map(form => {
        const boxes = [
          ...form.exec(text)![0].matchAll(/"checkbox" name="(?:signal\.)?(\w+)"(.*?)<\/label>/gs),
        ]
        const namesOf = (holds: (box: string) => boolean) =>
          boxes.flatMap(([, name, box]) => (holds(box!) ? name! : []))
        return {
          unselected: namesOf(box => !box.includes('checked')),
          warned: namesOf(box => box.includes('other customers')),
        }
      })
      assert.deepEqual(block, refusal)
      return refusal
    },
    async listBlocks(): Promise<string[]> {
      const { marks } = (await shop.request('GET', '/marks')).body
      return marks.map(({ signal = 'customer' }) => signal).sort()
    },
  }
}

for (const [what, earlier, customer, unselected, warned] of [
  [
    'another account with another card',
    { customer: 'ann', signals: { phone, email, card: 'fp' } },
    'thief',
    ['email', 'phone'],
    ['email', 'phone'],
  ],
  ['another account without a card', { customer: 'ann', signals: { phone } }, 'thief', ['phone'], ['phone']],
  [
    'another account with the same card',
    { customer: 'ann', signals: { phone, card } },
    'thief',
    [],
    ['card', 'phone'],
  ],
  [
    'another account with the same device',
    { customer: 'ann', signals: { device, card: 'fp' } },
    'thief',
    [],
    ['device'],
  ],
  [
    'the same account with another card',
    { customer: 'thief', signals: { phone, card: 'fp' } },
    'thief',
    [],
    [],
  ],
  [
    'another account that waits for its review',
    { customer: 'ann', signals: { phone }, ...inReview },
    'thief',
    [],
    [],
  ],
  ['another guest', { signals: { phone, email: 'ann@example.com', card: 'fp' } }, null, ['phone'], ['phone']],
  ['a guest with the same card and device', { signals: thief }, null, [], []],
  [
    'a guest with the same email address and phone',
    { signals: { phone, email, card: 'fp' } },
    null,
    [],
    ['email', 'phone'],
  ],
] as const)
  test(`after an order of ${what}`, async t => {
    const shop = await openShop(t, [earlier], customer)
    assert.deepEqual(await shop.readChoices(), { unselected, warned })
  })

test('an order that was canceled during its review is no accepted order', async t => {
  const shop = await openShop(t, [{ customer: 'ann', signals: { phone }, ...inReview }])
  await shop.send('earlier-0', { type: 'CANCEL', reason: 'a mistake' })
  assert.deepEqual(await shop.readChoices(), { unselected: [], warned: [] })
})

for (const when of ['before', 'after'])
  test(`a stranger who has bought ${when} many accounts with the thief's card is found`, async t => {
    const shop = await openShop(t, [])
    const stranger = { customer: 'ann', signals: { phone, card: 'fp' } }
    const ring = Array.from({ length: 12 }, (_, n) => ({ customer: `ring-${n}`, signals: { phone, card } }))
    for (const [n, purchase] of (when === 'before' ? [stranger, ...ring] : [...ring, stranger]).entries()) {
      await shop.buy(`other-${n}`, { ...purchase, ...inReview })
      await shop.send(`other-${n}`, { type: 'APPROVE', by: 'lee' })
    }
    assert.deepEqual(await shop.readChoices(), { unselected: ['phone'], warned: ['card', 'phone'] })
  })

test('imported buyers count too', async t => {
  const shop = await openShop(t, [])
  const { signals } = (await shop.runtime.actor(order, 'theft').getSnapshot())!.context.purchase!.intake!
  const imported = afterUse(emptySignal, { type: 'PURCHASE', at: Date.now(), tag: 1 })
  await shop.runtime.actor(signalProfile, `phone.${signals!.phone}`).send({ type: 'IMPORT', imported })
  assert.deepEqual(await shop.readChoices(), { unselected: ['phone'], warned: ['phone'] })
})

test("a program's answer blocks what the page would select", async t => {
  const shop = await openShop(t, [{ customer: 'ann', signals: { phone } }])
  assert.equal((await shop.open('/order?id=theft', answer)).status, 303)
  assert.deepEqual(await shop.listBlocks(), ['card', 'customer', 'device', 'email'])
})

test('a reviewer chooses what to block, and must choose something', async t => {
  const shop = await openShop(t, [{ customer: 'ann', signals: { phone } }])
  const empty = await shop.open('/order?id=theft', { ...answer, hasSelection: 'yes' })
  assert.equal(empty.status, 400)
  assert.match(empty.text, /Select what to block/)
  const selection = { hasSelection: 'yes', 'signal.phone': 'on', 'signal.card': 'on' }
  assert.equal((await shop.open('/order?id=theft', { ...answer, ...selection })).status, 303)
  assert.deepEqual(await shop.listBlocks(), ['card', 'phone'])
})

/** A regular customer, whose order with the thief's phone number waits for its review. */
const regular = [
  { customer: 'ann', signals: { card: 'fp' } },
  { customer: 'ann', signals: { phone, card: 'fp' }, ...inReview },
]

test('a returning customer whose order still waits counts too', async t => {
  const shop = await openShop(t, regular)
  assert.deepEqual(await shop.readChoices(), { unselected: ['phone'], warned: ['phone'] })
})

for (const id of ['theft', 'earlier-1'])
  test(`the form that rejects together follows the same rule, if it is opened from ${id}`, async t => {
    const shop = await openShop(t, regular)
    const { text } = await shop.open(`/bulk?id=${id}&signal=phone`)
    const selected = [...text.matchAll(/"checkbox" name="[^"]*?(theft|earlier-1)" checked/g)]
    assert.deepEqual(
      selected.map(([, orderId]) => orderId),
      ['theft'],
    )
    assert.match(text, /Also block this phone number.*other customers/)
  })

test('a phone number of one repeated digit, or of under six digits, is no signal', async t => {
  const shop = await openShop(t, [])
  const junk = ['0000000000', '00000000', '111-111', '+1 (999) 999-9999', '+91', '12345', 'none']
  const real = ['123456', '+44 20 7946 0000', '+1 202 555 0147']
  const kept: string[] = []
  for (const [n, phone] of [...junk, ...real].entries()) {
    await shop.buy(`o-${n}`, { signals: { phone } })
    const { purchase } = (await shop.runtime.actor(order, `o-${n}`).getSnapshot())!.context
    if (purchase!.intake!.signals) kept.push(phone)
  }
  assert.deepEqual(kept, real)
})
