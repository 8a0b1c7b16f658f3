/** The form that rejects several orders. test/scenarios/order-service/bot-attack.test.ts sends it from a browser. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { afterUse, emptySignal } from '#apps/orders/actors/fraud/signal-features.ts'
import { order, signalProfile } from '#apps/orders/service/definitions.ts'
import { sendFollowUp } from '#apps/orders/service/delivery/follow-up.ts'
import { rejectsAsFraud } from '#apps/orders/training/from-service.ts'
import { connect, openMarkedShop, shareVirtualClock } from './marked-shop.ts'

const dayMs = 86_400_000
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
    const hidden = [...text.matchAll(/type="hidden" name="([^"]+)" value="([^"]*)"/g)]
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
  assert.match(
    text,
    /7 orders for 110.00.*New account with an accepted order.*Large amount.*5 orders for 25.00/,
  )
  assert.match(text, /A blocked IP address only sends further orders to a review/)
  assert.doesNotMatch(text, /approve|refund/i)
  assert.deepEqual((await shop.show('/bulk?id=large&signal=card')).checked, ['returning', 'large'])
})

test('an amount is large by its worth, whatever its currency', async t => {
  const shop = await openAttackedShop(t)
  await shop.place('small-in-yen', { amount: 900, currency: 'JPY' })
  await shop.place('large-in-dinars', { amount: 12, currency: 'KWD' })
  assert.deepEqual((await shop.show(byAddress)).checked, ['bot-1', 'bot-2', 'bot-3', 'small-in-yen'])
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

test("a large order in yen still begins unselected after the bot's orders in yen have been rejected", async t => {
  const shop = await openAttackedShop(t, { CURRENCY: 'JPY' })
  await shop.place('large', { amount: 80 })
  await shop.submit(byAddress, (await shop.show(byAddress)).fields)
  assert.match((await shop.show(byAddress)).text, /1 order for .*Large amount/)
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

test('a form whose checkboxes are all cleared leaves its orders out, and blocks nothing', async t => {
  const shop = await openAttackedShop(t)
  const { fields, checked } = await shop.show(byAddress)
  const cleared = Object.fromEntries(Object.entries(fields).filter(([name]) => !name.startsWith('order.')))
  assert.match(await shop.submit(byAddress, { ...cleared, block: 'on' }), /You have rejected 0 orders/)
  assert.deepEqual((await shop.show(byAddress)).checked, [])
  assert.match(await shop.submit(byAddress, fields), /has skipped 3 orders that a reviewer had left out/)
  for (const id of checked) assert.deepEqual(await shop.cases(id), ['review'])
  assert.deepEqual(await shop.marks(), [])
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

test('a guest begins unselected if the card or email address had an accepted order over a day earlier', async t => {
  const shop = await openAttackedShop(t)
  const ts = Date.now() - 2 * dayMs
  await shop.buy('old-card', { ts, signals: { card: 'known' } })
  await shop.buy('old-email', { ts, signals: { email: 'known@example.com' } })
  await shop.place('old-refused', { ts, signals: { card: 'refused' } })
  await shop.send('old-refused', { type: 'REFUSE', by: 'lee', reason: 'stolen' })
  await shop.place('old-canceled', { ts, signals: { card: 'canceled' } })
  await shop.send('old-canceled', { type: 'CANCEL', reason: 'before its review' })
  await shop.buy('today', { signals: { card: 'today' } })
  for (const card of ['known', 'refused', 'canceled', 'today'])
    await shop.place(`card-${card}`, { signals: { ip, card } })
  await shop.place('email-known', { signals: { ip, email: 'Known@example.com' } })
  const imported = afterUse(emptySignal, { type: 'PURCHASE', at: ts, tag: 1 })
  await shop.place('card-imported', { signals: { ip, card: 'imported' } })
  const { purchase } = (await shop.runtime.actor(order, 'card-imported').getSnapshot())!.context
  await shop.runtime
    .actor(signalProfile, `card.${purchase!.intake!.signals!.card}`)
    .send({ type: 'IMPORT', imported })

  const { checked, text } = await shop.show(byAddress)
  assert.deepEqual(checked, ['bot-1', 'bot-2', 'bot-3', 'card-refused', 'card-canceled', 'card-today'])
  assert.equal(text.match(/Returning customer/g)!.length, 3)
})

test('a returning guest begins unselected, however many earlier orders were not accepted', async t => {
  const shop = await openAttackedShop(t)
  const signals = { email: 'guest@example.com' }
  for (let number = 0; number < 21; number++) {
    await shop.place(`refused-${number}`, { ts: Date.now() - (30 - number) * dayMs, signals })
    await shop.send(`refused-${number}`, { type: 'REFUSE', by: 'lee', reason: 'a mistake' })
  }
  await shop.buy('accepted', { ts: Date.now() - 2 * dayMs, signals })
  await shop.place('returning', { signals: { ip, ...signals } })
  await shop.buy('today', { signals: { ip, ...signals } })

  assert.deepEqual((await shop.show(byAddress)).checked, ['bot-1', 'bot-2', 'bot-3'])
  const { text } = await shop.show('/accepted?id=bot-1&signal=ip')
  assert.match(text, /today.*Has bought before with this card or email address/)
})

test("any signal gathers orders, but a shop's own preselects only those whose verdict names it", async t => {
  const shop = await openAttackedShop(t, { REVIEW_IF: 'shop:risk=high,domain.ordersHour>=2.5' })
  const signals = { domain: 'example.com', device: 'd-1' }
  for (const id of ['first', 'second', 'third', 'fourth']) await shop.place(id, { signals })
  assert.match(
    (await shop.show('/order?id=first')).text,
    /3 orders with the same device.*3 orders with the same domain/,
  )
  const byDomain = await shop.show('/bulk?id=first&signal=domain')
  assert.deepEqual(byDomain.checked, ['third', 'fourth'])
  assert.match(byDomain.text, /first · 5.00 · Stopped for another reason/)
  assert.deepEqual((await shop.show('/bulk?id=first&signal=device')).checked, [
    'first',
    'second',
    'third',
    'fourth',
  ])
})

test('a row shows the first item, the risk inputs and the link to the shop, and the button follows the rows', async t => {
  const shop = await openAttackedShop(t, { ORDER_LINK: 'https://shop.example/orders/{orderId}' })
  const items = [
    { sku: 'coupon', price: -1 },
    { sku: '<b>mug', price: 4 },
    { sku: 'tea', price: 2 },
  ]
  await shop.place('real', { items, riskInputs: { risk: 'high', age: 400 } })
  assert.match(
    (await shop.show(byAddress)).text,
    /real · 5.00 · &lt;b&gt;mug and 1 more .* risk: high · age: 400 · Open in the shop .*Reject the selected orders/,
  )
  assert.match((await shop.open(byAddress)).text, /href="https:\/\/shop.example\/orders\/real"/)
})

test('an order that was left out stays unselected in every form, until a reviewer selects it', async t => {
  const shop = await openAttackedShop(t)
  await shop.place('real', { signals: { ip, card: 'fp' } })
  const earlier = await shop.show(byAddress)
  const { 'order.real': _, ...fields } = (await shop.show(byAddress)).fields
  await shop.submit(byAddress, fields)

  // Other routes on the same actors stand for another member.
  const colleague = connect(shop.runtime)
  const { location } = await colleague.open(byAddress, {
    ...earlier.fields,
    shownAt: '1',
    note: 'another note',
  })
  assert.match(
    (await shop.show(location!.replace('/reviews', ''))).text,
    /has skipped 1 order that a reviewer had left out/,
  )
  const mistaken = await colleague.open(byAddress, { ...earlier.fields, note: '' })
  assert.deepEqual([mistaken.status, mistaken.text.includes('"order.real" checked')], [400, false])
  assert.deepEqual((await shop.show('/bulk?id=real&signal=card')).checked, [])
  assert.match((await shop.show('/order?id=real')).text, /Left out of a rejection in bulk by staff/)
  assert.deepEqual(await shop.cases('real'), ['review'])

  const later = await shop.show(byAddress)
  assert.deepEqual([later.checked, /real · 5.00 · Left out by staff/.test(later.text)], [[], true])
  assert.match(
    await shop.submit(byAddress, { ...later.fields, 'order.real': 'on' }),
    /You have rejected 1 order\./,
  )
})

test('a reviewer learns that a colleague had already rejected an order that they have left out', async t => {
  const shop = await openAttackedShop(t)
  const { 'order.bot-2': _, ...fields } = (await shop.show(byAddress)).fields
  await shop.send('bot-2', { type: 'REFUSE', by: 'lee', reason: 'a bot' })
  assert.match(
    await shop.submit(byAddress, fields),
    /You have left out 1 order that had been rejected already/,
  )
})

test('all recent accepted orders with a signal are listed, in pages', async t => {
  const shop = await openAttackedShop(t)
  await shop.buy('too-old', { signals: { ip } })
  await shop.runtime.advance('31d')
  const accepted = Array.from({ length: 100 }, (_, n) => `accepted-${n}`)
  for (const id of accepted) await shop.buy(id, { signals: { ip } })
  await shop.buy('stranger', { signals: { ip: '192.0.2.1' } })
  for (const id of ['approved', 'refused', 'canceled', 'waiting']) await shop.place(id)
  await shop.send('approved', { type: 'APPROVE', by: 'lee' })
  await shop.send('refused', { type: 'REFUSE', by: 'lee', reason: 'a bot' })
  await shop.send('canceled', { type: 'CANCEL', reason: 'before its review' })

  const linkIn = (text: string, pattern: RegExp) => pattern.exec(text)?.[1]?.replaceAll('&amp;', '&')
  const pages: string[][] = []
  let path = linkIn((await shop.open('/order?id=waiting')).text, /href="\/reviews(\/accepted[^"]*)"/)
  while (path !== undefined) {
    const { text } = await shop.open(path)
    pages.push([...text.matchAll(/target="_blank"><bdi>([^<]*)/g)].map(([, id]) => id!))
    path = linkIn(text, /href="\/reviews([^"]*)" rel="next"/)
  }
  assert.deepEqual([pages.length, pages.flat()], [2, ['approved', ...accepted.toReversed()]])
})

test('the rejections of all forms keep a tenth of a second apart, and one that fails stops no other', async t => {
  const shop = await openAttackedShop(t)
  for (const id of ['card-1', 'card-2']) await shop.place(id, { signals: { card: 'fp' } })
  const paths = [byAddress, '/bulk?id=card-1&signal=card']
  const forms = await Promise.all(paths.map(shop.show))
  const times: number[] = []
  const { fetch } = shop.runtime
  t.mock.method(shop.runtime, 'fetch', async (request: Request) => {
    if (request.method === 'POST') times.push(performance.now())
    if (request.url.includes('/bot-1/send')) throw new Error('its member is down')
    return await fetch.call(shop.runtime, request)
  })

  const [failed, done] = await Promise.all(paths.map((path, index) => shop.open(path, forms[index]!.fields)))
  assert.deepEqual([failed!.status, done!.status], [503, 303])
  assert.match(failed!.text, /Rejected: 2. Left alone: 0. Failed: 1, such as order bot-1: its member is down/)
  // A busy machine only widens the gaps. Node.js may fire a timer a little early.
  const gaps = times.slice(1).map((time, index) => time - times[index]!)
  assert.ok(gaps.length === 4 && gaps.every(gap => gap > 50), String(gaps))
})
