/** Problems, counts by state, completion and lists by age, over HTTP and in virtual time. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, suite, test } from 'node:test'
import type { ProblemMember, ProblemView } from '#actors/contract/problems.ts'
import { causeOf } from '#actors/model/problem.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { sendUnawaited } from '#test/support/engine-fixture.ts'
import { delivery, order, refund, shop, shopActors } from '#test/support/failing-shop.ts'

const silent = { debug() {}, info() {}, warn() {}, error() {} }
const T0 = Date.UTC(2026, 0, 1)

beforeEach(() => void Object.assign(shop, { isDown: true, shipped: [] }))

function open() {
  const runtime = new VirtualTimeRuntime({ actors: shopActors, activityWaitMs: 20, logger: silent })
  const request = async (path: string, body?: object) => {
    const init = body && {
      method: 'POST',
      body: JSON.stringify(body),
      headers: { 'content-type': 'application/json' },
    }
    return (await runtime.fetch(new Request(`http://localhost${path}`, init))).json() as Promise<
      Record<string, never>
    >
  }
  const problems = async (): Promise<ProblemView[]> => (await request('/problems')).problems!
  const start = (key: string, customer = 'ann') => runtime.actor(order, key).start({ key, customer })
  let batches = 0
  return {
    runtime,
    request,
    problems,
    start,
    async pay(key: string, customer?: string) {
      await start(key, customer)
      await runtime.actor(order, key).send({ type: 'PAY' })
      await runtime.advance(1_000)
    },
    note: (key: string, text: string) =>
      sendUnawaited(runtime.engine, `order/${key}`, { type: 'NOTE', text }),
    /** Returns the batch's context at its end. */
    async retryAll({ id: problem, type }: ProblemView, meanwhile?: () => Promise<void>) {
      const batch = `/actors/perdure:batch/${++batches}`
      assert.equal(
        (await request(`${batch}/start`, { input: { query: { type, problem }, order: { retry: true } } })).ok,
        true,
      )
      await meanwhile?.()
      for (;;) {
        await runtime.advance(1_000)
        const { status, context } = (await request(batch)).actor!
        if (status !== 'active') return context as { applied: number; failed: number; failure?: string }
      }
    },
    [Symbol.asyncDispose]: () => runtime.stop(),
  }
}

suite('problems', () => {
  test('are grouped by cause, and a retry reaches the children of one group only', async () => {
    await using fixture = open()
    for (const key of ['o-1', 'o-22', 'stolen', 'plain']) await fixture.pay(key)
    const [gateway, blocked, ...others] = await fixture.problems()
    const { id, example, ...group } = gateway!
    assert.deepEqual(group, {
      ...{
        kind: 'retrying',
        type: 'order',
        activity: 'charge',
        name: 'Error',
        message: 'gateway * refused *',
      },
      ...{ count: 3, firstAt: T0, lastAt: T0 + 3_000 },
    })
    assert.deepEqual([example.address, example.attempt], ['order/plain/pay', 2])
    assert.match(example.error!.stack!, /refused plain\n\s+at .*chargeCard/)
    assert.deepEqual([blocked!.name, blocked!.count, others], ['RangeError', 1, []])
    const page: ProblemMember[] = (
      await fixture.request(`/problems/${id}/members?after=order/o-1/pay&limit=1`)
    ).members!
    assert.deepEqual(
      page.map(one => [one.address, one.error?.message]),
      [['order/o-22/pay', 'gateway 10.0.0.4 refused o-22']],
    )

    shop.isDown = false
    assert.deepEqual(await fixture.retryAll(gateway!), { matched: 3, applied: 3, skipped: 0, failed: 0 })
    assert.equal(await fixture.runtime.count(order, { state: 'paid' }), 3)
    assert.deepEqual(await fixture.problems(), [blocked])
  })

  test('include an activity whose next attempt waits in a queue', async () => {
    await using fixture = open()
    await fixture.runtime.actor(refund, 'r-1').start(undefined)
    const [task] = (await fixture.request('/queues/cards/poll', {})).tasks! as { token: string }[]
    await fixture.runtime.attempt(task!.token).fail('no funds')
    await fixture.runtime.actor(refund, 'r-1').retry()
    assert.equal(
      ((await fixture.request('/actors/refund/r-1')).actor! as { pending: { state: string }[] }).pending[0]!
        .state,
      'queued',
    )
    assert.deepEqual(
      (await fixture.problems()).map(one => [one.activity, one.message]),
      [['charge', 'no funds']],
    )
  })

  test('of dead letters are applied again in their order, once, and across a crash', async () => {
    await using fixture = open()
    for (const key of ['a', 'b']) await fixture.start(key)
    for (const text of ['one', 'two', 'three']) await fixture.note('a', text)
    await fixture.note('b', 'four')
    const [letters] = await fixture.problems()
    assert.deepEqual([letters!.kind, letters!.activity, letters!.count], ['deadLetter', 'NOTE', 4])
    assert.match(letters!.example.error!.stack!, /failing-shop/)
    assert.equal((await fixture.retryAll(letters!)).failed, 2)
    assert.equal((await fixture.problems())[0]!.count, 4)

    shop.isDown = false
    assert.equal((await fixture.retryAll(letters!, () => fixture.runtime.crash())).failed, 0)
    assert.deepEqual((await fixture.runtime.actor(order, 'a').getSnapshot())!.context.notes, [
      'one',
      'two',
      'three',
    ])
    assert.deepEqual(await fixture.problems(), [])
  })

  test('of failed actors are reset to before the failure, unless that repeats what succeeded', async () => {
    await using fixture = open()
    for (const key of ['d-1', 'd-2', 'late']) await fixture.runtime.actor(delivery, key).start(undefined)
    await fixture.runtime.advance(1_000)
    const [gateway, label] = await fixture.problems()
    assert.deepEqual(
      [gateway!.kind, gateway!.activity, gateway!.count, label!.name],
      ['failed', 'charge', 2, 'LabelError'],
    )
    assert.match(gateway!.example.error!.stack!, /chargeCard/)
    shop.isDown = false
    assert.equal((await fixture.retryAll(gateway!)).applied, 2)
    assert.equal(await fixture.runtime.actor(delivery, 'd-2').output(), 'receipt')
    assert.match(
      (await fixture.retryAll(label!)).failure!,
      /delivery\/late was not retried: .* had succeeded/,
    )
    assert.deepEqual(shop.shipped.sort(), ['d-1', 'd-2', 'late'])
    assert.deepEqual(await fixture.problems(), [label])
  })

  test('with many different messages are one group, which can be retried', async () => {
    await using fixture = open()
    const names = [...'abcdefghijklmnopqrstuvwxyz'].map(letter => `ann${letter}`)
    await Promise.all(
      names.map(name => fixture.start(`o-${name}`, name).then(() => fixture.note(`o-${name}`, 'x'))),
    )
    const [group, ...others] = await fixture.problems()
    assert.deepEqual([group!.count, group!.name, group!.message, others], [26, 'TypeError', undefined, []])
    shop.isDown = false
    assert.equal((await fixture.retryAll(group!)).applied, 26)
  })

  test('leave nothing of an erased actor in the files', async () => {
    await using fixture = open()
    await fixture.pay('zebra-key', 'quagga')
    await fixture.note('zebra-key', 'x')
    await fixture.runtime.compact()
    const { directory } = fixture.runtime
    const traces = () =>
      readdirSync(directory)
        .filter(file => file.startsWith('journal'))
        .flatMap(
          file => readFileSync(join(directory, file), 'latin1').match(/zebra|quagga|"gateway \*/g) ?? [],
        )
    assert.ok(traces().includes('"gateway *'))
    await fixture.runtime.actor(order, 'zebra-key').erase()
    assert.deepEqual([await fixture.problems(), traces()], [[], []])
  })

  test('are split by the status, the code and the cause', () => {
    const failed = (cause: object) => ({
      message: 'fetch failed',
      cause: { name: 'Error', message: 'no', ...cause },
    })
    const details: [object, string?][] = [
      [{ message: 'Request failed with status code 503' }, 'status 503'],
      [{ message: 'GET /a/1: 401 Unauthorized' }, 'status 401'],
      [{ statusCode: 429, code: 'rate_limit' }, 'status 429, rate_limit'],
      [{ code: '23505' }, '23505'],
      [failed({ code: 'ECONNREFUSED' }), 'ECONNREFUSED'],
      [failed({ message: 'bad port 25' }), 'bad port *'],
      [{ message: 'order 503 is unknown' }],
    ]
    for (const [error, detail] of details)
      assert.equal(
        causeOf('failed', 'order/a', undefined, { name: 'Error', message: '', ...error }).detail,
        detail,
      )
  })

  test('list their roots in order, also where the keys of other roots lie between a root and its child', async () => {
    await using fixture = open()
    const keys = ['o1', ...Array.from({ length: 101 }, (_, at) => `o1-${at}`)].sort()
    await Promise.all(
      [...keys, 'stolen'].map(async key => {
        await fixture.start(key)
        await fixture.runtime.actor(order, key).send({ type: 'PAY' })
      }),
    )
    await fixture.runtime.advance(1_000)
    const [{ id }] = (await fixture.problems()) as [ProblemView]
    const listed = async (query: string) =>
      ((await fixture.request(`/actors?problem=${id}&${query}`)).actors! as { key: string }[]).map(
        one => one.key,
      )
    assert.deepEqual(await listed('limit=200'), keys)
    assert.deepEqual(await listed('after=order/o1&limit=2'), keys.slice(1, 3))
    assert.deepEqual(await listed('prefix=o1-10'), ['o1-10', 'o1-100'])
    assert.deepEqual([await listed('status=done'), await listed('type=refund')], [[], []])
  })

  test('are not split by ids and numbers', () => {
    const idOf = (message: string) => causeOf('failed', 'order/abc', undefined, { name: 'Error', message }).id
    for (const values of [
      ['17', '3.5', '9b2e4f6a-1c3d-4e5f-8a7b-0c1d2e3f4a5b', 'deadbeef', 'cus_NffrFeUfNV', 'abc'],
      ['ann@example.com', '"Ann Lee"', 'https://example.com/a?b=c', '2026-01-01T00:00:00.000Z', '1, 2, 3'],
    ])
      for (const value of values) assert.equal(idOf(`can't find ${value}.`), idOf("can't find 1."), value)
    assert.notEqual(idOf('card 1 expired'), idOf('card 1 declined'))
  })

  test('keep a word that equals a key of one letter, and the words after a long id', () => {
    const patternOf = (message: string) =>
      causeOf('failed', 'order/a', undefined, { name: 'Error', message }).message
    assert.equal(patternOf('not a number'), 'not a number')
    assert.equal(patternOf(`token ${'x1'.repeat(500)} has expired`), 'token * has expired')
  })
})

test('a slow reader gets every actor that was new enough when its list began', async t => {
  const runtime = new VirtualTimeRuntime({ actors: shopActors, logger: silent, limits: { pageRowsMax: 2 } })
  t.after(() => runtime.stop())
  for (const key of 'fedcba') {
    await runtime.actor(order, key).start({ key, customer: 'ann' })
    await runtime.advance('1m')
  }
  const readSlowly = async (newerThanMs: number) => {
    let keys = ''
    for await (const { key } of runtime.list(order, { newerThanMs })) {
      keys += key
      await runtime.advance('1m')
    }
    return keys
  }
  assert.equal(await readSlowly(5 * 60_000), 'abcde')
  assert.equal(await readSlowly(Number.MAX_SAFE_INTEGER), 'abcdef')
})

test('actors are found by prefix and age, newest first, and counted by state', async () => {
  await using fixture = open()
  const { runtime, request } = fixture
  for (const key of ['eu.b', 'us.a', 'eu.a']) {
    await fixture.start(key, key === 'us.a' ? 'bob' : 'ann')
    await runtime.advance('1h')
  }
  await runtime.actor(order, 'eu.b').send({ type: 'PAY' })
  await runtime.advance(0)
  const HOUR = 3_600_000
  const found = []
  for await (const { key, startedAt, enteredAt } of runtime.list(order, { order: 'newest', prefix: 'eu.' }))
    found.push([key, startedAt! - T0, enteredAt! - T0])
  assert.deepEqual(found, [
    ['eu.a', 2 * HOUR, 2 * HOUR],
    ['eu.b', 0, 3 * HOUR],
  ])
  assert.equal(await runtime.count(order, { olderThanMs: '2h', newerThanMs: '150m' }), 1)
  const next = await request(
    `/actors?order=newest&limit=1&after=${encodeURIComponent(`order/eu%2Ea,${T0 + 2 * HOUR}`)}`,
  )
  assert.equal((next.actors! as { key: string }[])[0]!.key, 'us.a')
  assert.deepEqual((await request('/states/order')).states, [
    { state: 'open', count: 3, active: 3, retrying: 1, oldestAt: T0 + HOUR },
    { state: 'open.draft', count: 2, active: 2, oldestAt: T0 + HOUR },
    { state: 'open.paying', count: 1, active: 1, retrying: 1, oldestAt: T0 + 3 * HOUR },
  ])
  assert.deepEqual(await request('/suggestions/order?prefix=eu'), {
    ok: true,
    attributes: [],
    keys: ['eu.a', 'eu.b'],
    values: [],
    isIndexed: true,
    index: 'complete',
  })
  assert.deepEqual((await request('/suggestions/order')).attributes, ['customer', 'size'])
  assert.deepEqual((await request('/suggestions/order?attribute=customer&prefix=b')).values, ['bob'])

  const batch = await runtime.batch('old', order, { prefix: 'eu', olderThanMs: '2h' }, { terminate: 'old' })
  assert.equal((await batch.output()).applied, 1)
  assert.equal((await runtime.actor(order, 'eu.b').getSnapshot())!.status, 'stopped')
  for (const path of [
    '/actors?order=newest&type=order&orderBy=size',
    '/actors?order=newest&after=order/a',
    '/problems/7/members',
  ])
    assert.equal(((await request(path)).error! as { code: string }).code, 'InvalidEvent', path)
})
