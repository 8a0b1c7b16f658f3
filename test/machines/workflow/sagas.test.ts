/** What a saga undoes, and when. The workflow model has the combinations, and compensations-sagas.test.ts the retries. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { saga, sleep, step, undo } from '#runtime/index.ts'
import { gate } from '#test/support/engine-fixture.ts'
import { getJson } from '#test/support/retry-fixture.ts'
import { caught, sagaShop } from '#test/support/saga-shop.ts'

test('a saga that throws is undone newest first, before its error is caught, and is no problem', async t => {
  const shop = await sagaShop(t, function* ({ act, take }) {
    try {
      yield* saga(function* () {
        yield* take('stock')
        yield* saga(take('money'))
        throw new Error('sold out')
      })
    } catch (error) {
      yield* act((error as Error).message)
    }
  })
  assert.deepEqual(shop.done, ['stock', 'money', 'undo money', 'undo stock', 'sold out'])
  assert.deepEqual([await shop.status(), await shop.problems(), shop.logs], ['done', [], []])
})

test('compensations that a saga has passed on keep their place among those that were added beside it', async t => {
  const shop = await sagaShop(t, function* ({ take, all }) {
    function* first() {
      yield* take('stock')
      yield* sleep('2s')
    }
    function* second() {
      yield* sleep('1s')
      yield* take('money')
    }
    yield* all([saga(first), second()])
    throw new Error('bounced')
  })
  assert.deepEqual(shop.done, ['stock', 'money', 'undo money', 'undo stock'])
})

test('the compensations of a saga that returns are dropped, until the run has one of its own', async t => {
  const shop = await sagaShop(t, function* ({ take }) {
    yield* saga(take('a'))
    yield* take('b')
    yield* saga(take('c'))
    throw new Error('bounced')
  })
  assert.deepEqual(shop.done, ['a', 'b', 'c', 'undo c', 'undo b'])
})

for (const isSaga of [true, false])
  test(`a branch that loses a race is undone ${isSaga ? 'as a saga' : 'without a saga'}`, async t => {
    const shop = await sagaShop(t, function* ({ take, race, all }) {
      function* buy() {
        yield* all([take('money')])
        yield* sleep('1d')
      }
      for (const _ of [1, 2]) yield* saga(race({ bought: isSaga ? saga(buy) : buy(), late: sleep('1s') }))
    })
    assert.deepEqual([shop.done, shop.logs], [['money', 'undo money', 'money', 'undo money'], []])
  })

test('a branch that has failed in an all warns once if the code catches the error and succeeds', async t => {
  const shop = await sagaShop(t, function* ({ take, all }) {
    function* buy() {
      yield* take('money')
      throw new Error('sold out')
    }
    try {
      yield* all([buy()])
    } catch {}
  })
  assert.deepEqual(shop.done, ['money'])
  assert.match(shop.logs.join('\n'), /^[^\n]*saga of its own$/)
})

test('a cancellation ends the tasks of a saga, undoes it, and then runs the finally block around it', async t => {
  const shop = await sagaShop(t, function* ({ act, take, begin }) {
    function* guarded(work: ReturnType<typeof sleep>, last: string) {
      try {
        yield* work
      } finally {
        yield* act(last)
      }
    }
    yield* guarded(
      saga(function* () {
        yield* begin(function* () {
          yield* guarded(sleep('1d'), 'task')
        })
        yield* take('money')
        yield* sleep('1d')
      }),
      'outer',
    )
  })
  await shop.run.cancel('a test')
  assert.equal(await shop.status(), 'stopped')
  assert.deepEqual(shop.done, ['money', 'task', 'undo money', 'outer'])
})

test('compensations wait for the stopped calls of their saga, and for no others', async t => {
  const [inner, outer] = [gate(), gate()]
  t.after(() => outer.open())
  const shop = await sagaShop(
    t,
    function* ({ take, race }) {
      yield* take('stock')
      yield* race({ slow: step('outer', () => outer.opened, { attemptMs: '1d' }), late: sleep('1s') })
      const paid = saga(function* () {
        yield* take('money')
        yield* step('inner', () => inner.opened, { attemptMs: '1d' })
      })
      yield* race({ paid, late: sleep('1s') })
    },
    { activityWaitMs: 0, skipTime: false },
  )
  assert.deepEqual(shop.done, ['stock', 'money'])
  inner.open()
  await shop.run.output()
  assert.deepEqual(shop.done, ['stock', 'money', 'undo money'])
})

test('a bug in a saga suspends the run before a catch sees it, and the fix alone resumes it', async t => {
  let isFixed = false
  const shop = await sagaShop(t, function* ({ act, take }) {
    yield* caught(function* () {
      yield* take('money')
      if (!isFixed) throw new TypeError('a typo')
      yield* act('ship')
    })
  })
  assert.deepEqual(shop.done, ['money'])
  isFixed = true
  await shop.runtime.crash()
  assert.equal(await shop.status(), 'done')
  assert.deepEqual(shop.done, ['money', 'ship'])
})

test('continueAsNew within a saga, and a body that is no generator, are mistakes', async t => {
  const restarting = await sagaShop(t, function* ({ continueAsNew }) {
    yield* sleep('1s')
    yield* caught(() => continueAsNew(undefined))
  })
  assert.match(
    JSON.stringify(await getJson(restarting.runtime, '/problems')),
    /continueAsNew was called within a saga/,
  )
  const awaiting = await sagaShop(t, function* () {
    yield* sleep('1s')
    yield* saga((async () => {}) as never)
  })
  assert.match(
    JSON.stringify(await getJson(awaiting.runtime, '/problems')),
    /saga: expected a generator function/,
  )
})

test('a saga can be put around one branch of a waiting run', async t => {
  let isDeployed = false
  const shop = await sagaShop(t, function* ({ act, take, all, race }) {
    yield* all([isDeployed ? saga(take('a')) : take('a'), act('b')])
    yield* race({ first: act('c'), second: act('d') })
    function* buy() {
      yield* take('money')
      yield* sleep('1d')
    }
    yield* isDeployed ? saga(buy) : buy()
  })
  isDeployed = true
  await shop.runtime.crash()
  shop.done.length = 0
  await shop.run.cancel('a test')
  assert.equal(await shop.status(), 'stopped')
  assert.deepEqual(shop.done, ['undo money'])
})

test('in a test, a compensation misses what an earlier step wrote to a variable, as it would after a restart', async t => {
  const seen: unknown[] = []
  await sagaShop(t, () =>
    caught(function* () {
      let written: string | undefined
      let returned: string | undefined
      yield* undo(() => step('refund', () => seen.push(written, returned)))
      returned = yield* step('charge', () => {
        written = 'ch-1'
        return written
      })
      throw new Error('sold out')
    }),
  )
  assert.deepEqual(seen, [undefined, 'ch-1'])
})

test('the log of a failed compensation is also true of a run that has ended with it', async t => {
  const shop = await sagaShop(
    t,
    function* ({ take }) {
      yield* saga(take('money'))
    },
    { refuses: ['money', 'undo money'] },
  )
  assert.equal(await shop.status(), 'CompensationFailed')
  assert.match(
    shop.logs.join('\n'),
    /a saga has failed: the run cannot succeed until that compensation succeeds/,
  )
})

test('a task ends with its saga, also if beginning the task is the whole body', async t => {
  const shop = await sagaShop(t, function* ({ act, begin }) {
    function* remind() {
      yield* sleep('1s')
      yield* act('remind')
    }
    yield* saga(begin(remind()))
    yield* sleep('2s')
    yield* act('ship')
  })
  assert.deepEqual(shop.done, ['ship'])
})
