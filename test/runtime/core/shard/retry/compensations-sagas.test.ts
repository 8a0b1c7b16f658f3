import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  activity,
  createRuntime,
  defineWorkflow,
  NonRetryableError,
  saga,
  sleep,
  undo,
} from '#runtime/index.ts'
import { assertReplays, gate } from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { retryAll } from '#test/support/retry-fixture.ts'
import { caught, type ShopTools, sagaShop } from '#test/support/saga-shop.ts'

const REFUND_FAILS = { refuses: ['undo money'] }

function soldOut({ take }: ShopTools, ...taken: string[]) {
  return caught(function* () {
    for (const what of taken) yield* take(what)
    throw new Error('sold out')
  })
}

function* subscription(tools: ShopTools) {
  yield* tools.act(String(yield* soldOut(tools, 'stock', 'money')))
  yield* sleep('30d')
  yield* tools.act('renew')
}

test('a failed compensation is a problem at once, and a retry repeats it under its key while the run lives', async t => {
  const reported: string[] = []
  const shop = await sagaShop(t, subscription, {
    ...REFUND_FAILS,
    onActorError: ({ kind }) => void reported.push(kind),
  })
  assert.deepEqual(shop.done.splice(0), ['stock', 'money', 'undo stock', 'sold out'])
  assert.deepEqual(await shop.problems(), ['failed (undo) CompensationFailed'])
  assert.deepEqual(reported.sort(), ['activity', 'task'])
  await shop.run.retry()
  assert.equal(await shop.status(), 'active')
  assert.deepEqual(await shop.problems(), ['failed (undo) CompensationFailed'])

  shop.refused.clear()
  await shop.runtime.crash()
  await retryAll(shop.runtime, shop.root)
  assert.deepEqual([await shop.status(), await shop.problems(), shop.done], ['active', [], ['undo money']])
  const keys = shop.keys.get('undo money')!
  assert.deepEqual(keys, [keys[0], keys[0], keys[0]])
  await shop.runtime.crash()
  await shop.runtime.advance('30d')
  assert.deepEqual([await shop.status(), shop.done], ['done', ['undo money', 'renew']])
  assertReplays(shop.runtime)
})

test('retries at once, amid events, repeat the compensation once and lose no event', async t => {
  const shop = await sagaShop(
    t,
    function* (tools) {
      yield* soldOut(tools, 'money')
      for (;;) yield* tools.act((yield* tools.receive('ORDER')).item)
    },
    REFUND_FAILS,
  )
  shop.refused.clear()
  const items = Array.from({ length: 30 }, (_, index) => `item ${index}`)
  await Promise.all(items.map(item => shop.run.send({ type: 'ORDER', item })))
  await Promise.allSettled([shop.run.retry(), shop.run.retry()])
  assert.equal(await shop.status(), 'active')
  assert.deepEqual(shop.done.toSorted(), [...items, 'money', 'undo money'].sort())
  assertReplays(shop.runtime)
})

test('a compensation is retried after a deploy that has edited the definition of its run', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const refunded = gate()
  for (const isFixed of [false, true]) {
    const refund = activity(async () => {
      if (!isFixed) throw new NonRetryableError('a wrong account')
      refunded.open()
    })
    const order = defineWorkflow({
      type: 'order',
      version: '1',
      types: { events: {} as { type: 'END' } },
      actors: { refund, ...(isFixed && ({ added: refund } as object)) },
      *run({ refund, receive }) {
        const outcome = yield* caught(function* () {
          yield* undo(() => refund())
          throw new Error('sold out')
        })
        yield* receive('END')
        return outcome
      },
    })
    await using runtime = await createRuntime({
      actors: [order],
      path,
      metrics: true,
      logger: { warn() {}, error() {} },
    })
    const run = runtime.actor(order, 'o')
    if (!isFixed) await run.start()
    await run.waitFor('#END')
    if (!isFixed) continue
    assert.match(await runtime.metrics(), /^perdure_stuck_calls\{type="order",kind="compensation"\} 1$/m)
    assert.equal(await run.retry(), 1)
    await refunded.opened
    await run.send({ type: 'END' })
    assert.equal(await run.output(), 'sold out')
  }
})

for (const status of ['active', 'done'])
  test(`a failed compensation that was made by hand is settled during a pause, and its run is ${status}`, async t => {
    const shop = await sagaShop(
      t,
      status === 'active' ? subscription : tools => soldOut(tools, 'money'),
      REFUND_FAILS,
    )
    await shop.runtime.pause()
    await shop.run.retry()
    const [call] = await shop.run.pending()
    await shop.run.settle(call!.id, { as: 'done', reason: 'refunded by hand' })
    await shop.runtime.resume()
    assert.deepEqual(
      [await shop.status(), await shop.problems(), shop.keys.get('undo money')!.length],
      [status, [], 1],
    )
  })

test('a quarantined run is not retried', async t => {
  const shop = await sagaShop(t, subscription, REFUND_FAILS)
  await shop.run.quarantine('a test')
  await assert.rejects(shop.run.retry(), /quarantined/)
  await retryAll(shop.runtime, shop.root)
  await shop.run.release()
  await shop.status()
  assert.equal(shop.keys.get('undo money')!.length, 1)
})

test('a compensation that is retried after its key has expired is paused, and the run ends once it is settled', async t => {
  const shop = await sagaShop(t, subscription, REFUND_FAILS)
  await shop.runtime.advance('2d')
  await shop.run.retry()
  await shop.runtime.advance('30d')
  const [call] = await shop.run.pending()
  assert.deepEqual([await shop.status(), call?.state], ['active', 'paused'])
  assert.match(JSON.stringify(call), /undo money is refused/)
  await shop.run.settle(call!.id, { as: 'done', reason: 'refunded by hand' })
  assert.deepEqual([await shop.status(), shop.keys.get('undo money')!.length], ['done', 1])
})

test('instead of continuing as new the run fails, and keeps its events, also delayed ones, and the ids of calls free', async t => {
  const shop = await sagaShop(
    t,
    function* (tools) {
      const event = yield* tools.receive('ORDER')
      yield* sleep('1s')
      yield* event.item === 'money' ? soldOut(tools, 'money') : tools.act(event.item)
      tools.reply(event, 'handled')
      yield* tools.continueAsNew(undefined)
    },
    { ...REFUND_FAILS, skipTime: false },
  )
  const call = () => shop.run.call({ type: 'ORDER', item: 'called' }, { id: 'c-1' })
  await shop.run.send({ type: 'ORDER', item: 'money' })
  const refused = assert.rejects(call(), { code: 'NotHandled' })
  await shop.run.send({ type: 'ORDER', item: 'waiting' })
  await shop.run.send({ type: 'ORDER', item: 'delayed' }, { delayMs: '1h' })
  assert.equal(await shop.status(), 'CompensationFailed')
  await refused
  await shop.run.retry()
  assert.equal(await shop.status(), 'CompensationFailed')
  shop.refused.clear()
  await shop.run.retry()
  const replied = call()
  await shop.runtime.advance('2h')
  assert.equal(await replied, 'handled')
  assert.deepEqual(shop.done, ['money', 'undo money', 'waiting', 'called', 'delayed'])
  assertReplays(shop.runtime)
})

test('a retry never goes back behind a compensation, even with harmless', async t => {
  const shop = await sagaShop(t, ({ take }) => saga(take('money')), { refuses: ['money'] })
  shop.refused.clear()
  await assert.rejects(shop.run.retry({ harmless: ['act'] }), /never goes back behind/)
  assert.deepEqual(shop.done, ['undo money'])
})

test('after its compensation is repeated, a run ends with the error of its saga', async t => {
  const shop = await sagaShop(t, ({ take }) => saga(take('money')), { refuses: ['money', 'undo money'] })
  shop.refused.clear()
  await shop.run.retry({ harmless: ['act'] })
  assert.equal(await shop.status(), 'NonRetryableError')
  await assert.rejects(shop.run.retry({ harmless: ['act'] }), { code: 'NotHandled' })
  assert.deepEqual(shop.done, ['undo money'])
})

for (const isChild of [false, true])
  for (const refuses of [['mail'], ['undo money'], ['mail', 'undo money']])
    test(`one retry completes a ${isChild ? 'child' : 'run'} in which ${refuses.join(' and ')} failed after a saga`, async t => {
      const shop = await sagaShop(
        t,
        function* (tools) {
          yield* soldOut(tools, 'money')
          yield* tools.act('mail')
        },
        { refuses, isChild },
      )
      assert.equal(
        await shop.status(),
        refuses.includes('undo money') ? 'CompensationFailed' : 'NonRetryableError',
      )
      shop.refused.clear()
      await shop.run.retry()
      assert.deepEqual([await shop.status(), await shop.problems()], ['done', []])
      assert.deepEqual(shop.done.sort(), ['mail', 'money', 'undo money'])
    })

test('the retry of a problem reaches the failed compensation of a child that lives', async t => {
  const shop = await sagaShop(t, subscription, { ...REFUND_FAILS, isChild: true })
  shop.refused.clear()
  await retryAll(shop.runtime, shop.root)
  assert.deepEqual(
    [await shop.status(), await shop.problems(), shop.done.at(-1)],
    ['active', [], 'undo money'],
  )
})

test('failed compensations are retried although queued calls have taken their slots', async t => {
  const items = ['a', 'b', 'c', 'd', 'e']
  const shop = await sagaShop(
    t,
    function* (tools) {
      yield* tools.all(items.map(item => soldOut(tools, item)))
      yield* sleep('1d')
    },
    { refuses: ['undo a', 'undo b', 'undo c'], limits: { actorInvocationsMax: 2 } },
  )
  shop.refused.clear()
  await shop.run.retry()
  await shop.runtime.advance('1d')
  assert.equal(await shop.status(), 'done')
  assert.deepEqual(shop.done.sort(), [...items, ...items.map(item => `undo ${item}`)])
})

test('a compensation with parallel calls and a deadline goes on where it failed', async t => {
  const shop = await sagaShop(
    t,
    function* ({ act, all, race }) {
      yield* caught(function* () {
        yield* undo(function* () {
          yield* race({ both: all([act('undo money'), act('void')]), late: sleep('1h') })
          yield* act('mail')
        })
        throw new Error('sold out')
      })
      yield* sleep('1d')
    },
    REFUND_FAILS,
  )
  await shop.runtime.advance('2h')
  shop.refused.clear()
  await shop.run.retry()
  await shop.runtime.advance('1d')
  assert.deepEqual([await shop.status(), shop.done], ['done', ['void', 'undo money', 'mail']])
})

for (const then of ['fails', 'continues as new'])
  test(`a failed child that is retried without its caller only compensates, although it then ${then}`, async t => {
    const shop = await sagaShop(
      t,
      function* ({ take, act, continueAsNew }) {
        yield* caught(() => take('pay'))
        yield* then === 'fails' ? act('ship') : continueAsNew(undefined)
      },
      { refuses: ['pay', 'undo pay', 'ship'], isChild: true },
    )
    shop.refused.delete('undo pay')
    shop.refused.delete('ship')
    await shop.runtime.engine.service.api.retry({ address: 'parent/o/order', resume: true })
    await shop.status()
    assert.deepEqual(shop.done, ['undo pay'])
    assertReplays(shop.runtime)
  })
