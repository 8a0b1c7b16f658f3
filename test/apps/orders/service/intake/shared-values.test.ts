/** The warnings of values that strangers share, and the setting that ignores such values. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { readMessage } from '#apps/orders/service/intake/intake.ts'
import { intakeOptions } from '#apps/orders/service/intake-options.ts'
import { readSettings } from '#apps/orders/service/settings.ts'
import { importPage } from '#test/support/import-page.ts'
import { openMarkedShop } from '../marked-shop.ts'
import { readPurchase } from '../read-purchase.ts'

const SIGNAL_KEY = 'a secret of the test'
const hourMs = 3_600_000
const phone = '+11234567890'

function openIntake(t: TestContext, env: NodeJS.ProcessEnv = {}) {
  const warnings: string[] = []
  t.mock.method(console, 'warn', (text: string) => warnings.push(text))
  const options = intakeOptions(readSettings({ SIGNAL_KEY, ...env }), undefined, true)
  let orders = 0
  function buy(count: number, fieldsOf: (n: number) => object, intervalMs = 6 * hourMs): void {
    for (const end = orders + count; orders < end; orders++) {
      const ts = Date.UTC(2020, 0, 1) + orders * intervalMs
      const purchase = {
        orderId: `o-${orders}`,
        amount: 5,
        ts,
        signals: { ip: '192.0.2.1' },
        ...fieldsOf(orders),
      }
      readMessage(Buffer.from(JSON.stringify(purchase)), ts, options)
    }
  }
  return { warnings, buy }
}

test('ten buyers with one phone number get a warning a day, which names an order and not the number', t => {
  t.mock.timers.enable({ apis: ['Date'] })
  const { warnings, buy } = openIntake(t)
  const stranger = (n: number) => ({ customer: `c-${n}`, signals: { phone } })
  buy(9, stranger)
  assert.equal(warnings.length, 0)
  buy(30, stranger)
  assert.equal(warnings.length, 1)
  assert.match(
    warnings[0]!,
    /^The signal 'phone' of the order "o-9" is shared by 10 recent buyers.*IGNORED_VALUES/,
  )
  assert.doesNotMatch(warnings[0]!, /0000/)
  t.mock.timers.tick(24 * hourMs)
  buy(5, stranger)
  assert.equal(warnings.length, 2)
})

for (const [what, fieldsOf, intervalMs, says] of [
  [
    'guests with one email address and their own cards',
    (n: number) => ({ signals: { email: 'none@example.com', card: `fp_${n}` } }),
    undefined,
    /^The signal 'email' of the order "o-9" is shared by 10/,
  ],
  [
    'guests with one email address and nothing else',
    () => ({ signals: { email: 'none@example.com' } }),
    hourMs,
    /^The signal 'email' of the order "o-19" has had 20 orders within a day/,
  ],
  [
    'a customer with many cards',
    (n: number) => ({ customer: 'walk-in', signals: { email: 'till@example.com', card: `fp_${n}` } }),
    undefined,
    /^The customer of the order "o-9" has recently had 10 different values of the signal 'card'.*customer=VALUE/,
  ],
  [
    'a customer with many orders',
    () => ({ customer: 'walk-in', signals: { email: 'till@example.com' } }),
    hourMs,
    /^The customer of the order "o-19" has had 20 orders within a day/,
  ],
] as const)
  test(`warns once of ${what}`, t => {
    const { warnings, buy } = openIntake(t)
    buy(40, fieldsOf, intervalMs)
    assert.equal(warnings.length, 1)
    assert.match(warnings[0]!, says)
    assert.doesNotMatch(warnings[0]!, /walk-in|example/)
  })

test('regular customers, guests, repeats, a shared IP address and ignored values get no warning', t => {
  const { warnings, buy } = openIntake(t, { IGNORED_VALUES: 'phone=1234567890,customer=walk-in' })
  buy(40, n => ({ customer: 'ann', signals: { phone, card: `fp_${n % 3}`, device: `d-${n}` } }))
  buy(40, () => ({ signals: { email: 'bo@example.com' } }))
  buy(40, () => ({ orderId: 'repeated', customer: 'cy' }), 0)
  buy(40, n => ({ customer: 'guest', signals: { ip: '192.0.2.1', email: `${n}@example.com` } }), 0)
  buy(40, n => ({ customer: 'walk-in', signals: { phone: '1234567890', card: `card_${n}` } }), 0)
  assert.deepEqual(warnings, [])
})

test('a bot with many shared cards gets three warnings', t => {
  const { warnings, buy } = openIntake(t)
  buy(100, n => ({ customer: `c-${n}`, signals: { card: `fp_${Math.floor(n / 10)}` } }))
  assert.equal(warnings.length, 3)
})

test('a value is remembered among 10,000 others, and forgotten among 20,000', t => {
  const { warnings, buy } = openIntake(t)
  const buyOthers = (count: number) =>
    buy(count / 4, n => ({ customer: `c-${n}`, signals: { card: `${n}`, email: `${n}`, device: `${n}` } }), 0)
  buy(9, n => ({ customer: `c-${n}`, signals: { phone, email: 'none@example.com' } }))
  buyOthers(9_996)
  buy(1, () => ({ customer: 'ann', signals: { phone } }))
  assert.equal(warnings.length, 1)
  buyOthers(10_100)
  buy(1, () => ({ customer: 'bo', signals: { email: 'none@example.com' } }))
  assert.equal(warnings.length, 1)
})

test('an ignored signal is left out and an ignored customer is a guest, with the same digest', () => {
  const purchase = {
    customer: 'Walk-In',
    amount: 5,
    signals: { phone: '+1 (000) 000-0000', card: 'a=b', email: 'a@b.c' },
  }
  const before = readPurchase(purchase, { SIGNAL_KEY })
  const IGNORED_VALUES = `Phone = ${phone}, customer=walk-in\ncard=A=B,device=a@b.c,`
  assert.deepEqual(readPurchase(purchase, { SIGNAL_KEY, IGNORED_VALUES }), {
    ...before,
    intake: { ...before.intake, isGuest: true, signals: { email: before.intake!.signals!.email } },
  })
})

test('a signal that has a text for a missing value is left out', () => {
  const signals = { email: 'NULL', card: 'N/A', device: '-' }
  assert.equal(readPurchase({ amount: 5, signals }, { SIGNAL_KEY }).intake?.signals, undefined)
})

test('a malformed IGNORED_VALUES is refused, without its values', () => {
  for (const IGNORED_VALUES of ['5551234', 'phone=', '=5551234', '+1=5551234'])
    assert.throws(
      () => readSettings({ IGNORED_VALUES }),
      ({ message }: Error) => /^IGNORED_VALUES.*expected/.test(message) && !message.includes('555'),
    )
})

test("the manual's signal for a network stops a bot on IPv6", async t => {
  const { networkOf } = await importPage<{ networkOf(ip: string): string }>('docs/orders/fraud.md')
  assert.deepEqual(
    ['2001:0DB8:0:0:1:2:3:4', '2001:db8::9', '::1', '::ffff:192.0.2.1', '192.0.2.1'].map(networkOf),
    ['2001:db8:0:0::/64', '2001:db8:0:0::/64', '0:0:0:0::/64', '192.0.2.1', '192.0.2.1'],
  )
  const shop = await openMarkedShop(t, { REVIEW_IF: 'network.customersDay>=8' })
  async function buy(n: number, ip: string): Promise<string> {
    const signals = { email: `${n}@example.com`, ip, network: networkOf(ip) }
    return (await shop.buy(`o-${n}`, { signals })).decision
  }
  const decisions: string[] = []
  for (let n = 1; n <= 12; n++) decisions.push(await buy(n, `2001:db8:1:2::${n}`))
  assert.deepEqual(decisions.slice(8), ['review', 'review', 'review', 'review'])
  assert.equal(await buy(13, '2001:db8:1:3::1'), 'accept')
})
