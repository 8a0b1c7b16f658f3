/** The scale that a purchase records for the bundled model. ../../training/agreement.test.ts compares the verdicts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { featuresAt } from '#apps/orders/actors/fraud/risk-features.ts'
import { purchaseOf } from '#apps/orders/actors/order/facts.ts'
import { riskProfile } from '#apps/orders/service/definitions.ts'
import { checkLimitsHaveCurrency } from '#apps/orders/service/intake-options.ts'
import { readSettings } from '#apps/orders/service/settings.ts'
import { Examples } from '#apps/orders/training/examples.ts'
import { openMarkedShop } from '../marked-shop.ts'
import { readPurchase } from '../read-purchase.ts'

const intakeOf = (currency: string | undefined, env = {}) =>
  readPurchase({ amount: 500, currency }, env).intake!

test("a purchase records its currency's scale, outside its digest", () => {
  assert.deepEqual(intakeOf('jpy'), { ...intakeOf(undefined), amountScale: 160, currencyScale: 160 })
  assert.equal(intakeOf(undefined, { CURRENCY: 'IDR' }).amountScale, 20_000)
  for (const currency of ['EUR', 'USD', 'GBP'])
    assert.deepEqual(intakeOf(currency, { CURRENCY: currency }), intakeOf(undefined))
})

test('AMOUNT_SCALE decides alone', () => {
  assert.equal(intakeOf('JPY', { AMOUNT_SCALE: '1' }).amountScale, 1)
  assert.equal(intakeOf('EUR', { AMOUNT_SCALE: '25' }).amountScale, 25)
  // The shop has converted its amounts itself, so the profiles must not convert them again.
  assert.equal(intakeOf('JPY', { AMOUNT_SCALE: '1' }).currencyScale, undefined)
})

test('each unknown currency gets one warning, up to a limit, and none with AMOUNT_SCALE', async t => {
  const { mock } = t.mock.method(console, 'warn', () => {})
  intakeOf('XTS', { AMOUNT_SCALE: '25' })
  const shop = await openMarkedShop(t)
  for (const [n, currency] of ['XTS', 'EUR', 'xts', 'JPY'].entries()) await shop.buy(`o-${n}`, { currency })
  assert.equal(mock.callCount(), 1)
  assert.match(String(mock.calls[0]!.arguments), /does not know the currency "XTS".*AMOUNT_SCALE/)
  for (let n = 0; n < 30; n++) await shop.buy(`p-${n}`, { currency: `X${n}` })
  assert.equal(mock.callCount(), 20)
})

test("a shop's own model gets the scale and the unconverted amount", async t => {
  const seen: unknown[] = []
  const shop = await openMarkedShop(
    t,
    {},
    {
      async score({ purchase }) {
        seen.push(purchase.amount, purchase.intake)
        return { decision: 'accept', probability: 0, reasons: [], model: 'own' }
      },
    },
  )
  await shop.buy('o', { amount: 4_980, currency: 'JPY' })
  assert.deepEqual(seen, [4_980, { amountScale: 160 }])
})

test('the training scales a stored order that has recorded no scale, and keeps its inputs', () => {
  const examples = new Examples()
  for (const [amount, currency] of [
    [900, 'EUR'],
    [144_000, 'JPY'],
  ] as const) {
    const purchase = { ...purchaseOf(readPurchase({ amount })), currency }
    examples.add({
      orderId: currency,
      purchase,
      features: featuresAt([], 0, 0),
      isFraud: false,
      isRejected: false,
    })
  }
  const [euros, yen] = examples.list
  assert.deepEqual(yen!.bundled, euros!.bundled)
  assert.equal(examples.inputsOf(yen!).amount, 144_000)
})

test('the first of several currencies is the default, and any other than those is refused', () => {
  const env = { CURRENCY: 'jpy, EUR' }
  assert.equal(readPurchase({ amount: 5 }, env).currency, 'JPY')
  assert.equal(readPurchase({ amount: 5, currency: 'eur' }, env).currency, 'EUR')
  assert.throws(() => intakeOf('USD', env), /currency: expected JPY or EUR, found "USD"/)
  assert.throws(() => readSettings({ CURRENCY: 'EUR JPY' }), /CURRENCY: expected a code/)
  assert.equal(intakeOf('EUR', { ...env, AMOUNT_SCALE: '320' }).amountScale, 2)
})

test('limits on amounts are in the first currency', async t => {
  for (const limit of [{ REVIEW_FROM_AMOUNT: '100' }, { REVIEW_IF: 'amount>=100' }]) {
    const shop = await openMarkedShop(t, { CURRENCY: 'EUR,JPY,KWD', ...limit })
    const decisions: string[] = []
    for (const [amount, currency] of [
      [99, 'EUR'],
      [100, 'EUR'],
      [15_999, 'JPY'],
      [16_000, 'JPY'],
      [39, 'KWD'],
      [40, 'KWD'],
    ])
      decisions.push((await shop.buy(`${amount}`, { amount, currency })).decision)
    assert.deepEqual(decisions, ['accept', 'review', 'accept', 'review', 'accept', 'review'])
    assert.throws(() => checkLimitsHaveCurrency(readSettings(limit)), /also set CURRENCY/)
  }
  checkLimitsHaveCurrency(readSettings({ REVIEW_IF: 'ordersDay>=3' }))
})

test("a profile's features are in the currency of the present purchase", async t => {
  for (const env of [{}, { CURRENCY: 'EUR,JPY' }]) {
    const shop = await openMarkedShop(t, env)
    const spent: unknown[] = []
    for (const [amount, currency] of [
      [7_200, 'JPY'],
      [10, 'EUR'],
      [160, 'JPY'],
    ]) {
      await shop.buy(`${amount}`, { customer: 'ann', amount, currency })
      spent.push((await shop.runtime.actor(riskProfile, 'ann').getSnapshot())!.context.features!.amountDay)
    }
    assert.deepEqual(spent, [0, 45, 8_800])
  }
})

test('an amount with three decimals is read only in a currency that has them', () => {
  const items = [{ sku: 'tea', unit_price: '12.250', freight: '0.250' }]
  const inDinars = purchaseOf(readPurchase({ amount: '12.500', items }, { CURRENCY: 'KWD,EUR' }))
  assert.deepEqual([inDinars.amount, inDinars.listed], [12.5, 12.5])
  assert.throws(
    () => readPurchase({ amount: '12.500', currency: 'EUR' }, { CURRENCY: 'KWD,EUR' }),
    /thousands/,
  )
  assert.equal(purchaseOf(readPurchase({ amount: '12.500', currency: 'LYD' })).amount, 12.5)
  assert.throws(() => readPurchase({ amount: '12.500', currency: 'IQD' }), /thousands/)
  assert.throws(() => readPurchase({ amount: '12.505', currency: 'KWD' }), /at most two decimals/)
})
