/** A generated shop gets the same verdicts in every currency, and from `npm run train` as from the service. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { hash } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { parse } from 'csv-parse/sync'
import { isFull } from '#test/support/effort.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { openMarkedShop } from '../service/marked-shop.ts'

const MAIN = fileURLToPath(new URL('../../../../apps/orders/training/main.ts', import.meta.url))
const { path, remove } = temporaryDirectory()
after(remove)

const orderCount = 400
const seeds = isFull ? [1, 2, 3] : [1]

/** The units for a euro, as exactly as the table's source has them. */
const rates = { EUR: 1, USD: 1.1603, JPY: 184.65, IDR: 20_691.47 }
type Currency = keyof typeof rates

interface Order {
  readonly orderId: string
  readonly buyer: number
  readonly customer: string
  readonly ts: string
  readonly amount: number
  readonly currency?: string
  readonly signals: Record<'email' | 'phone' | 'card', string>
}

const random = (...seed: unknown[]) => hash('sha256', seed.join(), 'buffer').readUInt32BE() / 2 ** 32
const pick = <Item>(items: readonly Item[], ...seed: unknown[]) =>
  items[Math.floor(random(...seed) * items.length)]!

/** Amounts range from 8 to 1,200 euros. Every fifth order is by the buyer of the order before it. */
function generateShop(seed: number): Order[] {
  let buyer = 0
  let at = Date.UTC(2026, 0, 1)
  return Array.from({ length: orderCount }, (_, n) => {
    if (random(seed, n, 'again') > 0.2) buyer = Math.floor(random(seed, n, 'buyer') * orderCount * 0.4)
    at += 1_000 * Math.ceil(random(seed, n, 'wait') * 1_800)
    return {
      orderId: `o-${n}`,
      buyer,
      customer: `c-${buyer}`,
      ts: new Date(at).toISOString(),
      amount: Math.round(8 * 150 ** (random(seed, n, 'amount') ** 2)),
      signals: { email: `b${buyer}@example.com`, phone: `+8190${1_000_000 + buyer}`, card: `fp_${buyer}` },
    }
  })
}

function convert(orders: readonly Order[], currencies: readonly Currency[]): Order[] {
  return orders.map(order => {
    const currency = currencies[order.buyer % currencies.length]!
    return { ...order, currency, amount: Math.round(order.amount * rates[currency]) }
  })
}

async function askService(t: TestContext, orders: readonly Order[], env = {}): Promise<string[]> {
  const shop = await openMarkedShop(t, env)
  const decisions: string[] = []
  for (const { orderId, ...purchase } of orders) decisions.push((await shop.buy(orderId, purchase)).decision)
  return decisions
}

function askTraining(orders: readonly Order[], env = {}): string[] {
  const rows = orders.map(({ orderId, customer, ts, amount, currency = '', signals }) =>
    [orderId, customer, ts, amount, currency, signals.email, signals.phone, signals.card, 0].map(
      cell => `"${cell}"`,
    ),
  )
  writeFileSync(
    join(path, 'orders.csv'),
    ['id,customer,time,amount,currency,email,phone,card,fraud', ...rows].join('\n'),
  )
  const args = [MAIN, 'orders.csv', '--signals', 'email,phone,card', '--stopped', 'stopped.csv']
  const { stderr } = spawnSync(process.execPath, args, {
    cwd: path,
    env: { ...process.env, ...env },
    encoding: 'utf8',
  })
  // The shop has no frauds to train on, so the command ends after it has written the verdicts.
  assert.match(stderr, /too few labels/)
  const stopped = parse<Record<string, string>>(readFileSync(join(path, 'stopped.csv')), { columns: true })
  const decisions = new Map(stopped.map(({ order, decision }) => [order, decision]))
  return orders.map(({ orderId }) => decisions.get(orderId) ?? 'accept')
}

const countDifferences = (one: string[], other: string[]) =>
  one.filter((decision, n) => decision !== other[n]).length
const countStopped = (decisions: string[]) => decisions.filter(decision => decision !== 'accept').length

for (const seed of seeds)
  test(`the verdicts in yen, rupiah and four currencies are those in euros (seed ${seed})`, async t => {
    const orders = generateShop(seed)
    const inEuros = await askService(t, convert(orders, ['EUR']))
    assert.ok(countStopped(inEuros) >= 10, 'the shop must have doubtful orders')
    for (const currencies of [['JPY'], ['IDR'], ['EUR', 'USD', 'JPY', 'IDR']] as const) {
      const decisions = await askService(t, convert(orders, currencies))
      const differences = countDifferences(decisions, inEuros)
      t.diagnostic(
        `${currencies}: ${differences} of ${orderCount} differ; euros stop ${countStopped(inEuros)}`,
      )
      assert.ok(differences <= orderCount / 200, `${differences} verdicts differ in ${currencies}`)
      if (currencies.length > 1) assert.deepEqual(askTraining(convert(orders, currencies)), decisions)
    }
    const unscaled = askTraining(convert(orders, ['IDR']), { AMOUNT_SCALE: '1' })
    assert.ok(
      countDifferences(unscaled, inEuros) > orderCount / 10,
      'the shop must be sensitive to the scale',
    )
  })

const guestIds = [
  '',
  '0',
  '-',
  'guest',
  ' Guest ',
  'ANONYMOUS',
  'null',
  'NULL',
  'N/A',
  'NA',
  'nan',
  '\\N',
  '#N/A',
  'guest:1',
  'Walk-In',
]
const missingValues = ['', ' ', 'NULL', 'null', 'N/A', '-', 'NaN', '\\N']

/** A third of the buyers are guests. Some signals are missing or junk, and the others are spelled in several ways. */
function makeUntidy(orders: readonly Order[], seed: number): Order[] {
  return orders.map((order, n) => {
    const { customer, signals } = order
    const spell = (name: string, ...spellings: string[]) =>
      random(seed, n, name) < 0.3
        ? pick(missingValues, seed, n, name, 'missing')
        : pick(spellings, seed, n, name, 'as')
    return {
      ...order,
      customer:
        order.buyer % 3 === 0 ? pick(guestIds, seed, n, 'guest') : pick([customer, ` ${customer} `], seed, n),
      currency: pick(['JPY', 'jpy', ' JPY', ''], seed, n, 'currency'),
      signals: {
        email: spell(
          'email',
          signals.email,
          signals.email.toUpperCase(),
          signals.email.replace('@', '+shop@'),
        ),
        phone: spell('phone', signals.phone, signals.phone.replace('+', '00 '), '123-456-7890', '+91987654'),
        card: spell('card', signals.card),
      },
    }
  })
}

for (const seed of seeds)
  test(`train predicts the service's verdicts on untidy customers and signals (seed ${seed})`, async t => {
    t.mock.method(console, 'warn', () => {})
    const orders = makeUntidy(convert(generateShop(seed), ['JPY']), seed)
    // The number +91987654 is not ignored, so both must stop the strangers who share it.
    const env = {
      CURRENCY: 'JPY',
      IGNORED_VALUES: 'phone=1234567890,customer=walk-in',
      REVIEW_IF: 'ordersDay>=4',
    }
    const decisions = await askService(t, orders, env)
    t.diagnostic(`the service stops ${countStopped(decisions)} of ${orderCount}`)
    assert.ok(countStopped(decisions) > orderCount / 10 && countStopped(decisions) < orderCount / 3)
    assert.deepEqual(askTraining(orders, env), decisions)
  })

test('train converts limits and profiles as the service does, if customers change their currency', async t => {
  const inEuros = convert(generateShop(1), ['EUR'])
  const inYen = convert(generateShop(1), ['JPY'])
  const orders = inEuros.map((order, n) => (n % 2 === 0 ? order : inYen[n]!))
  const env = { CURRENCY: 'EUR,JPY', REVIEW_FROM_AMOUNT: '900', REVIEW_IF: 'amountDay>=300' }
  const decisions = await askService(t, orders, env)
  assert.deepEqual(askTraining(orders, env), decisions)
  assert.ok(countDifferences(decisions, askTraining(inEuros, env)) <= orderCount / 50)
})
