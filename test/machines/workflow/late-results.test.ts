/** A stopped saga gets a late result only as far as it needs that result for an `undo`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Step, saga, sleep, undo } from '#runtime/index.ts'
import { type OrderTools, startOrder } from '#test/support/stopped-orders.ts'

type Booking = (on: OrderTools, book: () => void) => Step<unknown>

function* pay({ act }: OrderTools): Step<void> {
  yield* undo(() => act('refund'))
  yield* act('charge')
}

/** Each saga calls `book` after its slow step `confirm`, and after any `undo` for that step. */
const BOOKINGS: Readonly<Record<string, { saga: Booking; undone: string[]; problems?: string[] }>> = {
  'no undo follows': {
    *saga(on, book) {
      yield* pay(on)
      yield* on.act('confirm')
      book()
    },
    undone: ['refund'],
    problems: ['inDoubt confirm'],
  },
  'two undos follow': {
    *saga(on, book) {
      yield* pay(on)
      const id = yield* on.act('confirm')
      yield* undo(() => on.act(`revoke ${id}`))
      yield* undo(() => on.act(`apologize for ${id}`))
      book()
    },
    undone: ['apologize for confirm-id', 'revoke confirm-id', 'refund'],
  },
  'the step is in a race': {
    *saga(on, book) {
      yield* pay(on)
      if ((yield* on.race({ id: on.act('confirm'), late: sleep('1h') })).first === 'id') book()
    },
    undone: ['refund'],
    problems: ['inDoubt confirm'],
  },
  'the step is in a branch with code': {
    *saga(on, book) {
      function* confirm(): Step<void> {
        yield* on.act('confirm')
        book()
      }
      yield* pay(on)
      yield* on.all([confirm()])
    },
    undone: ['refund'],
    problems: ['inDoubt confirm'],
  },
  'a task is stopped next': {
    *saga(on, book) {
      const reminder = yield* on.begin(sleep('1d'))
      yield* pay(on)
      yield* on.act('confirm')
      book()
      yield* reminder.stop()
    },
    undone: ['refund'],
    problems: ['inDoubt confirm'],
  },
  'the step is in a task': {
    *saga(on, book) {
      yield* pay(on)
      yield* yield* on.begin(function* () {
        yield* on.act('confirm')
        book()
      })
    },
    undone: ['refund'],
    problems: ['inDoubt confirm'],
  },
  'a finally block with a step comes between': {
    *saga(on, book) {
      yield* pay(on)
      try {
        yield* on.act('confirm')
      } finally {
        yield* on.shield(on.act('unlock'))
      }
      book()
    },
    undone: ['unlock', 'refund'],
    problems: ['inDoubt confirm'],
  },
  'the undo follows a branch that has returned': {
    *saga(on, book) {
      function* confirm(): Step<string> {
        return yield* on.act('confirm')
      }
      yield* pay(on)
      const [id] = yield* on.all([confirm()])
      yield* undo(() => on.act(`revoke ${id}`))
      book()
    },
    undone: ['revoke confirm-id', 'refund'],
  },
  'an event is emitted next': {
    *saga(on, book) {
      yield* pay(on)
      yield* on.act('confirm')
      book()
      on.emit({ type: 'SHIPPED' })
    },
    undone: ['refund'],
    problems: ['inDoubt confirm'],
  },
}

for (const [name, { saga: booking, undone, problems = [] }] of Object.entries(BOOKINGS))
  test(`a saga that loses a race runs no further than to its undo with a late result, if ${name}`, async t => {
    const order = await startOrder(
      t,
      function* (on) {
        let isBooked = false
        const book = () => {
          isBooked = true
        }
        yield* on.race({ booked: saga(booking(on, book)), other: on.receive('GO') })
        yield* sleep('1m')
        yield* on.act(isBooked ? 'ship' : 'decline')
      },
      { slow: 'confirm' },
    )
    await order.run.send({ type: 'GO' })
    order.answer()
    await order.runtime.advance('1s')
    // The replay must halt the code at the same place.
    await order.runtime.crash()
    assert.deepEqual(
      [await order.status(), order.done, await order.problems()],
      ['done', ['charge', 'confirm', ...undone, 'decline'], problems],
    )
  })

test('a variable that is set after a late result does not make an outer finally block skip its refund', async t => {
  const order = await startOrder(
    t,
    function* ({ act }) {
      let isShipped = false
      try {
        yield* saga(function* () {
          yield* act('ship')
          isShipped = true
        })
      } finally {
        if (!isShipped) yield* act('refund')
      }
    },
    { slow: 'ship' },
  )
  await order.run.cancel('the customer asked')
  order.answer()
  assert.deepEqual([await order.status(), order.done], ['stopped', ['ship', 'refund']])
})

test('an error after a late result does not turn a cancellation into a failure, and keeps the undo before it', async t => {
  function* check({ act }: OrderTools): Step<void> {
    const id = yield* act('charge')
    yield* undo(() => act(`refund ${id}`))
    throw new Error('the amount is wrong')
  }
  for (const body of [check, (on: OrderTools) => on.all([check(on)])]) {
    const order = await startOrder(t, on => saga<unknown>(body(on)), { slow: 'charge' })
    await order.run.cancel('the customer asked')
    order.answer()
    assert.deepEqual(
      [await order.status(), order.done, await order.problems(), order.logs],
      ['stopped', ['charge', 'refund charge-id'], [], []],
    )
  }
})

test("an error after the first attempt of a task's call does not fail a run that has returned", async t => {
  const order = await startOrder(
    t,
    function* ({ act, begin }) {
      yield* begin(function* () {
        yield* act('mail')
        throw new Error('the mail has bounced')
      })
    },
    { slow: 'mail' },
  )
  order.answer()
  assert.deepEqual([await order.status(), order.done], ['done', ['mail']])
})

test('a cancellation names a call that a compensation covers only in its receipt, and not in the log', async t => {
  for (const options of [{ slow: 'charge' }, { down: ['charge'] }]) {
    const order = await startOrder(t, on => saga(pay(on)), options)
    const { dropped } = await order.run.cancel('the customer asked')
    order.answer()
    assert.deepEqual(
      [
        await order.status(),
        order.done.at(-1),
        dropped?.map(({ call }) => call),
        order.logs.filter(line => line.includes('dropped')),
      ],
      ['stopped', 'refund', ['charge'], []],
    )
  }
})
