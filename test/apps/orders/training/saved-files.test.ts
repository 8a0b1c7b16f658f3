/** Files of orders as spreadsheets and shops abroad save them. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, type TestContext, test } from 'node:test'
import { purchaseOf } from '#apps/orders/actors/order/facts.ts'
import { readOrders } from '#apps/orders/training/filed-orders.ts'
import { readOptions } from '#apps/orders/training/options.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'

const { path, remove } = temporaryDirectory()
after(remove)
const file = join(path, 'export.csv')

async function read(t: TestContext, content: string | Buffer, flags: string[] = [], env = {}) {
  const { mock } = t.mock.method(console, 'warn', () => {})
  writeFileSync(file, content)
  try {
    const { orders } = await readOrders(readOptions([file, ...flags], env)!, () => {}, assert.fail)
    const amounts = orders.map(({ event }) => purchaseOf(event).amount)
    return { orders, amounts, said: mock.calls.map(call => call.arguments[0]).join('\n') }
  } finally {
    mock.restore()
  }
}

const withAmounts = (amounts: readonly string[], currency = '') =>
  [
    'id;customer;time;fraud;amount;currency',
    ...amounts.map((amount, n) => `${n};c${n};2026-05-01;0;${amount};${currency}`),
  ].join('\n')

for (const [why, content, flags, env, expected] of [
  [
    'the currency is the yen',
    withAmounts(['4,980', '¥980', '12,800円'], 'JPY'),
    [],
    {},
    [4_980, 980, 12_800],
  ],
  ['the currency is the rupiah', withAmounts(['Rp 540.000'], 'IDR'), [], {}, [540_000]],
  ['the rupiah is written with a dot', withAmounts(['Rp. 540.000', 'Rp.500'], 'IDR'), [], {}, [540_000, 500]],
  ['the yen is in full-width digits', withAmounts(['４，９８０'], 'JPY'), [], {}, [4_980]],
  ['they are rupees in lakhs', withAmounts(['₹1,28,000', '₹4,500'], 'INR'), [], {}, [128_000, 4_500]],
  ['they end in the word for won', withAmounts(['45,000원'], 'KRW'), [], {}, [45_000]],
  ['CURRENCY is the won', withAmounts(['₩45,000']), [], { CURRENCY: 'krw' }, [45_000]],
  ['an amount has two separators', withAmounts(['4.980', '1.280.000']), [], {}, [4_980, 1_280_000]],
  ['an amount has four digits before its mark', withAmounts(['4.980', '1280.500']), [], {}, [4.98, 1_280.5]],
  ['the option names the dot', withAmounts(['4,980'], 'EUR'), ['--decimal-mark', '.'], {}, [4_980]],
  ['the option names the comma', withAmounts(['4,980'], 'JPY'), ['--decimal-mark', ','], {}, [4.98]],
] as const)
  test(`a mark before three digits is clear if ${why}`, async t => {
    assert.deepEqual((await read(t, content, [...flags], env)).amounts, expected)
  })

test('an amount that stays unclear is refused, with the option that settles it', async t => {
  for (const content of [withAmounts(['4.980'], 'KWD'), withAmounts(['980.000', '4980.000'], 'JPY')])
    await assert.rejects(read(t, content), /export.csv:2.*thousands or decimals\n.*--decimal-mark/)
})

test('an unclear amount without a currency gets the advice to set CURRENCY', async t => {
  await assert.rejects(read(t, withAmounts(['¥4,980'])), /names no currency.*CURRENCY=JPY/)
})

test('the yen sign of Shift_JIS, which has the byte of a backslash, may precede an amount', async t => {
  const content = withAmounts(['\x5c4,980', '\x5c980'], 'JPY')
  assert.deepEqual((await read(t, content, ['--encoding', 'shift_jis'])).amounts, [4_980, 980])
})

test('a refund in whole yen is left out, and undoes its order', async t => {
  const content = `${withAmounts(['4,980'], 'JPY')}\n0;c0;2026-05-02;0;-4,980;JPY`
  assert.deepEqual(
    (await read(t, content)).orders.map(({ isUndone }) => isUndone),
    [true],
  )
})

test("an order has the currency of the column that is read, or else the setting's", async t => {
  const content = `id,customer,time,fraud,Amount,Currency,Converted Amount,Converted Currency
1,ann,2026-05-01,0,3000,jpy,20.00,usd\n2,bo,2026-05-02,0,30,NULL,30.00,`
  const readCurrencies = async (flags: string[]) =>
    (await read(t, content, flags, { CURRENCY: 'CHF' })).orders.map(({ event }) => event.currency)
  assert.deepEqual(await readCurrencies([]), ['JPY', 'CHF'])
  assert.deepEqual(await readCurrencies(['--columns', 'amount=Converted Amount']), ['USD', 'CHF'])
})

test('--columns names the column of currencies, which then counts alone', async t => {
  const content = `id,customer,time,fraud,金額,通貨,order_currency
1,ann,2026-05-01,0,"4,980",JPY,EUR\n2,bo,2026-05-02,0,30,,EUR`
  const flags = ['--columns', 'amount=金額,currency=通貨']
  const { orders, amounts } = await read(t, content, flags, { CURRENCY: 'CHF' })
  assert.deepEqual(amounts, [4_980, 30])
  assert.deepEqual(
    orders.map(({ event }) => event.currency),
    ['JPY', 'CHF'],
  )
})

test('a file with several currencies says what to do if its amounts are converted already', async t => {
  const content = `id,customer,time,fraud,euros,currency
1,ann,2026-05-01,0,30,JPY\n2,bo,2026-05-02,0,30,IDR`
  assert.match(
    (await read(t, content, ['--columns', 'amount=euros'])).said,
    /converted already.*AMOUNT_SCALE/,
  )
})

test('rounded ids, customers and signals are left out with a warning', async t => {
  const content = `id;customer;time;fraud;amount;phone
5.12346E+12;7,1E+12;2026-05-01;0;10;4.47701E+11\n5.12346E+12;1e+05;2026-05-02;0;20;+447700900123`
  const { orders, said } = await read(t, content, ['--signals', 'phone'])
  assert.deepEqual(
    orders.map(({ orderId, event: { intake } }) => [orderId, intake?.isGuest, intake?.signals]),
    [
      ['row-1', true, undefined],
      ['row-2', false, { phone: '447700900123' }],
    ],
  )
  assert.match(
    said,
    /rounded the long numbers in 'id'. Values left out: 2.*\n.*'customer'.*: 1.*\n.*csv:2.*'phone'/,
  )
})

test('ids and phone numbers that pandas has saved as 17.0 are whole numbers again', async t => {
  const content =
    'id,customer,time,fraud,amount,phone\n1,17.0,2026-05-01,0,10,4477009001.0\n2,0.0,2026-05-02,0,20,'
  const { orders } = await read(t, content, ['--signals', 'phone'])
  assert.deepEqual(
    orders.map(({ event }) => [event.customer, event.intake?.signals?.phone]),
    [
      ['17', '4477009001'],
      ['guest:2', undefined],
    ],
  )
})

test('an amount and a currency may be in full-width characters', async t => {
  const { orders, amounts } = await read(t, withAmounts(['￥４９８０'], 'ＪＰＹ'))
  assert.deepEqual([amounts, orders[0]!.event.currency], [[4_980], 'JPY'])
})

test('a file in Shift_JIS is read with an option, and is refused without it', async t => {
  const konbini = Buffer.from('835283938372836a', 'hex')
  const content = Buffer.concat([
    Buffer.from('id,customer,time,fraud,amount,pay\n1,ann,2026-05-01,0,10,'),
    konbini,
  ])
  const { orders, said } = await read(t, content, ['--inputs', 'pay', '--encoding', 'Shift_JIS'])
  assert.deepEqual([orders[0]!.event.intake?.riskInputs, said], [{ pay: 'コンビニ' }, ''])
  await assert.rejects(read(t, content), /name its encoding, as in --encoding/)
  await assert.rejects(
    read(t, content.subarray(0, -1), ['--encoding', 'sjis']),
    /expected text in the encoding sjis/,
  )
  await assert.rejects(
    read(t, content, ['--encoding', 'japanese']),
    /--encoding: expected an encoding such as/,
  )
})

test('the report that WooCommerce mails has its amounts in N. Revenue', async t => {
  const content = `Date,Order #,N. Revenue (formatted),Status,Customer,N. Revenue,fraud
2026-08-18 10:00:00,501,$47.08 $0.00,refunded,Bo Kim,'-44,0
2026-08-17 10:45:00,502,$37.45,completed,Cy Ito,35,0
2026-08-16 09:00:00,501,$47.08 $0.00,refunded,Bo Kim,44,0`
  assert.deepEqual((await read(t, content)).amounts, [44, 35])
})

test("Shopify's export gets no advice about its columns Id and Payment ID", async t => {
  const content = `Name,Email,Financial Status,Total,Created at,Lineitem name,Id,Payment ID,fraud
#1001,ann@example.com,paid,12.50,2026-05-01 10:00:00 +0900,Tea,5.12346E+12,c1.1,0`
  const { orders, said } = await read(t, content)
  assert.deepEqual([orders[0]!.orderId, said], ['#1001', ''])
})

test('a file warns of a shared value until that value is ignored', async t => {
  const rows = Array.from({ length: 12 }, (_, n) => `o-${n},c${n},2026-05-${28 - n},0,10,1234567890`)
  const content = ['id,customer,time,fraud,amount,phone', ...rows].join('\n')
  const flags = ['--signals', 'phone']
  assert.match(
    (await read(t, content, flags)).said,
    /^The signal 'phone' of the order "o-2" is shared by 10[^\n]*$/,
  )
  assert.equal((await read(t, content, flags, { IGNORED_VALUES: 'phone=1234567890' })).said, '')
})
