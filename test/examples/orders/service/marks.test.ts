/** What marks do to verdicts, how long they last, and the route that sets them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { counted, noCount } from '#examples/orders/actors/fraud/fading-count.js'
import { isRule } from '#examples/orders/actors/fraud/rules.js'
import type { FraudVerdict } from '#examples/orders/actors/fraud/scoring.js'
import { emptySignal } from '#examples/orders/actors/fraud/signal-features.js'
import { order, riskProfile, signalProfile } from '#examples/orders/service/definitions.js'
import { rejectsAsFraud } from '#examples/orders/training/from-service.js'
import { chargeback, reversed } from '../actors/shop-fixture.js'
import { openMarkedShop } from './marked-shop.js'

type Decision = FraudVerdict['decision']

const fraud = { ...chargeback, amount: 20, reason: 'fraud' }
const rules = { REVIEW_FROM_AMOUNT: '1000', REVIEW_AFTER_FRAUD: 'on' }
const scores: Decision[] = ['accept', 'review', 'reject']

/** What applies to an order; its decisions for those three scores; and the first reason for the score `review`. */
const precedence = [
  ['', 'accept review reject', undefined],
  ['fraud', 'review review reject', 'earlierFraud'],
  ['allow', 'accept accept review', 'allowedCustomer'],
  ['fraud allow', 'accept accept review', 'allowedCustomer'],
  ['allow fraud', 'review review reject', 'earlierFraud'],
  ['stolenCard allow', 'accept review reject', undefined],
  ['allow large', 'review review review', 'largeAmount'],
  ['ip', 'review review reject', 'ip.blocked'],
  ['allow ip', 'review review review', 'ip.blocked'],
  ['large ip', 'review review review', 'ip.blocked'],
  ['allow large card', 'reject reject reject', 'card.blocked'],
  ['email ip', 'reject reject reject', 'ip.blocked'],
  ['phone', 'reject reject reject', 'phone.blocked'],
  ['guest device', 'reject reject reject', 'device.blocked'],
  ['fraud large block', 'reject reject reject', 'blockedCustomer'],
  ['allow large underpaid', 'reject reject reject', 'underpaid'],
  ['block underpaid', 'reject reject reject', 'underpaid'],
] as const

test("the precedence, with the shop's own model, which sees no mark", async t => {
  let score: Decision = 'accept'
  const seen: unknown[] = []
  const shop = await openMarkedShop(t, rules, {
    async score(facts) {
      seen.push(facts)
      return { decision: score, probability: 0.5, reasons: [], model: 'own' }
    },
  })
  async function prepare(id: string, condition: string): Promise<object | undefined> {
    if (condition === 'large') return { amount: 1_000 }
    if (condition === 'guest') return { customer: undefined }
    if (condition === 'underpaid') return { items: [{ sku: 'ring', price: 5_000 }] }
    if (condition === 'allow' || condition === 'block') await shop.mark({ kind: condition, customer: id })
    else if (condition === 'fraud' || condition === 'stolenCard') {
      score = 'accept'
      await shop.buy(`before-${id}`, condition === 'fraud' ? { customer: id } : { signals: { card: id } })
      await shop.send(`before-${id}`, fraud)
    } else if (condition) await shop.mark({ kind: 'block', signal: condition, value: id })
    return undefined
  }
  for (const [row, [conditions, decisions, reason]] of precedence.entries())
    for (const [column, scored] of scores.entries()) {
      const id = `${row + 1}${column}`
      const purchase = { customer: id, signals: { card: id, email: id, phone: id, device: id, ip: id } }
      for (const condition of conditions.split(' ')) Object.assign(purchase, await prepare(id, condition))
      score = scored
      const verdict = await shop.buy(id, purchase)
      const name = `${conditions}, scored ${scored}`
      assert.equal(verdict.decision, decisions.split(' ')[column], name)
      if (scored === 'review') assert.equal(verdict.reasons[0]?.signal, reason, name)
      if (verdict.decision === 'review' && scored !== 'review') assert.ok(verdict.reasons.some(isRule), name)
      const entries = await shop.entries(id)
      if (scored !== 'reject') assert.ok(!entries.some(rejectsAsFraud), `a mark is no label: ${name}`)
      seen.push(entries)
    }
  assert.doesNotMatch(JSON.stringify(seen), /"mark"|hasFraud|private note/)
})

test('with the bundled model, an allowed regular is never rejected, until the allowance ends', async t => {
  const shop = await openMarkedShop(t)
  async function burst(name: string) {
    const decisions = []
    for (let n = 0; n < 6; n++)
      decisions.push((await shop.buy(name + n, { customer: 'ann', amount: 900 })).decision)
    return decisions.join(' ')
  }
  await shop.mark({ kind: 'allow', customer: 'ann' })
  assert.match(await burst('first'), /^(accept ){3,4}(review ?)+$/)
  await shop.runtime.advance('30d')
  assert.match(await burst('later'), /reject$/)
})

test('blocks hold through an import, a crash and 200 days, and end at their expiry', async t => {
  const shop = await openMarkedShop(t)
  const [, { hash }] = await shop.mark(
    { kind: 'block', customer: 'tom', days: 201 },
    { kind: 'block', signal: 'E-Mail', value: ' Tom.T+1@Gmail.com', days: 201 },
  )
  const at = Date.UTC(2018, 0)
  const imports = {
    customers: { customer: 'tom', imported: { purchases: [[at, 5]], firstAt: at } },
    signals: { key: `email.${hash}`, imported: { ...emptySignal, orders: counted(noCount, at, 1) } },
  }
  for (const [kind, entry] of Object.entries(imports))
    assert.deepEqual((await shop.request('PUT', `/history/${kind}`, [entry])).body, ['written'])
  const decisions = async (name: string) => [
    (await shop.buy(`${name}-1`, { customer: 'tom' })).decision,
    (await shop.buy(`${name}-2`, { signals: { email: 'tomt@gmail.com' } })).decision,
  ]
  await shop.runtime.crash()
  await shop.runtime.advance('200d')
  assert.deepEqual(await decisions('blocked'), ['reject', 'reject'])
  await shop.runtime.advance('1d')
  assert.deepEqual(await decisions('free'), ['accept', 'accept'])
  await shop.runtime.advance('121d')
  assert.equal(await shop.runtime.actor(signalProfile, `email.${hash}`).getSnapshot(), undefined)
})

test('an earlier fraud counts only with its setting, does not fade, and ends with its reversal', async t => {
  for (const [env, expected] of [
    [{}, 'accept'],
    [rules, 'review'],
  ] as const) {
    const shop = await openMarkedShop(t, env)
    await shop.buy('stolen', { customer: 'tom' })
    await shop.send('stolen', fraud)
    await shop.runtime.actor(riskProfile, 'old').send({ type: 'CHARGEBACK', at: Date.UTC(2001, 0), count: 1 })
    for (const customer of ['tom', 'old'])
      assert.equal((await shop.buy(customer, { customer })).decision, expected)
    await shop.send('stolen', reversed)
    assert.equal((await shop.buy('cleared', { customer: 'tom' })).decision, 'accept')
  }
})

test('an imported chargeback ends an allowance only if it came later', async t => {
  const shop = await openMarkedShop(t)
  await shop.mark({ kind: 'allow', customer: 'ann' })
  const markOf = async () => (await shop.runtime.actor(riskProfile, 'ann').getSnapshot())?.context.mark
  const { at } = (await markOf())!
  for (const [reportedAt, kind] of [
    [at - 1, 'allow'],
    [at + 1, undefined],
  ] as const) {
    const imported = { purchases: [], chargebacks: counted(noCount, reportedAt, 1) }
    await shop.request('PUT', '/history/customers', [{ customer: 'ann', imported }])
    assert.equal((await markOf())?.kind, kind)
  }
})

test('in a shadow run, a mark changes only the shadow verdict', async t => {
  const shop = await openMarkedShop(t, { SHADOW: 'on', GATEWAY: 'off', MAIL: 'off', CARRIER: 'off' })
  await shop.mark({ kind: 'block', customer: 'tom' }, { kind: 'block', signal: 'ip', value: 'eve' })
  const ts = Date.now()
  const views = []
  for (const [customer, decision] of Object.entries({ ann: 'accept', tom: 'reject', eve: 'review' })) {
    await shop.buy(customer, { customer, ts, signals: { ip: customer } })
    const { shadowVerdict, orderId: _, ...view } = (await shop.request('GET', `/orders/${customer}`)).body
    assert.equal(shadowVerdict.decision, decision)
    views.push({ ...view, seq: (await shop.runtime.actor(order, customer).getSnapshot())?.seq })
    assert.deepEqual(views.at(-1), views[0])
  }
  assert.doesNotMatch((await shop.open('/order?id=tom')).text, /Cancel the order/)
})

test('a field of a mark that is null or empty counts as missing', async t => {
  const shop = await openMarkedShop(t)
  await shop.mark({ kind: 'block', customer: 'tom', signal: null, value: '', days: null, by: '' })
  assert.equal((await shop.buy('o', { customer: 'tom' })).decision, 'reject')
})

test('a list with a wrong entry sets nothing, and its error has no value', async t => {
  const shop = await openMarkedShop(t)
  const block = { kind: 'block', note: 'known' }
  const value = 'tom@example.com'
  for (const [entry, error] of [
    [{ customer: 0 }, /guest/],
    [{ customer: 'guest:o-1', kind: 'allow' }, /guest/],
    [{ customer: 'ann', kind: 'allow', days: 31 }, /1.days: expected at most 30/],
    [{ customer: 'ann', note: ' ' }, /1.note/],
    [{ customer: 'ann', day: 3 }, /day/],
    [{ customer: 'ann', signal: 'email', value }, /either/],
    [{ signal: 'email', value, kind: 'allow' }, /only a customer/],
    [{ signal: 'phone', value }, /not empty/],
  ] as const) {
    const { status, body } = await shop.request('PUT', '/marks', [
      { ...block, customer: 'tom' },
      { ...block, ...entry },
    ])
    assert.equal(status, 400)
    assert.match(body.error, error)
    assert.ok(!body.error.includes(value))
  }
  await shop.mark({ kind: 'none', customer: 'nobody' })
  assert.equal(await shop.runtime.count(riskProfile), 0)
  const keyless = await openMarkedShop(t, { SIGNAL_KEY: '' })
  assert.match(
    (await keyless.request('PUT', '/marks', { ...block, signal: 'email', value })).body.error,
    /SIGNAL_KEY/,
  )
})
