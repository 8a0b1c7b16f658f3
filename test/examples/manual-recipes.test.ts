/** Runs the files of "Recipes". The one that needs PostgreSQL is in test/integration/outbox. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { AnyStateMachine } from 'xstate'
import { type ActorDefinition, type Client, NonRetryableError } from '#runtime/index.ts'
import { createTestRuntime, explore } from '#runtime/tools/testing/index.ts'
import { importPage, type PageMachine, type PageWorkflow } from '#test/support/import-page.ts'

const page = await importPage<
  Record<
    'slot' | 'video' | 'contract' | 'branch' | 'reindex' | 'indexer' | 'reminder' | 'plan',
    PageWorkflow
  > & {
    stock: ActorDefinition<AnyStateMachine, { available(): number }>
    booking: PageMachine
    expense: ActorDefinition<AnyStateMachine, { buttons(): string[] }>
    bulk: { index(documents: string[]): unknown }
    gateway: { charge(order: string): unknown }
    encoder: { submit(file: string): unknown }
    signer: { request(url: string): unknown }
    builder: { run(action: string, commit: string): unknown }
    search: { index(document: string, text: string): unknown }
    mailer: { remind(appointment: string): unknown }
    onEncoded(runtime: Client, id: string, url: string): Promise<unknown>
    onSigned(runtime: Client, key: string, token: string, by: string): Promise<number>
  }
>('docs/guides/recipes.md')
const logger = { warn() {}, error() {} }

before(() => {
  process.env.CALLBACK_SECRET = 'the secret of this test'
})
after(() => {
  delete process.env.CALLBACK_SECRET
})

/** A runtime in which the article `room` has that many units. */
async function inventory(count: number) {
  const runtime = await createTestRuntime({ actors: [page.stock, page.booking], logger })
  const room = runtime.actor(page.stock, 'room')
  await room.send({ type: 'add', count })
  const booking = (key: string) => runtime.actor(page.booking, key)
  return {
    runtime,
    room,
    booking,
    book: (key: string) => booking(key).start({ article: 'room', count: 1 }),
    /** The states of the bookings, and the units that are left. */
    async look(...keys: string[]) {
      await runtime.advance(0)
      const states = await Promise.all(keys.map(async key => (await booking(key).getSnapshot())?.value))
      return [...states, await room.select('available')]
    },
    [Symbol.asyncDispose]: () => runtime.stop(),
  }
}

test('the last unit is held for one booking, until that is canceled or its hold expires', async () => {
  await using it = await inventory(1)
  await Promise.all(['ann', 'bob'].map(it.book))
  assert.deepEqual(await it.look('ann', 'bob'), ['held', 'soldOut', 0])
  await it.booking('ann').cancel('changed her mind')
  assert.deepEqual(await it.look('ann'), ['canceled', 1])
  await it.book('cy')
  await it.runtime.advance('14m59s')
  await it.runtime.crash()
  assert.deepEqual(await it.look('cy'), ['held', 0])
  await it.runtime.advance('1s')
  assert.deepEqual(await it.look('cy'), ['expired', 1])
})

test('a unit stays taken during a charge that outlasts its hold, and comes back after a decline', async () => {
  await using it = await inventory(2)
  page.gateway.charge = () => assert.fail('status 503')
  for (const key of ['ann', 'bob']) await it.book(key)
  await it.runtime.advance('14m')
  for (const key of ['ann', 'bob']) await it.booking(key).send({ type: 'PAY' })
  await it.runtime.advance('10m')
  await it.booking('ann').cancel('too late')
  await it.book('cy')
  assert.deepEqual(await it.look('ann', 'bob', 'cy'), ['charging', 'charging', 'soldOut', 0])
  page.gateway.charge = order =>
    order === 'ann' ? 'paid' : Promise.reject(new NonRetryableError('declined'))
  await it.runtime.advance('1h')
  assert.deepEqual(await it.look('ann', 'bob'), ['booked', 'declined', 1])
})

test('a booking keeps a payment or a cancellation that comes before its hold', async () => {
  await using it = await inventory(2)
  page.gateway.charge = () => 'paid'
  await it.room.quarantine('so that it answers late')
  for (const key of ['ann', 'bob']) await it.book(key)
  assert.equal((await it.booking('ann').send({ type: 'PAY' })).held, true)
  await it.booking('bob').cancel('changed his mind')
  await it.room.release()
  assert.deepEqual(await it.look('ann', 'bob'), ['booked', 'canceled', 1])
})

test('a booking is charged once, if its charge outlasts a second payment and a cancellation', async () => {
  page.gateway.charge = () => 'paid'
  await explore(
    () => ({
      actors: [page.stock, page.booking],
      logger,
      async scenario(runtime) {
        await runtime.actor(page.stock, 'room').send({ type: 'add', count: 1 })
        const booking = runtime.actor(page.booking, 'ann')
        await booking.start({ article: 'room', count: 1 })
        for (const type of ['PAY', 'PAY', 'CANCEL']) {
          await runtime.advance('1m')
          await booking.send({ type }).catch(error => assert.equal(error.code, 'NotHandled'))
        }
      },
      async check(runtime) {
        assert.equal((await runtime.actor(page.booking, 'ann').getSnapshot())?.value, 'booked')
        assert.equal(runtime.calls('charge').length, 1)
      },
    }),
    { outages: true, only: ({ kind }) => kind === 'outage' },
  )
})

test('an order whose hold has expired takes its units only if no other order holds them', async () => {
  await using it = await inventory(2)
  const claim = async (type: string, order: string) =>
    (await it.room.ask({ type, order, count: 1 })).snapshot.context.isGranted
  for (const order of ['ann', 'ann', 'bob']) assert.equal(await claim('hold', order), true)
  await it.runtime.advance('15m')
  const answers = [await claim('hold', 'cy'), await claim('take', 'ann'), await claim('take', 'bob')]
  assert.deepEqual([...answers, await claim('take', 'cy')], [true, true, false, true])
  assert.deepEqual((await it.room.getSnapshot())?.context, { onHand: 0, holds: [], isGranted: true })
})

test('a webhook finds its run, whether it comes early, late or twice', async () => {
  const warnings: string[] = []
  await using runtime = await createTestRuntime({
    actors: [page.slot, page.video],
    logger: { ...logger, warn: (_, message) => warnings.push(message) },
  })
  const webhook = (id: string) => page.onEncoded(runtime, id, `${id}.mp4`)
  page.encoder.submit = file => `v-${file}`
  for (const _ of [1, 2]) await webhook('v-early')
  const files = ['early', 'late', 'never']
  for (const file of files) await runtime.actor(page.video, file).start(file)
  await runtime.advance('1h')
  await runtime.crash()
  for (const id of ['v-late', 'v-late', 'v-early']) await webhook(id)
  assert.deepEqual(warnings, [])
  await runtime.advance('7d')
  const results = files.map(file =>
    runtime
      .actor(page.video, file)
      .output()
      .catch(error => error.cause.code),
  )
  assert.deepEqual(await Promise.all(results), ['v-early.mp4', 'v-late.mp4', 'NotHandled'])
})

test('the URL of a request whose response was lost is accepted, and no other', async () => {
  await using runtime = await createTestRuntime({ actors: [page.contract], logger })
  const urls: string[] = []
  page.signer.request = url => assert.ok(urls.push(url) > 1, 'socket hang up')
  await runtime.actor(page.contract, 'c').start()
  await runtime.advance('1h')
  await runtime.crash()
  assert.deepEqual(urls, [urls[0], urls[0]])
  const token = urls[0]!.split('/').at(-1)!
  for (const wrong of ['', 'wrong', 'é'.repeat(token.length)])
    assert.equal(await page.onSigned(runtime, 'c', wrong, 'eve'), 404)
  await runtime.actor(page.contract, 'other').start()
  await runtime.advance('1h')
  assert.equal(await page.onSigned(runtime, 'other', token, 'eve'), 404)
  for (const _ of [1, 2]) assert.equal(await page.onSigned(runtime, 'c', token, 'ann'), 200)
  assert.equal(await runtime.actor(page.contract, 'c').output(), 'ann')
  await runtime.actor(page.contract, 'other').cancel('withdrawn')
  assert.equal(await page.onSigned(runtime, 'other', urls[2]!.split('/').at(-1)!, 'bob'), 404)
})

test('the newest push is built once the replaced build is removed', async () => {
  await using runtime = await createTestRuntime({ actors: [page.branch], logger })
  const done: string[] = []
  let isDown = false
  page.builder.run = (action, commit) =>
    isDown ? assert.fail('status 503') : done.push(`${action} ${commit}`)
  const push = (commit: string) => runtime.actor(page.branch, 'main').send({ type: 'PUSH', ...{ commit } })
  await push('a')
  await runtime.advance('1m')
  isDown = true
  for (const commit of ['b', 'c']) await push(commit)
  await runtime.crash()
  await push('d')
  isDown = false
  await runtime.advance('2h')
  await push('e')
  await runtime.advance('2h')
  assert.deepEqual(done, ['stage a', 'remove a', 'stage d', 'publish d', 'stage e', 'publish e'])
})

/** A runtime with one document, and the texts that were indexed. */
async function editor() {
  const runtime = await createTestRuntime({ actors: [page.reindex], logger })
  const indexed: string[] = []
  page.search.index = (_document, text) => indexed.push(text)
  return {
    runtime,
    indexed,
    edit: (text: string) => runtime.actor(page.reindex, 'd').send({ type: 'EDITED', ...{ text } }),
    [Symbol.asyncDispose]: () => runtime.stop(),
  }
}

test('a burst of edits is indexed once, 30 s after its last edit, despite a crash', async () => {
  await using it = await editor()
  for (const text of ['a', 'ab', 'abc']) {
    await it.edit(text)
    await it.runtime.advance('29s')
  }
  await it.runtime.crash()
  assert.deepEqual(it.indexed, [])
  await it.runtime.advance('1s')
  assert.deepEqual(it.indexed, ['abc'])
  await it.runtime.advance('1h')
  assert.deepEqual(it.indexed, ['abc'])
})

test('constant edits are indexed after five minutes', async () => {
  await using it = await editor()
  for (let second = 0; second < 300; second += 20) {
    await it.edit(`at ${second} s`)
    await it.runtime.advance('20s')
  }
  assert.deepEqual(it.indexed, ['at 280 s'])
})

test('of the edits that arrive during the indexing, the newest is indexed afterwards', async () => {
  await using it = await editor()
  const { index } = page.search
  page.search.index = () => assert.fail('status 503')
  await it.edit('first')
  await it.runtime.advance('1m')
  for (const text of ['second', 'third']) await it.edit(text)
  page.search.index = index
  await it.runtime.advance('1h')
  assert.deepEqual(it.indexed, ['first', 'third'])
})

test('a waiting reminder can be moved or dropped, until it has begun', async () => {
  await using runtime = await createTestRuntime({ actors: [page.reminder], logger })
  const sent: string[] = []
  page.mailer.remind = key => (key === 'begun' ? assert.fail('status 503') : sent.push(key))
  const at = (hour: number) => new Date(Date.UTC(2026, 0, 1, hour))
  const move = (key: string, hour: number) =>
    runtime.actor(page.reminder, key).send({ type: 'RESCHEDULE', ...{ to: at(hour) } })
  for (const key of ['past', 'earlier', 'later', 'dropped', 'begun'])
    await runtime.actor(page.reminder, key).start(at(2))
  await move('past', -1)
  await move('earlier', 1)
  await move('later', 3)
  await runtime.actor(page.reminder, 'dropped').cancel('no longer needed')
  await runtime.advance(0)
  assert.deepEqual(sent, ['past'])
  await runtime.crash()
  await runtime.advance('1h')
  assert.deepEqual(sent, ['past', 'earlier'])
  await runtime.advance('1h59m')
  assert.deepEqual(sent, ['past', 'earlier'])
  await runtime.advance('1m')
  assert.deepEqual(sent, ['past', 'earlier', 'later'])
  for (const key of ['begun', 'later']) await assert.rejects(move(key, 9), { code: 'NotHandled' })
})

test('an outage and a crash do not move the later dates of a plan', async () => {
  let [isDown, reminders] = [false, 0]
  const activities = { remind: async () => (isDown ? assert.fail('status 503') : reminders++) }
  await using runtime = await createTestRuntime({ actors: [page.plan], activities, logger })
  await runtime.actor(page.plan, 'p').start(new Date('2026-01-11T00:00Z'))
  await runtime.advance('39d')
  isDown = true
  await runtime.advance('26h')
  await runtime.crash()
  isDown = false
  await runtime.advance('119d')
  await runtime.advance(22 * 3_600_000 - 1)
  assert.equal(reminders, 5)
  await runtime.advance(1)
  assert.equal(reminders, 6)
})

test('jobs are handled in batches of at most 100, and the rest after 5 s, despite a crash', async () => {
  await using runtime = await createTestRuntime({ actors: [page.indexer], logger })
  const batches: string[][] = []
  page.bulk.index = documents => batches.push(documents)
  const documents = Array.from({ length: 230 }, (_, index) => `d-${index}`)
  const indexer = runtime.actor(page.indexer, 'main')
  await Promise.all(documents.map(document => indexer.send({ type: 'INDEX', ...{ document } })))
  await runtime.advance('4s')
  await runtime.crash()
  assert.deepEqual(batches, [documents.slice(0, 100), documents.slice(100, 200)])
  await runtime.advance('1s')
  assert.deepEqual(batches.slice(2), [documents.slice(200)])
})

test("a selector lists the buttons that the machine's state and guards accept", async () => {
  await using runtime = await createTestRuntime({ actors: [page.expense], logger })
  const [small, large] = [runtime.actor(page.expense, 'small'), runtime.actor(page.expense, 'large')]
  await small.start({ cents: 900 })
  await large.start({ cents: 90_000 })
  assert.deepEqual(await small.select('buttons'), ['APPROVE', 'ESCALATE', 'REJECT'])
  assert.deepEqual(await large.select('buttons'), ['ESCALATE', 'REJECT'])
  await large.send({ type: 'ESCALATE' })
  assert.deepEqual(await large.select('buttons'), ['APPROVE', 'REJECT'])
  await large.send({ type: 'APPROVE' })
  assert.deepEqual(await large.select('buttons'), [])
})
