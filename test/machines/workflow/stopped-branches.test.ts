/** What a stop waits for, and what it undoes. The workflow model has the combinations. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Step, saga, sleep, step, undo } from '#runtime/index.ts'
import { getJson } from '#test/support/retry-fixture.ts'
import { type OrderBody, type OrderTools, startOrder } from '#test/support/stopped-orders.ts'

function* payThenUndo({ act }: OrderTools): Step<void> {
  const id = yield* act('charge')
  yield* undo(() => act(`refund ${id}`))
}

function* undoThenPay({ act }: OrderTools): Step<void> {
  yield* undo(() => act('refund'))
  yield* act('charge')
}

function* locked({ act }: OrderTools): Step<void> {
  try {
    yield* act('work')
  } finally {
    yield* act('unlock')
  }
}

function* failing({ fail }: OrderTools, cleanUp: () => Step<unknown>): Step<void> {
  try {
    yield* fail('ship')
  } finally {
    yield* cleanUp()
  }
}

interface Case {
  /** The call that is down when the cancellation arrives. */
  readonly at?: string
  readonly body: OrderBody
  readonly done: readonly string[]
  readonly status: string
  readonly problems?: readonly string[]
  readonly isHeld?: false
}

const FAILED = 'ship has failed'
const CASES: Readonly<Record<string, Case>> = {
  'one refund in finally': {
    at: 'refund',
    body: on => failing(on, () => on.act('refund')),
    done: ['refund'],
    status: FAILED,
  },
  'a lookup before a refund in finally': {
    at: 'lookup',
    body: on =>
      failing(on, function* () {
        yield* on.act(`refund ${yield* on.act('lookup')}`)
      }),
    done: ['lookup', 'refund lookup-id'],
    status: FAILED,
  },
  'an all in finally': {
    at: 'refund',
    body: on => failing(on, () => on.all([on.act('release'), on.act('refund')])),
    done: ['release', 'refund'],
    status: FAILED,
  },
  'a finally in a branch': {
    at: 'refund',
    body: on => on.all([failing(on, () => on.act('refund')), on.receive('GO')]),
    done: ['refund'],
    status: 'stopped',
  },
  'a sleep before a refund in finally': {
    body: on =>
      failing(on, function* () {
        yield* sleep('10m')
        yield* on.act('refund')
      }),
    done: ['refund'],
    status: FAILED,
  },
  'an unlock before the end': {
    at: 'unlock',
    *body(on) {
      let isPaid = false
      try {
        yield* locked(on)
        isPaid = true
        on.emit({ type: 'SHIPPED' })
      } finally {
        if (!isPaid) yield* on.act('refund')
      }
    },
    done: ['work', 'unlock'],
    status: 'done',
  },
  'an unlock before a shipment': {
    at: 'unlock',
    *body(on) {
      yield* undoThenPay(on)
      yield* locked(on)
      yield* on.act('ship')
    },
    done: ['charge', 'work', 'unlock', 'refund'],
    status: 'stopped',
  },
  'an unlock at the end of a saga': {
    at: 'unlock',
    body: on =>
      saga(function* () {
        yield* undoThenPay(on)
        yield* locked(on)
      }),
    done: ['charge', 'work', 'unlock', 'refund'],
    status: 'stopped',
  },
  'an unlock at the end of a run with undo': {
    at: 'unlock',
    *body(on) {
      yield* undoThenPay(on)
      yield* locked(on)
    },
    done: ['charge', 'work', 'unlock', 'refund'],
    status: 'stopped',
  },
  'an unlock before continueAsNew': {
    at: 'unlock',
    *body(on) {
      yield* locked(on)
      yield* on.continueAsNew(undefined)
    },
    done: ['work', 'unlock'],
    status: 'stopped',
  },
  'a refund in finally that sets a flag for an outer block': {
    at: 'refund',
    *body(on) {
      let isRefunded = false
      try {
        yield* failing(on, function* () {
          yield* on.act('refund')
          isRefunded = true
        })
      } finally {
        if (!isRefunded) yield* on.act('second refund')
      }
    },
    done: ['refund'],
    status: FAILED,
  },
  'a refund in finally, beside a task that bills': {
    at: 'refund',
    *body(on) {
      yield* on.begin(function* () {
        yield* sleep('1m')
        yield* on.act('bill')
      })
      yield* failing(on, () => on.act('refund'))
    },
    done: ['refund'],
    status: FAILED,
  },
  'a step before a receive in finally': {
    at: 'ask',
    body: on =>
      failing(on, function* () {
        yield* on.act('ask')
        yield* on.race({ answer: on.receive('GO'), late: sleep('1d') })
      }),
    done: ['ask'],
    status: 'stopped',
  },
  'a finally within one that waits for an event': {
    at: 'unlock',
    *body(on) {
      try {
        yield* locked(on)
        yield* on.act('ship')
      } finally {
        yield* on.receive('GO', { timeoutMs: '10m' })
        yield* on.act('refund')
      }
    },
    done: ['work', 'unlock', 'refund'],
    status: 'stopped',
  },
  'a fallback in catch': {
    at: 'other charge',
    *body({ act, fail }) {
      try {
        yield* fail('charge')
      } catch {
        yield* act('other charge')
        yield* act('ship')
      }
    },
    done: [],
    status: 'stopped',
    problems: ['inDoubt other charge'],
    isHeld: false,
  },
  'a refund in catch': {
    at: 'refund',
    *body({ act, fail }) {
      try {
        yield* fail('ship')
      } catch {
        yield* act('refund')
      }
    },
    done: [],
    status: 'stopped',
    problems: ['inDoubt refund'],
    isHeld: false,
  },
  "a loser's refund": {
    at: 'refund',
    *body(on) {
      function* book(): Step<void> {
        yield* undoThenPay(on)
        yield* on.receive('GO')
      }
      yield* on.race({ booked: book(), late: on.act('other hotel') })
    },
    done: ['charge', 'other hotel', 'refund'],
    status: 'stopped',
    isHeld: false,
  },
}

for (const [name, { at, body, done, status, problems = [], isHeld = true }] of Object.entries(CASES))
  test(`a cancellation meets ${name}, with a crash at each point`, async t => {
    for (const crashAt of [undefined, 0, 1, 2]) {
      const order = await startOrder(t, body, { down: at === undefined ? [] : [at] })
      if (crashAt === 0) await order.runtime.crash()
      const receipt = await order.run.cancel('the customer asked')
      if (crashAt === 1) await order.runtime.crash()
      await order.runtime.advance('2m')
      order.repair()
      if (crashAt === 2) await order.runtime.crash()
      assert.deepEqual(
        [await order.status(), order.done, await order.problems(), receipt.held === true],
        [status, done, problems, isHeld],
        `with a crash at ${crashAt}`,
      )
      assert.equal(
        order.logs.some(line => line.includes('came too late')),
        status === 'done',
      )
    }
  })

test('a mail in finally that always fails holds the refund, is listed, and is named by why', async t => {
  const order = await startOrder(
    t,
    function* (on) {
      yield* undoThenPay(on)
      yield* failing(on, () => on.act('mail'))
    },
    { down: ['mail'] },
  )
  await order.run.cancel('the customer asked')
  await order.runtime.advance('1h')
  assert.deepEqual([order.done, await order.problems()], [['charge'], ['retrying mail']])
  const { why } = await getJson(order.runtime, '/actors/order/o/why')
  assert.match(why.sentence, /mail.*; its cancellation waits for that$/)

  await order.run.settle('mail', { as: 'done', reason: 'sent by hand', result: 'mail-id' })
  assert.deepEqual([await order.status(), order.done], [FAILED, ['charge', 'refund']])
})

test('terminate does not wait for a finally block', async t => {
  const order = await startOrder(t, locked, { down: ['unlock'] })
  await order.run.cancel('the customer asked')
  await order.run.terminate('enough')
  assert.equal((await order.run.getSnapshot())?.status, 'stopped')
})

test('a retry of a run that has failed under a held cancellation stops it, and ships nothing', async t => {
  let isOutOfStock = true
  const order = await startOrder(
    t,
    function* ({ act, fail }) {
      try {
        yield* isOutOfStock ? fail('pack') : act('pack')
        yield* act('ship')
      } finally {
        yield* act('unlock')
      }
    },
    { down: ['unlock'] },
  )
  await order.run.cancel('the customer asked')
  order.repair()
  assert.equal(await order.status(), 'pack has failed')
  isOutOfStock = false
  await order.run.retry({ harmless: ['unlock'] })
  assert.equal(await order.status(), 'stopped')
  assert.ok(!order.done.includes('ship'), order.done.join())
})

test('a held stop keeps a run that will be undone from announcing a shipment', async t => {
  const order = await startOrder(
    t,
    function* (on) {
      yield* undoThenPay(on)
      yield* locked(on)
      on.emit({ type: 'SHIPPED' })
      order.done.push('announced')
    },
    { down: ['unlock'] },
  )
  await order.run.cancel('the customer asked')
  order.repair()
  assert.deepEqual([await order.status(), order.done], ['stopped', ['charge', 'work', 'unlock', 'refund']])
})

test('a branch that loses a race finishes its running finally block', async t => {
  const order = await startOrder(t, on => on.race({ work: locked(on), late: sleep('1m') }), {
    down: ['unlock'],
  })
  await order.runtime.advance('2m')
  order.repair()
  assert.deepEqual([await order.status(), order.done], ['done', ['work', 'unlock']])
  assert.ok(!order.logs.some(line => line.includes('outer finally')))
})

const LATE_RESULTS: Readonly<Record<string, OrderBody>> = {
  'a saga': on => saga(payThenUndo(on)),
  'a race in a saga': on =>
    saga(function* () {
      const { value } = yield* on.race({ id: on.act('charge'), late: sleep('1h') })
      yield* undo(() => on.act(`refund ${value}`))
    }),
  *'a run that has an undo'(on) {
    yield* undo(function* () {})
    yield* sleep(0)
    yield* payThenUndo(on)
  },
}

for (const [name, body] of Object.entries(LATE_RESULTS))
  test(`${name} that is canceled gets the result of its charge, and refunds it quietly`, async t => {
    const order = await startOrder(
      t,
      function* (on) {
        yield* body(on)
        yield* on.act('ship')
      },
      { slow: 'charge' },
    )
    await order.run.cancel('the customer asked')
    order.answer()
    assert.deepEqual(
      [
        await order.status(),
        order.done,
        await order.problems(),
        order.logs.filter(line => /shield|doubt/.test(line)),
      ],
      ['stopped', ['charge', 'refund charge-id'], [], []],
    )
  })

test('a late result that no undo follows is listed as in doubt', async t => {
  const order = await startOrder(
    t,
    on =>
      saga(function* () {
        yield* on.act('ship')
      }),
    { slow: 'ship' },
  )
  await order.run.cancel('the customer asked')
  order.answer()
  assert.deepEqual([await order.status(), await order.problems()], ['stopped', ['inDoubt ship']])
})

test('a step that a compensation covers gives a stopped saga no result', async t => {
  const order = await startOrder(
    t,
    on =>
      saga(function* () {
        yield* undoThenPay(on)
        order.done.push('went on')
      }),
    { slow: 'charge' },
  )
  await order.run.cancel('the customer asked')
  order.answer()
  assert.deepEqual([await order.status(), order.done], ['stopped', ['charge', 'refund']])
})

test('a saga whose first step hangs is stopped after that attempt, and the step is listed', async t => {
  const order = await startOrder(t, on => saga(payThenUndo(on)), { slow: 'charge' })
  await order.run.cancel('the customer asked')
  await order.runtime.advance('61s')
  assert.equal((await order.run.getSnapshot())?.status, 'stopped')
  assert.deepEqual(await order.problems(), ['inDoubt charge'])
})

test('a saga waits neither for a retry nor for a step that is elsewhere, and takes neither for a success', async t => {
  const approval = () => step('approve', ({ elsewhere }) => elsewhere(), { attemptMs: '7d' })
  for (const call of [approval, (on: OrderTools) => on.act('charge')]) {
    const order = await startOrder(
      t,
      on =>
        saga(function* () {
          yield* call(on)
          yield* undo(() => on.act('refund'))
        }),
      { down: ['charge'] },
    )
    await order.run.cancel('the customer asked')
    await order.runtime.advance(0)
    assert.deepEqual([(await order.run.getSnapshot())?.status, order.done], ['stopped', []])
  }
})

test('a time limit within a saga is on time', async t => {
  const order = await startOrder(t, on => saga(on.race({ paid: on.act('charge'), late: sleep('5s') })), {
    slow: 'charge',
  })
  await order.runtime.advance('5s')
  assert.equal((await order.run.getSnapshot())?.status, 'done')
})

test("a loser whose charge still runs is refunded once, after the charge and before the race's result", async t => {
  const order = await startOrder(
    t,
    function* (on) {
      yield* on.race({ paid: undoThenPay(on), other: on.receive('GO') })
      yield* on.act('next')
    },
    { slow: 'charge' },
  )
  await order.run.send({ type: 'GO' })
  order.answer()
  assert.deepEqual(
    [await order.status(), order.done, await order.problems(), order.logs],
    ['done', ['charge', 'refund', 'next'], [], []],
  )
})

test('a branch that fails in allSettled or race is undone, and its neighbor is not', async t => {
  const order = await startOrder(t, function* ({ act, fail, allSettled, race }) {
    function* book(what: string, isFull: boolean): Step<void> {
      yield* undo(() => act(`cancel ${what}`))
      yield* isFull ? fail(what) : act(what)
    }
    yield* allSettled([book('car', false), book('hotel', true)])
    try {
      yield* race({ train: book('train', true), late: sleep('1h') })
    } catch {}
  })
  assert.deepEqual([await order.status(), order.done], ['done', ['car', 'cancel hotel', 'cancel train']])
})

test('a shielded saga that loses a race finishes, also within another saga', async t => {
  const order = await startOrder(
    t,
    on => saga(on.race({ paid: on.shield(saga(undoThenPay(on))), late: sleep('1m') })),
    { down: ['charge'] },
  )
  await order.runtime.advance('2m')
  order.repair()
  assert.deepEqual([await order.status(), order.done], ['done', ['charge']])
})

test('a run replays its steps of format 12 by the earlier rules, and goes on by the new ones', async t => {
  let format = 12
  const order = await startOrder(
    t,
    function* (on) {
      function* book(): Step<void> {
        yield* undoThenPay(on)
        yield* sleep('1d')
      }
      for (const _ of [1, 2]) yield* on.race({ booked: book(), other: on.receive('GO') })
    },
    { format: () => format },
  )
  await order.run.send({ type: 'GO' })
  await order.runtime.advance('1m')
  format = 13
  await order.runtime.crash()
  await order.run.send({ type: 'GO' })
  assert.deepEqual([await order.status(), order.done], ['done', ['charge', 'charge', 'refund']])
})

function* loseRace(on: OrderTools): Step<void> {
  function* book(): Step<void> {
    yield* undoThenPay(on)
    yield* on.receive('GO')
  }
  yield* on.race({ booked: book(), late: sleep('1m') })
}

test('a run whose only undo was that of a loser still takes over the compensations of a later saga', async t => {
  const order = await startOrder(t, function* (on) {
    yield* loseRace(on)
    yield* saga(function* () {
      yield* undo(() => on.act('void'))
      yield* on.act('invoice')
    })
    yield* on.fail('ship')
  })
  assert.deepEqual([await order.status(), order.done], [FAILED, ['charge', 'refund', 'invoice', 'void']])
})

test('a run whose only undo was that of a loser still gets the result of its step', async t => {
  const began = Promise.withResolvers<void>()
  const invoice = Promise.withResolvers<string>()
  const order = await startOrder(t, function* (on) {
    yield* loseRace(on)
    const id = yield* step('invoice', () => {
      began.resolve()
      return invoice.promise
    })
    yield* undo(() => on.act(`void ${id}`))
  })
  await order.runtime.advance('1m')
  await began.promise
  await order.run.cancel('the customer asked')
  invoice.resolve('7')
  assert.deepEqual([await order.status(), order.done], ['stopped', ['charge', 'refund', 'void 7']])
})

test('a loser that runs from one finally block into another is reported, and sleep(0) stops it before', async t => {
  for (const hasSleep of [false, true]) {
    function* book(on: OrderTools): Step<void> {
      let isPaid = false
      try {
        yield* locked(on)
        if (hasSleep) yield* sleep(0)
        isPaid = true
      } finally {
        if (!isPaid) yield* on.act('refund')
      }
    }
    const order = await startOrder(t, on => on.race({ booked: book(on), late: sleep('1m') }), {
      down: ['unlock'],
    })
    await order.runtime.advance('2m')
    order.repair()
    await order.status()
    const isReported = order.logs.some(line => line.includes('an outer finally block ran as after a success'))
    assert.deepEqual([order.done.includes('refund'), isReported], [hasSleep, !hasSleep])
  }
})
