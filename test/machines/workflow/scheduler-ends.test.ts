/** What becomes of a run's tasks, mailbox and `finally` blocks when it returns or continues as new. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NonRetryableError, sleep, step, undo } from '#runtime/index.ts'
import { type OrderBody, startOrder } from '#test/support/stopped-orders.ts'

const PAID = { type: 'PAID', cents: 900 } as const

type Order = Awaited<ReturnType<typeof startOrder>>

async function letters({ runtime }: Order): Promise<string[]> {
  return (await Array.fromAsync(runtime.deadLetters.list())).map(({ error }) => error.message)
}

const LETTER = "order/o has ended before it received 'PAID'. If that is harmless, set unhandled: 'ignore'"

test('a run that returns waits for the first attempts of its tasks, and for nothing after them', async t => {
  const order = await startOrder(t, function* ({ act, all, begin }) {
    yield* begin(function* () {
      yield* act('receipt')
      yield* act('survey')
    })
    yield* begin(all([act('mail'), act('text')]))
  })
  assert.deepEqual(
    [await order.status(), order.done, await order.problems(), order.logs],
    ['done', ['receipt', 'mail', 'text'], [], []],
  )
})

test('the first attempt of a task keeps its signal, and is waited for at most attemptMs', async t => {
  const signals: AbortSignal[] = []
  const order = await startOrder(t, function* ({ begin }) {
    yield* begin(step('receipt', ({ signal }) => new Promise(() => signals.push(signal))))
  })
  await order.runtime.advance('59s')
  assert.deepEqual([(await order.run.getSnapshot())?.status, signals[0]?.aborted], ['active', false])
  await order.runtime.advance('2s')
  assert.deepEqual([(await order.run.getSnapshot())?.status, signals.length], ['done', 1])
})

test('a run that returns waits for no retry and no work elsewhere, and lists the calls in doubt', async t => {
  const order = await startOrder(
    t,
    function* ({ act, begin }) {
      yield* begin(act('earlier'))
      yield* sleep('1m')
      yield* begin(act('receipt'))
      yield* begin(step('print', ({ elsewhere }) => elsewhere(), { attemptMs: '7d' }))
    },
    { down: ['earlier', 'receipt'] },
  )
  await order.runtime.advance('1m')
  assert.equal((await order.run.getSnapshot())?.status, 'done')
  assert.deepEqual((await order.problems()).sort(), ['inDoubt earlier', 'inDoubt receipt'])
})

test('a task that the code stops makes no call', async t => {
  const order = await startOrder(t, function* ({ act, begin }) {
    const reminder = yield* begin(act('reminder'))
    reminder.stop()
  })
  assert.deepEqual([await order.status(), order.done], ['done', []])
})

const ENDS: Readonly<Record<string, OrderBody>> = {
  returns: () => sleep('1m'),
  *'fails and is undone'({ act, fail }) {
    yield* undo(() => act('refund'))
    yield* sleep('1m')
    yield* fail('ship')
  },
  *'has only let a task receive it'({ begin, receive }) {
    yield* begin(receive('PAID'))
    yield* sleep('1m')
  },
}

for (const [end, body] of Object.entries(ENDS))
  test(`an event becomes a dead letter if its run ${end}`, async t => {
    const order = await startOrder(t, body)
    await order.run.send(PAID)
    await order.runtime.crash()
    await order.status()
    assert.deepEqual(await letters(order), [LETTER])
  })

test('a cancellation makes a dead letter of a waiting event', async t => {
  const order = await startOrder(t, () => sleep('1d'))
  await order.run.send(PAID)
  await order.run.cancel('the customer asked')
  assert.deepEqual(await letters(order), [LETTER])
})

test('no letter is made with unhandled, for a caller, or for a run that a retry can resume', async t => {
  for (const unhandled of ['ignore', 'record'] as const) {
    const order = await startOrder(t, () => sleep('1m'), { unhandled })
    await order.run.send(PAID)
    assert.deepEqual([await order.status(), await letters(order), order.logs], ['done', [], []])
  }
  const called = await startOrder(t, () => sleep('10s'))
  const refused = assert.rejects(called.run.call(PAID), { code: 'NotHandled' })
  await called.status()
  await refused
  const failed = await startOrder(t, function* ({ fail }) {
    yield* sleep('1m')
    yield* fail('ship')
  })
  await failed.run.send(PAID)
  await failed.status()
  assert.deepEqual([await letters(called), await letters(failed)], [[], []])
})

test('an event that only a task has got reaches the next run, and one that code has read does not', async t => {
  const order = await startOrder(t, function* ({ act, begin, continueAsNew, race, receive }) {
    const payment = yield* begin(receive('PAID'))
    const { first } = yield* race({ payment, due: sleep('1m') })
    yield* first === 'payment' ? act('book') : sleep('1m')
    yield* continueAsNew(undefined)
  })
  await order.runtime.advance('90s')
  await order.run.send(PAID)
  await order.runtime.crash()
  await order.runtime.advance('10m')
  assert.deepEqual(order.done, ['book'])
})

test('a continueAsNew that would skip a finally block suspends the run, also if the block is in another branch', async t => {
  const bodies: OrderBody[] = [
    function* ({ act, continueAsNew }) {
      try {
        yield* sleep('1m')
        yield* continueAsNew(undefined)
      } finally {
        yield* act('unlock')
      }
    },
    function* ({ act, continueAsNew, race, receive }) {
      function* serve() {
        try {
          yield* receive('GO')
        } finally {
          yield* act('unlock')
        }
      }
      function* renew() {
        yield* sleep('1m')
        yield* continueAsNew(undefined)
      }
      yield* race({ served: serve(), renewed: renew() })
    },
  ]
  for (const body of bodies) {
    const order = await startOrder(t, body)
    await order.status()
    const [problem] = await order.runtime.problems()
    assert.equal(problem?.kind, 'suspended')
    assert.match(JSON.stringify(problem), /would skip a finally block: call it after the try statement/)
  }
})

test('a continueAsNew in a catch block before a finally is refused, but not one in that finally or beside a task', async t => {
  const RESTARTS: Readonly<Record<string, OrderBody>> = {
    *suspended({ continueAsNew }) {
      try {
        throw new Error('busy')
      } catch {
        yield* sleep('40m')
        yield* continueAsNew(undefined)
      } finally {
        yield* sleep('1s')
      }
    },
    *inFinally({ continueAsNew }) {
      try {
        yield* sleep('40m')
      } finally {
        yield* continueAsNew(undefined)
      }
    },
    *besideTask({ act, begin, continueAsNew }) {
      yield* begin(function* () {
        try {
          yield* sleep('1d')
        } finally {
          yield* act('unlock')
        }
      })
      yield* sleep('40m')
      yield* continueAsNew(undefined)
    },
  }
  for (const [name, body] of Object.entries(RESTARTS)) {
    const order = await startOrder(t, body)
    await order.status()
    assert.equal((await order.problems()).length, name === 'suspended' ? 1 : 0, name)
  }
})

test('a cancellation that finds a run waiting for its tasks is held, and comes too late', async t => {
  const order = await startOrder(
    t,
    function* ({ act, begin }) {
      yield* undo(() => act('refund'))
      yield* begin(act('receipt'))
    },
    { slow: 'receipt' },
  )
  const { held } = await order.run.cancel('the customer asked')
  order.answer()
  assert.deepEqual([held, await order.status(), order.done], [true, 'done', ['receipt']])
})

test('a call that only a task has got fails at continueAsNew, and does not reach the next run', async t => {
  const order = await startOrder(t, function* ({ act, begin, continueAsNew, receive }) {
    if (yield* receive('PAID', { timeoutMs: 0 })) return yield* act('book')
    yield* begin(receive('PAID'))
    yield* sleep('10s')
    yield* continueAsNew(undefined)
  })
  const refused = assert.rejects(order.run.call(PAID), { code: 'NotHandled' })
  await order.runtime.advance('1m')
  await refused
  assert.deepEqual(order.done, [])
})

test('an event that only a task has got makes one letter, although a retry ends the run a second time', async t => {
  let isDown = true
  const order = await startOrder(t, function* ({ begin, fail, receive }) {
    yield* begin(receive('PAID'))
    yield* undo(() =>
      step('refund', () => {
        if (isDown) throw new NonRetryableError('the account is closed')
      }),
    )
    yield* sleep('1m')
    yield* fail('ship')
  })
  await order.run.send(PAID)
  await order.status()
  isDown = false
  await order.run.retry()
  assert.deepEqual([await order.status(), await letters(order)], ['ship has failed', [LETTER]])
})
