/** The manual's REVIEW_IF in a shadow run with a bot that tries stolen cards, and what the training says of it. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { parse } from 'csv-parse/sync'
import type { FraudVerdict } from '#apps/orders/actors/fraud/scoring.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { readPage } from '#test/support/manual.ts'
import { OrderService } from '#test/support/order-service.ts'
import { until } from '#test/support/until.ts'

const TRAIN = fileURLToPath(new URL('../../../apps/orders/training/main.ts', import.meta.url))
const REVIEW_IF = /^REVIEW_IF=(.*)/m.exec(readPage('docs/orders/fraud.md').text)![1]!

/** An order every 30 seconds. Of each 16, ten are the bot's, five are ordinary, and one has a bad rating. */
const orders = Array.from({ length: 320 }, (_, n) => {
  const kind = n % 16 < 10 ? 'bot' : n % 16 < 15 ? 'ordinary' : 'rated'
  return {
    id: `${kind}-${n}`,
    customer: kind === 'bot' || n % 2 === 0 ? '' : `c-${n}`,
    time: new Date(Date.UTC(2026, 2, 1, 10, 0, 30 * n)).toISOString(),
    amount: 10 + (n % 90),
    card: `card-${n}`,
    email: `buyer-${n}@example.com`,
    // Up to five ordinary buyers share an address.
    ip: kind === 'bot' ? '192.0.2.1' : `198.51.100.${Math.floor(n / 16)}`,
    risk: kind === 'rated' && n % 3 > 0 ? 'High' : 'Low',
    risklevel: kind === 'rated' ? ['elevated', 'highest', 'normal'][n % 3] : 'normal',
    fraud: kind !== 'ordinary' && n % 7 === 0 ? 1 : 0,
  }
})

test('a bot is stopped after a few orders, and the training counts what the service has decided', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await using service = await new OrderService({
    ...{ SHADOW: 'on', GATEWAY: 'off', MAIL: 'off', CARRIER: 'off', PERDURE_PATH: join(path, 'data') },
    ...{ SIGNAL_KEY: 'a secret of the test', REVIEW_IF },
  }).start()
  const verdicts = new Map<string, FraudVerdict>()
  const reach = (id: string, text: string) =>
    until(async () => {
      const view = await service.get<{ shadowVerdict: FraudVerdict }>(`/orders/${id}`)
      return JSON.stringify(view).includes(text) ? view : undefined
    })
  for (const { id, customer, time, amount, card, email, ip, risk, risklevel } of orders) {
    const purchase = { orderId: id, customer, ts: time, amount, signals: { card, email, ip } }
    await service.post({ ...purchase, riskInputs: { risk, risklevel } }, undefined, '/orders?wait=verdict')
  }
  for (const { id } of orders) verdicts.set(id, (await reach(id, 'awaitingCarrier')).shadowVerdict)
  const stopped = orders.filter(({ id }) => verdicts.get(id)!.decision !== 'accept')
  const countStopped = (kind: string) => stopped.filter(({ id }) => id.startsWith(kind)).length
  t.diagnostic(`${200 - countStopped('bot')} of the bot's 200 orders have passed`)
  assert.ok(countStopped('bot') >= 190)
  assert.deepEqual([countStopped('ordinary'), countStopped('rated')], [0, 20])

  // The chargebacks come after the last order, so that they change no verdict.
  for (const { id, amount } of orders.filter(({ fraud }) => fraud)) {
    await service.post({ orderId: id, type: 'CHARGEBACK', id: 'cb', amount, reason: 'fraud' })
    await reach(id, '"isReversed":false')
  }
  await service.stop('SIGTERM')
  writeFileSync(join(path, 'orders.csv'), [Object.keys(orders[0]!), ...orders.map(Object.values)].join('\n'))

  const conditionsOf = (id: string) => verdicts.get(id)!.reasons.flatMap(({ condition }) => condition ?? [])
  function train(flags: string, env: NodeJS.ProcessEnv) {
    const args = [TRAIN, ...flags.split(' '), '--as-of', '2026-06-01', '--stopped', 'stopped.csv']
    return spawnSync(process.execPath, args, { encoding: 'utf8', cwd: path, env }).stdout
  }
  // For the shadow run, the command finds the conditions in the orders.
  for (const [flags, env] of [
    ['data', {}],
    ['orders.csv --signals card,email,ip --inputs risk,risklevel', { REVIEW_IF, CURRENCY: 'EUR' }],
  ] as const) {
    const output = train(flags, env)
    for (const label of [...REVIEW_IF.split(','), 'any condition']) {
      const sent = stopped.filter(({ id }) => label === 'any condition' || conditionsOf(id).includes(label))
      const frauds = sent.filter(({ fraud }) => fraud).length
      assert.ok(frauds > 0, label)
      assert.match(output, new RegExp(`^  ${label} +${frauds} +${sent.length - frauds} +0 `, 'm'))
    }
    assert.match(output, /accepted: frauds +\d+ +100.0 %/, "the conditions' reviews are not the model's")
    const rows = parse<Record<string, string>>(readFileSync(join(path, 'stopped.csv')), { columns: true })
    assert.deepEqual(
      rows.map(row => [row.order, Number(row.fraud), row.decision, row.model_decision, row.rules]),
      stopped.map(({ id, fraud }) => [id, fraud, 'review', 'accept', conditionsOf(id).join()]),
    )
  }
  assert.match(
    train('orders.csv', { REVIEW_IF, CURRENCY: 'EUR' }),
    /No order has the input ip.customersDay.*--signals ip=COLUMN/,
  )
})

test("the training does not take the decision of a rule for the model's", async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await using service = await new OrderService({
    ...{ SHADOW: 'on', GATEWAY: 'off', MAIL: 'off', CARRIER: 'off', PERDURE_PATH: join(path, 'data') },
    CURRENCY: 'EUR',
    REVIEW_FROM_AMOUNT: '100',
  }).start()
  const purchases = { large: {}, underpaid: { items: [{ sku: 'ring', price: 500 }] } }
  for (const [orderId, purchase] of Object.entries(purchases)) {
    await service.post({ orderId, amount: 100, ...purchase })
    await until(
      async () =>
        JSON.stringify(await service.get(`/orders/${orderId}`)).match(/awaitingCarrier/) ?? undefined,
    )
  }
  await service.stop('SIGTERM')

  const { stdout } = spawnSync(process.execPath, [TRAIN, 'data', '--stopped', 'stopped.csv'], {
    encoding: 'utf8',
    cwd: path,
    env: { REVIEW_FROM_AMOUNT: '100', REVIEW_IF: 'amount>=50' },
  })
  assert.match(stdout, /^ {2}amount>=50 +0 +0 +1 /m, 'the underpaid order is rejected, whatever its amount')
  const rows = parse<Record<string, string>>(readFileSync(join(path, 'stopped.csv')), { columns: true })
  assert.deepEqual(
    rows.map(row => [row.order, row.decision, row.model_decision, row.rules]),
    [
      ['large', 'review', '', 'REVIEW_FROM_AMOUNT,amount>=50'],
      ['underpaid', 'reject', '', 'underpaid'],
    ],
  )
})
