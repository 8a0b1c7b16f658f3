/** Pages, several values, groups and lists as attributes, through each interface. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMachine } from 'xstate'
import { createClient } from '#runtime/addons/web/client.ts'
import { connect, createRuntime, defineMachine, defineStore } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { claim } from '#test/support/claims.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'

const logger = { warn() {}, error() {} }
const keysOf = ({ rows }: { rows: readonly { key: string }[] }) => rows.map(({ key }) => key).join('')

test("a runtime, its client and the web client give the same pages, and take each other's cursors", async t => {
  const { path, remove } = temporaryDirectory()
  const runtime = await createRuntime({ actors: [claim], path, authorize: () => true })
  const remote = await connect({ actors: [claim], path })
  t.after(() => remote.close().then(() => runtime.stop().finally(remove)))
  const web = createClient<{ claim: typeof claim }>({
    url: 'http://localhost',
    fetch: (url, init) => runtime.fetch(new Request(url, init)),
  })
  for (const [amount, key] of [...'abcdefg'].entries())
    await runtime.actor(claim, key).start({ customer: 'ann', amount, reviewers: ['bob', key] })
  await runtime.actor(claim, 'b').send({ type: 'PAY' })
  await runtime.actor(claim, 'c').send({ type: 'NEXT' })
  const query = {
    state: ['review.first', 'paid'],
    where: { reviewers: 'bob', customer: 'ann' },
    orderBy: '-amount',
    limit: 2,
    select: 'times',
    argument: 10n,
  } as const

  const first = await runtime.page(claim, query)
  assert.match(first.cursor!, /^[\w-]+$/)
  const second = await remote.page(claim, { ...query, state: ['paid', 'review.first'], cursor: first.cursor })
  const third = await web.page('claim', {
    ...query,
    where: { customer: 'ann', reviewers: 'bob' },
    cursor: second.cursor,
  })
  assert.deepEqual([first, second, third].map(keysOf), ['gf', 'ed', 'ba'])
  assert.equal(third.cursor, undefined)
  assert.deepEqual(
    [first, second, third].map(({ rows }) => rows[0]!.selected satisfies bigint),
    [60n, 40n, 10n],
  )
  assert.deepEqual(third.rows[0]!.attributes.reviewers, ['bob', 'b'])

  const groups = [
    { value: 'active', count: 6 },
    { value: 'done', count: 1 },
  ]
  assert.deepEqual(await remote.count(claim, { groupBy: 'status', status: ['done', 'active'] }), groups)
  assert.deepEqual(await web.count('claim', { groupBy: 'status', newerThanMs: '1h' }), groups)
  assert.equal(await web.count('claim', { tag: ['open', 'late'] }), 6)
  // Neither of these may turn into a query without that condition.
  await assert.rejects(web.count('claim', { state: [] }), /no empty list/)
  await assert.rejects(web.page('claim', { where: { customer: undefined } }), /a value for 'customer'/)
  // @ts-expect-error: the state is misspelled
  await assert.rejects(web.page('claim', { state: 'reveiw' }), /did you mean 'review'/)
  await assert.rejects(web.page('claim', { offset: 2 } as never), /no option 'offset'/)
})

test('a cursor of another query, an unknown option and an invalid value are refused', async () => {
  await using runtime = await createTestRuntime({ actors: [claim], logger })
  for (const key of 'abc') await runtime.actor(claim, key).start({ customer: 'ann', reviewers: ['bob'] })
  const { cursor } = await runtime.page(claim, { limit: 1, cursor: null })
  assert.equal(keysOf(await runtime.page(claim, { cursor, select: 'owner' })), 'bc')
  for (const other of [{ order: 'newest' }, { state: 'review' }, { where: { customer: 'ann' } }] as const)
    await assert.rejects(runtime.page(claim, { ...other, cursor }), /one of another query/)
  const refused = [
    [{ cursor: 'nonsense' }, /the cursor of a page/],
    [{ limit: 0 }, /positive integer/],
    [{ state: [] }, /1 to 100 values/],
    [{ status: ['active', 'over'] }, /must be active or/],
    [{ colour: 'red' }, /no option 'colour'/],
    [{ orderBy: 'reviewers' }, /an attribute with one value/],
    [{ select: 'broken' }, /selector 'broken'/],
  ] as const
  for (const [query, message] of refused) await assert.rejects(runtime.page(claim, query as object), message)
  await assert.rejects(Array.fromAsync(runtime.list(claim, { after: 'claim/a' } as object)), /call 'page'/)
  await assert.rejects(runtime.count(claim, { groupBy: 'customer' } as object), /'attributes\.region'/)
})

test('an age counts from the first page, so a slow reader misses no actor, but only for an hour', async () => {
  await using runtime = await createTestRuntime({ actors: [claim], logger })
  for (const key of 'ab') await runtime.actor(claim, key).start({ customer: 'ann' })
  const { cursor } = await runtime.page(claim, { newerThanMs: '1m', limit: 1 })
  await runtime.advance('1h')
  assert.equal(keysOf(await runtime.page(claim, { newerThanMs: '1m', cursor })), 'b')
  await runtime.advance('2m')
  assert.equal(keysOf(await runtime.page(claim, { newerThanMs: '1m', cursor })), '')
})

test('a state is refused unless a listed version or a stored actor has it', async () => {
  const doorWith = (state: string) => createMachine({ id: 'door', initial: state, states: { [state]: {} } })
  const first = defineMachine({ machine: doorWith('ajar'), version: '1' })
  const previous = [defineMachine({ machine: doorWith('shut'), version: '2' })]
  const door = defineMachine({ machine: doorWith('closed'), version: '3', previous })
  await using runtime = await createTestRuntime({ actors: [first, claim], logger })
  await runtime.actor(first, 'old').start()
  await runtime.actor(first, 'old').terminate('a test')
  await runtime.deploy({ actors: [door, claim] })
  const count = (state: string) => runtime.count(door, { state })
  assert.deepEqual([await count('ajar'), await count('shut'), await count('closed')], [1, 0, 0])
  await assert.rejects(count('clossed'), { code: 'InvalidEvent', message: /did you mean 'closed'/ })
  // These two are conditions of `until`, but no states.
  await assert.rejects(count('done'), /use 'status'/)
  await assert.rejects(runtime.count(claim, { state: '#late' as string }), /use 'tag'/)
  await assert.rejects(runtime.page(claim, { tag: ['open', 'lat'] }), /did you mean '#late'/)
  // @ts-expect-error: one of the states is misspelled
  await assert.rejects(runtime.count(claim, { state: ['paid', 'review.frist'] }), /'review\.first'/)
  // @ts-expect-error: the state is misspelled
  await assert.rejects(runtime.batch('b', claim, { state: 'reveiw' }, { terminate: 'a test' }), /'review'/)
})

test('a batch takes several states, and finds a value in a list', async () => {
  await using runtime = await createTestRuntime({ actors: [claim], logger })
  for (const key of 'abc') await runtime.actor(claim, key).start({ customer: 'ann', reviewers: ['x', key] })
  await runtime.actor(claim, 'b').send({ type: 'NEXT' })
  const where = { reviewers: { in: ['a', 'b'] } }
  const batch = await runtime.batch(
    'pay',
    claim,
    { state: ['review.first', 'review.second'], where },
    { send: { type: 'PAY' } },
  )
  await batch.output()
  assert.equal(keysOf(await runtime.page(claim, { state: 'paid', where, complete: true })), 'ab')
})

test('a list keeps its dates, and lists and groups have limits', async () => {
  const store = {
    context: { days: [] as unknown[] },
    on: { SET: (_: object, { days }: { days: unknown[] }) => ({ days }) },
  }
  const attributes = ({ context }: { context: { days: unknown[] } }) => ({
    days: context.days as (Date | Temporal.PlainDate)[],
  })
  const diary = defineStore({ type: 'diary', version: '1', store, attributes })
  await using runtime = await createTestRuntime({ actors: [diary], logger, limits: { pageRowsMax: 3 } })
  const handle = runtime.actor(diary, 'd')
  await handle.start()
  const days = [new Date(0), Temporal.PlainDate.from('2026-03-01')]
  await handle.send({ type: 'SET', days })
  const { rows } = await runtime.page(diary, { where: { days: days[1]! } })
  assert.deepEqual(rows[0]!.attributes.days, days)
  const groups = await runtime.count(diary, { groupBy: 'attributes.days' })
  assert.deepEqual(
    groups.map(({ value }) => value),
    ['1970-01-01T00:00:00.000Z', '2026-03-01'],
  )
  await handle.send({ type: 'SET', days: [1, 2, 3, 4] })
  await assert.rejects(runtime.count(diary, { groupBy: 'attributes.days' }), /at most 3 groups/)
  await assert.rejects(handle.send({ type: 'SET', days: Array(33).fill(1) }), /33 values: at most 32/)
})
