/** What the service says when purchases lack the inputs of its protections. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { counters } from '#apps/orders/service/common/counters.ts'
import { readMessage } from '#apps/orders/service/intake/intake.ts'
import { describeCondition } from '#apps/orders/service/intake/protections.ts'
import { intakeOptions } from '#apps/orders/service/intake-options.ts'
import { readSettings } from '#apps/orders/service/settings.ts'

const SIGNAL_KEY = 'a secret of the test'

function openIntake(t: TestContext, env: NodeJS.ProcessEnv) {
  const warnings: string[] = []
  t.mock.method(console, 'warn', (text: string) => warnings.push(text))
  const settings = readSettings(env)
  // The service derives its options twice, for HTTP and for the stream.
  const entrances = [1, 2].map(() => intakeOptions(settings, undefined, true))
  function buy(count: number, fields: object = {}): void {
    const bytes = Buffer.from(JSON.stringify({ orderId: 'o', customer: 'ann', amount: 5, ...fields }))
    for (let n = 0; n < count; n++) readMessage(bytes, Date.now(), entrances[n % 2])
  }
  return { warnings, buy }
}

/** Other tests of this process count too, so only the increase of a series tells something. */
async function measureIncreases(series: string[], act: () => void): Promise<number[]> {
  async function readValues(): Promise<number[]> {
    const lines = (await counters.metrics()).split('\n')
    return series.map(name => Number(lines.find(line => line.startsWith(`${name} `))?.slice(name.length)))
  }
  const before = await readValues()
  act()
  return (await readValues()).map((value, index) => value - before[index]!)
}

test('each condition is described as it was understood', () => {
  const REVIEW_IF = 'shop:Risk_Level = Elevated, shop:new=true, IP.customers_day>=8, amount<=1'
  assert.deepEqual(readSettings({ REVIEW_IF, SIGNAL_KEY }).REVIEW_IF!.map(describeCondition), [
    "REVIEW_IF: shop:risklevel=elevated sends an order to a person if its risk input 'risklevel' is the text 'elevated'.",
    "REVIEW_IF: shop:new=1 sends an order to a person if its risk input 'new' is 1.",
    "REVIEW_IF: ip.customersDay>=8 sends an order to a person if customersDay of its signal 'ip' is at least 8.",
    'REVIEW_IF: amount<=1 sends an order to a person if its amount is at most 1.',
  ])
})

test("warns when 100 purchases in a row lack a condition's input, and again after a day", t => {
  t.mock.timers.enable({ apis: ['Date'] })
  const { warnings, buy } = openIntake(t, { REVIEW_IF: 'shop:radar>=65,amount>=900' })
  buy(99)
  buy(1, { riskInputs: { radar: 0 } })
  buy(99, { riskInputs: { risklevel: 'normal' } })
  assert.equal(warnings.length, 0)
  buy(1)
  assert.match(warnings.join('\n'), /^REVIEW_IF: shop:radar>=65 stops no order.*'radar'.*'riskInputs'.*$/)
  buy(300)
  assert.equal(warnings.length, 1)
  t.mock.timers.tick(24 * 3_600_000)
  buy(1)
  assert.equal(warnings.length, 2)
})

test("warns of a condition's missing signal, although other signals come", t => {
  const { warnings, buy } = openIntake(t, { SIGNAL_KEY, REVIEW_IF: 'ip.ordersDay>=8,card.ordersDay>=8' })
  buy(100, { signals: { card: 'fp', ipAddress: '192.0.2.1' } })
  assert.match(warnings.join('\n'), /^REVIEW_IF: ip.ordersDay>=8 stops no order.*'ip'.*'signals'.*$/)
})

test('warns of purchases without any signal only if SIGNAL_KEY is set', t => {
  const withoutKey = openIntake(t, {})
  withoutKey.buy(100)
  assert.deepEqual(withoutKey.warnings, [])
  const { warnings, buy } = openIntake(t, { SIGNAL_KEY })
  buy(100, { signals: { email: null } })
  assert.match(warnings.join('\n'), /^SIGNAL_KEY is set, but none of the last 100 purchases had a signal.*$/)
})

test('warns of the first text that is compared with a number, without logging the text', t => {
  const { warnings, buy } = openIntake(t, { REVIEW_IF: 'shop:radar>=65,shop:risk=high' })
  buy(1, { riskInputs: { radar: '71', risk: 'low' } })
  assert.equal(warnings.length, 0)
  buy(2, { riskInputs: { radar: 'elevated' } })
  assert.match(warnings.join('\n'), /^REVIEW_IF: shop:radar>=65 compares numbers.*$/)
  assert.doesNotMatch(warnings[0]!, /elevated/)
})

test('warns of the first guest without an email address, if a condition needs it', t => {
  const guest = { customer: undefined, signals: { ip: '192.0.2.1' } }
  for (const [REVIEW_IF, expected] of [
    ['ip.customersDay>=8', /^.*a guest's purchase lacks. All such guests count as one customer.*$/],
    ['email.ordersDay>=8', /^.*a guest's purchase lacks. The condition cannot stop such an order.*$/],
    ['ip.ordersDay>=8', /^$/],
  ] as const) {
    const { warnings, buy } = openIntake(t, { SIGNAL_KEY, REVIEW_IF })
    buy(1, { ...guest, customer: 'ann' })
    buy(1, { ...guest, signals: { ...guest.signals, email: 'bo@example.com' } })
    assert.equal(warnings.length, 0)
    buy(2, guest)
    assert.match(warnings.join('\n'), expected)
  }
})

test('the metrics count each gap, and begin at 0', async t => {
  const { buy } = openIntake(t, { SIGNAL_KEY, REVIEW_IF: 'shop:age<=2,device.customersDay>=3' })
  const series = [
    'orders_purchases_read_total',
    'orders_purchases_without_signals_total',
    'orders_condition_gaps_total{condition="shop:age<=2",cause="missing"}',
    'orders_condition_gaps_total{condition="shop:age<=2",cause="text"}',
    'orders_condition_gaps_total{condition="device.customersDay>=3",cause="guest"}',
  ]
  const increases = await measureIncreases(series, () => {
    buy(1, { riskInputs: { age: 'new' } })
    buy(2, { customer: undefined, signals: { device: 'd' } })
    buy(4, { signals: { device: 'd' } })
  })
  assert.deepEqual(increases, [7, 1, 6, 1, 2])
})

test('warns if 100 purchases in a row have no rating yet, or a number in place of a text', async t => {
  for (const [risk, cause, expected] of [
    ['PENDING', 'unrated', /^REVIEW_IF: shop:risk=high stops no order.*was 'pending' or 'not_assessed'.*$/],
    [
      'not_assessed',
      'unrated',
      /^REVIEW_IF: shop:risk=high stops no order.*was 'pending' or 'not_assessed'.*$/,
    ],
    [71, 'number', /^REVIEW_IF: shop:risk=high stops no order.*expects a text.*was a number.*$/],
  ] as const) {
    const { warnings, buy } = openIntake(t, { REVIEW_IF: 'shop:risk=high' })
    buy(99, { riskInputs: { risk } })
    buy(1, { riskInputs: { risk: 'low' } })
    buy(99, { riskInputs: { risk } })
    assert.equal(warnings.length, 0)
    const series = `orders_condition_gaps_total{condition="shop:risk=high",cause="${cause}"}`
    assert.deepEqual(await measureIncreases([series], () => buy(5, { riskInputs: { risk } })), [5])
    assert.match(warnings.join('\n'), expected)
  }
})
