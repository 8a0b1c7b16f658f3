/** The setting REVIEW_IF: how it is read, and what its conditions add to a verdict. marks.test.ts has its precedence. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { conditionHolds, formatCondition } from '#apps/orders/actors/fraud/conditions.ts'
import { inputsOf } from '#apps/orders/actors/fraud/curves.ts'
import { reasonInWords } from '#apps/orders/actors/fraud/reasons.ts'
import { featuresAt } from '#apps/orders/actors/fraud/risk-features.ts'
import { afterUse, emptySignal, signalFeatures } from '#apps/orders/actors/fraud/signal-features.ts'
import { purchaseOf } from '#apps/orders/actors/order/facts.ts'
import { order } from '#apps/orders/service/definitions.ts'
import { readSettings } from '#apps/orders/service/settings.ts'
import { noon } from '../../actors/order-life.ts'
import { connect, openMarkedShop } from '../marked-shop.ts'
import { readPurchase } from '../read-purchase.ts'

const read = (REVIEW_IF: string) => readSettings({ REVIEW_IF, SIGNAL_KEY: 'a secret of the test' }).REVIEW_IF!

test('names and values are normalized like those of risk inputs', () => {
  const given =
    ' Shop:Risk_Level = HIGH, shop:risklevel=high,shop:vpn=True\nE-Mail.customers_day >= 3.0,Orders Hour<=2,shop:zip=01234,'
  assert.deepEqual(read(given).map(formatCondition), [
    'shop:risklevel=high',
    'shop:vpn=1',
    'email.customersDay>=3',
    'ordersHour<=2',
    'shop:zip=01234',
  ])
})

test('a condition can name each input that a model gets', () => {
  const ip = signalFeatures(afterUse(emptySignal, { type: 'PURCHASE', at: noon, tag: 1 }))
  const inputs = inputsOf({
    purchase: purchaseOf(readPurchase({ amount: 5, riskInputs: { age: -3 } })),
    features: { ...featuresAt([], noon, noon), signals: { ip } },
  })
  for (const [name, value] of Object.entries(inputs))
    for (const operator of ['=', '>=', '<='])
      assert.ok(conditionHolds(read(`${name}${operator}${value}`)[0]!, inputs), `${name}${operator}`)
})

test('a condition that is malformed or can never hold is refused, with its text and the cause', () => {
  for (const [condition, cause] of Object.entries({
    'amount>5': 'is no condition',
    'shop:risk!=low': 'is no condition',
    'shop:risk==high': 'is no condition',
    'shop:age=<18': 'is no condition',
    'shop:risk=': 'is no condition',
    'shop:risk=high and amount>=5': 'is no condition',
    'shop:risk="high"': 'without quotes',
    'risk=high': 'unknown input: expected shop:NAME',
    'constructor=1': 'unknown input',
    'shop:=1': 'unknown input',
    'ip.customersHour>=8': 'unknown input: .*customersDay',
    'shop:risk>=high': 'compares only numbers',
    'amount=high': 'amount is a number',
    'shop:age>=1e15': 'below 10\\^15',
    'ip.customersDay>=17': 'at most 16',
    'card.customersMonth=17': 'at most 16',
    'ip.ordersDay<=0': 'at least 1',
    'ordersMonth>=129': 'at most 128',
    'night=2': 'at most 1',
    'sellerCount=1.5': 'a whole number',
  }))
    assert.throws(
      () => read(`amount>=900,${condition}`),
      ({ message }) => message.startsWith(`REVIEW_IF: '${condition}' `) && new RegExp(cause).test(message),
      condition,
    )
  assert.throws(() => readSettings({ REVIEW_IF: 'ip.customersDay>=8' }), /ip.customersDay needs SIGNAL_KEY/)
})

test('each condition that holds is a reason, and a missing input never matches', async t => {
  const REVIEW_IF = 'shop:risk=high,shop:radar>=65,shop:age<=2,card.ordersDay<=1'
  const shop = await openMarkedShop(t, { REVIEW_IF })
  for (const [id, riskInputs] of Object.entries({
    none: {},
    near: { radar: 64.9, age: 3 },
    text: { age: 'new' },
  })) {
    const { decision, modelDecision } = await shop.buy(id, { riskInputs })
    assert.deepEqual([decision, modelDecision], ['accept', undefined], id)
  }
  await shop.buy('first', { customer: 'ann', amount: 900 })
  await shop.buy('second', { customer: 'ann', amount: 900 })
  const riskInputs = { Risk: 'High', radar: '71' }
  const { decision, modelDecision, reasons } = await shop.buy('third', {
    customer: 'ann',
    amount: 900,
    riskInputs,
  })
  assert.deepEqual([decision, modelDecision], ['review', 'review'])
  assert.deepEqual(reasons.slice(0, 2), [
    { signal: 'shop:risk', weight: 0, category: 'high', condition: 'shop:risk=high' },
    { signal: 'shop:radar', weight: 0, value: 71, condition: 'shop:radar>=65' },
  ])
  assert.equal(reasons[2]?.signal, 'ordersLastHour')
  assert.equal(reasonInWords(reasons[1]!), "The shop's input radar: 71 (the shop's rule shop:radar>=65)")
})

test('an order keeps the conditions of its purchase, through a repeat and a replay under other settings', async t => {
  const shop = await openMarkedShop(t, { REVIEW_IF: 'amount>=20' })
  const verdict = await shop.buy('o', {})
  assert.equal(verdict.decision, 'review')
  await shop.runtime.crash()
  const { status } = await connect(shop.runtime).request('POST', '/orders', { orderId: 'o', amount: 20 })
  assert.equal(status, 202)
  assert.deepEqual((await shop.runtime.actor(order, 'o').getSnapshot())?.context.verdict, verdict)
})
