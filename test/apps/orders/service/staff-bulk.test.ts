/** The form that rejects several orders. test/scenarios/order-service/bot-attack.test.ts sends it from a browser. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { order } from '#apps/orders/service/definitions.js'
import { sendFollowUp } from '#apps/orders/service/delivery/follow-up.js'
import { rejectsAsFraud } from '#apps/orders/training/from-service.js'
import { openMarkedShop, shareVirtualClock } from './marked-shop.js'

const ip = '198.51.100.7'
const byAddress = '/bulk?id=bot-1&signal=ip'

/** Three orders of a bot wait for a review. So does each further order that `place` sends. */
async function openAttackedShop(t: TestContext, env = {}) {
  const shop = await openMarkedShop(t, { REVIEW_IF: 'shop:risk=high', ...env })
  shareVirtualClock(t, shop.runtime)
  const place = (id: string, purchase = {}) =>
    shop.buy(id, { amount: 5, signals: { ip }, riskInputs: { risk: 'high' }, ...purchase })
  for (const id of ['bot-1', 'bot-2', 'bot-3']) await place(id)

  /** Reads a page's text, and the fields that a browser would send from its form with a note filled in. */
  async function show(path: string) {
    const { text } = await shop.open(path)
    const hidden = [...text.matchAll(/type="hidden" name="(\w+)" value="([^"]*)"/g)]
    const checked = [...text.matchAll(/name="order\.([^"]*)" checked/g)].map(([, id]) => id!)
    const fields: Record<string, string> = Object.fromEntries([
      ...hidden.map(([, name, value]) => [name, value]),
      ...checked.map(id => [`order.${id}`, 'on']),
      ['note', 'a bot'],
    ])
    return { text: text.replace(/<[^>]*>/g, '').replace(/\s+/g, ' '), checked, fields }
  }

  /** Returns the text of the page that follows. */
  async function submit(path: string, fields: Record<string, string>): Promise<string> {
    const { status, text, location } = await shop.open(path, fields)
    assert.equal(status, 303, text)
    await shop.runtime.advance('1s')
    return (await show(location!.replace('/reviews', ''))).text
  }

  const answerOf = async (id: string) =>
    (await shop.runtime.actor(order, id).getSnapshot())!.context.review?.answer
  const marks = async () => (await shop.request('GET', '/marks')).body.marks
  return { ...shop, place, show, submit, answerOf, marks }
}

test("an order's page counts the other waiting orders with its IP address, card or email address", async t => {
  const shop = await openAttackedShop(t)
  await shop.place('o', { signals: { ip, card: 'fp', email: 'o@example.com' } })
  await shop.place('same-card', { signals: { card: 'fp' } })
  await shop.send('bot-3', { type: 'APPROVE', by: 'lee' })
  const { text } = await shop.show('/order?id=o')
  assert.match(text, /2 orders with the same IP address.*1 order with the same card/)
  assert.doesNotMatch(text, /with the same email address/)
  assert.equal((await shop.open('/bulk?id=bot-1&signal=card')).status, 404)
})

test('returning customers and large amounts begin unselected for an IP address, but not for a card', async t => {
  const shop = await openAttackedShop(t)
  await shop.buy('earlier', { customer: 'ann' })
  await shop.place('returning', { customer: 'ann', signals: { ip, card: 'fp' } })
  await shop.place('large', { amount: 80, signals: { ip, card: 'fp' } })
  for (const id of ['twice-1', 'twice-2']) await shop.place(id, { customer: 'an account of the bot' })

  const { text, checked } = await shop.show(byAddress)
  assert.deepEqual(checked, ['bot-1', 'bot-2', 'bot-3', 'twice-1', 'twice-2'])
  assert.match(text, /7 orders for 110.00.*Returning customer.*Large amount.*5 orders for 25.00/)
  assert.match(text, /A blocked IP address only sends further orders to a review/)
  assert.doesNotMatch(text, /approve|refund/i)
  assert.deepEqual((await shop.show('/bulk?id=large&signal=card')).checked, ['returning', 'large'])
})

test('large orders that were rejected earlier do not make a large order begin selected', async t => {
  const shop = await openAttackedShop(t)
  for (const number of [1, 2, 3, 4, 5]) {
    await shop.place(`earlier-${number}`, { amount: 80 })
    await shop.send(`earlier-${number}`, { type: 'REFUSE', by: 'lee', reason: 'a thief' })
  }
  await shop.place('large', { amount: 80 })
  assert.deepEqual((await shop.show(byAddress)).checked, ['bot-1', 'bot-2', 'bot-3'])
})

test("a large order still begins unselected after the bot's orders have been rejected", async t => {
  const shop = await openAttackedShop(t)
  await shop.place('large', { amount: 80 })
  await shop.submit(byAddress, (await shop.show(byAddress)).fields)

  const { text, checked } = await shop.show(byAddress)
  assert.deepEqual(checked, [])
  assert.match(text, /1 order for 80.00.*Large amount/)
})

test('the form rejects only the selected orders that still wait, and blocks the signal', async t => {
  const shop = await openAttackedShop(t)
  for (const id of ['left-out', 'canceled']) await shop.place(id)
  await shop.place('stranger', { signals: { ip: '192.0.2.1' } })
  const { 'order.left-out': _, ...fields } = (await shop.show(byAddress)).fields
  await shop.place('later')
  await shop.send('bot-2', { type: 'APPROVE', by: 'lee' })
  await shop.send('canceled', { type: 'CANCEL', reason: 'changed my mind' })

  const next = await shop.submit(byAddress, { ...fields, 'order.stranger': 'on', block: 'on', days: '7' })
  assert.match(next, /You have rejected 2 orders. The form has left 3 orders alone/)
  assert.match(next, /This IP address is blocked until 2018-05-24.*This form shows 1 order .* later /)
  const rejection = { approved: false, by: 'reviewer:staff', reason: 'Rejected in bulk: a bot' }
  for (const id of ['bot-1', 'bot-3']) assert.deepEqual(await shop.answerOf(id), rejection)
  assert.equal((await shop.answerOf('bot-2'))!.approved, true)
  for (const id of ['left-out', 'later', 'stranger']) assert.deepEqual(await shop.cases(id), ['review'])
})

test('a double click and a repeated form answer each order once', async t => {
  const shop = await openAttackedShop(t)
  const fields = { ...(await shop.show(byAddress)).fields, block: 'on' }
  const pages = await Promise.all([shop.submit(byAddress, fields), shop.submit(byAddress, fields)])
  const marks = await shop.marks()
  pages.push(await shop.submit(byAddress, fields))
  for (const page of pages) assert.match(page, /You have rejected 3 orders. Waiting/)
  assert.deepEqual([marks.length, await shop.marks()], [1, marks])
  let answers = 0
  for await (const { command } of shop.runtime.actor(order, 'bot-1').history())
    if (JSON.stringify(command).includes('"REFUSE"')) answers++
  assert.equal(answers, 1)
})

test('nothing is blocked if another reviewer has approved all the orders meanwhile', async t => {
  const shop = await openAttackedShop(t)
  const { fields, checked } = await shop.show(byAddress)
  for (const id of checked) await shop.send(id, { type: 'APPROVE', by: 'lee' })
  const next = await shop.submit(byAddress, { ...fields, block: 'on' })
  assert.match(next, /rejected 0 orders. The form has left 3 orders alone/)
  assert.deepEqual(await shop.marks(), [])
})

test("a form with a mistake rejects nothing, and keeps the reviewer's selection", async t => {
  const shop = await openAttackedShop(t)
  const mistakes: Record<string, string>[] = [{ note: ' ' }, { note: 'a bot', block: 'on', days: '0' }]
  for (const mistake of mistakes) {
    const { status, text } = await shop.open(byAddress, { 'order.bot-2': 'on', ...mistake })
    assert.equal(status, 400)
    assert.deepEqual(text.match(/bot-\d(?=" checked)/g), ['bot-2'])
  }
  assert.equal((await shop.open(byAddress, { note: 'a bot' })).status, 400)
  assert.equal(await shop.answerOf('bot-2'), undefined)
})

test('with GATEWAY=off, the form says how many cases for refunds it opens, and those stay open', async t => {
  const shop = await openAttackedShop(t, { GATEWAY: 'off' })
  const [items, payments] = [[{ sku: 'mug', price: 5 }], [{ type: 'card', value: 5 }]]
  await shop.place('unpaid', { type: 'PURCHASED', amount: undefined, items, payments })
  const { text, fields, checked } = await shop.show(byAddress)
  assert.match(text, /4 orders for 20.00.*open 3 of these cases/)
  await shop.submit(byAddress, fields)
  for (const id of checked) await sendFollowUp(shop.runtime, id)
  await shop.runtime.advance('1s')
  await shop.submit(byAddress, fields)
  const cases = await Promise.all(checked.map(shop.cases))
  assert.deepEqual(cases, [['platformRefund'], ['platformRefund'], ['platformRefund'], []])
})

test('--learn-rejected leaves out the orders that were rejected together', async t => {
  const shop = await openAttackedShop(t)
  await shop.open('/order?id=bot-1', { case: 'review', answer: 'Refuse', note: 'a bot' })
  await shop.submit(byAddress, (await shop.show(byAddress)).fields)
  const isLearned = async (id: string) => (await shop.entries(id)).some(rejectsAsFraud)
  assert.equal(await shop.state('bot-2'), 'rejected')
  assert.deepEqual([await isLearned('bot-1'), await isLearned('bot-2')], [true, false])
})
