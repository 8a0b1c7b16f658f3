import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setup } from 'xstate'
import { z } from 'zod'
import { defineMachine, defineStore, defineWorkflow, each, ref, starts } from '#runtime/index.ts'
import { getJson, Outside, retryAll, runtimeFor } from '#test/support/retry-fixture.ts'
import { until } from '#test/support/until.ts'

const RESUMED = { applied: 1, left: 0, reason: undefined }

function fulfilment(outside: Outside) {
  return defineWorkflow({
    type: 'fulfil',
    version: '1',
    actors: { act: outside.activity() },
    *run({ act }, item: string) {
      return [yield* act(`charge ${item}`), yield* act(`ship ${item}`)]
    },
  })
}

function throwFirstFailure<Value>(results: PromiseSettledResult<Value>[]): Value[] {
  return results.map(result => {
    if (result.status === 'rejected') throw result.reason
    return result.value
  })
}

test('a child continues at its failed step, under the same key, however often it fails', async t => {
  const outside = new Outside()
  const fulfil = fulfilment(outside)
  const middle = defineWorkflow({
    type: 'middle',
    actors: { fulfil },
    *run({ fulfil }) {
      return yield* fulfil('tea')
    },
  })
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { middle },
    *run({ middle }) {
      return yield* middle()
    },
  })
  const runtime = runtimeFor(t, [order])
  const handle = runtime.actor(order, 'o')
  outside.down.add('ship tea')
  await handle.start(undefined, { until: 'done' })
  assert.deepEqual(await getJson(runtime, '/actors/order/o/retry-preview'), { ok: true, resumes: true })
  assert.deepEqual(await retryAll(runtime, order), RESUMED)
  await assert.rejects(handle.output(), /the service is down/)
  await runtime.crash()
  outside.repair()
  assert.deepEqual(await retryAll(runtime, order), RESUMED)
  assert.deepEqual(await handle.output(), ['did charge tea', 'did ship tea'])
  assert.equal(outside.keysOf('charge tea').length, 1)
  assert.deepEqual([outside.keysOf('ship tea').length, new Set(outside.keysOf('ship tea')).size], [3, 1])
})

test('the other branches of an all continue: finished ones are kept, unanswered ones keep their keys', async t => {
  const outside = new Outside()
  const fulfil = fulfilment(outside)
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    types: { events: {} as { type: 'GO' } },
    actors: { act: outside.activity(), fulfil },
    *run({ act, fulfil, all, receive }) {
      function* late() {
        yield* receive('GO')
        return yield* act('mail')
      }
      return yield* all([act('book'), act('pay'), fulfil('tea'), fulfil('milk'), late()])
    },
  })
  const runtime = runtimeFor(t, [order])
  const handle = runtime.actor(order, 'o')
  outside.down.add('mail')
  outside.silent.add('pay').add('ship milk')
  await handle.start()
  await until(() => outside.done.length >= 6 || undefined)
  await handle.waitFor(({ value }) => Object.keys(value).length === 3)
  await handle.ask({ type: 'GO' }, { until: 'done' })
  outside.repair()
  assert.deepEqual(await retryAll(runtime, order), RESUMED)
  assert.deepEqual((await handle.output()).flat(), [
    'did book',
    'did pay',
    'did charge tea',
    'did ship tea',
    'did charge milk',
    'did ship milk',
    'did mail',
  ])
  assert.deepEqual(outside.done, [
    'book',
    'charge milk',
    'charge tea',
    'mail',
    'pay',
    'ship milk',
    'ship tea',
  ])
  assert.deepEqual(
    ['book', 'pay', 'charge milk', 'ship milk'].map(one => outside.keysOf(one).length),
    [1, 2, 1, 2],
  )
})

for (const kind of ['activities', 'children', 'machines', 'started actors'])
  test(`of an each over ${kind}, only the failed items run again, within its concurrency`, async t => {
    const outside = new Outside()
    const fulfil = fulfilment(outside)
    const act = outside.activity()
    const machine = setup({
      types: { input: '', context: {} as { item: string } },
      actors: { act },
    }).createMachine({
      context: ({ input }) => ({ item: input }),
      initial: 'charging',
      states: {
        charging: {
          invoke: { src: 'act', input: ({ context }) => `charge ${context.item}`, onDone: 'shipping' },
        },
        shipping: { invoke: { src: 'act', input: ({ context }) => `ship ${context.item}`, onDone: 'done' } },
        done: { type: 'final' },
      },
    })
    const items = ['a', 'b', 'c', 'd', 'e', 'f', 'g']
    const [logic, inputs] = {
      activities: [act, items.map(item => `ship ${item}`)],
      children: [fulfil, items],
      machines: [machine, items],
      'started actors': [starts(fulfil), items.map(key => ({ key, input: key }))],
    }[kind] as [typeof act, string[]]
    const order = defineWorkflow({
      type: 'order',
      version: '1',
      actors: { every: each(logic, { concurrency: 2 }) },
      *run({ every }) {
        return throwFirstFailure(yield* every(inputs)).length
      },
    })
    const runtime = runtimeFor(t, [order, fulfil])
    const handle = runtime.actor(order, 'o')
    for (const item of ['a', 'b', 'c', 'e']) outside.down.add(`ship ${item}`)
    await handle.start(undefined, { until: 'done' })
    // Now the last item to end is one that fails.
    outside.repair()
    outside.down.add('ship e').add('ship b')
    assert.deepEqual(await retryAll(runtime, order), RESUMED)
    await assert.rejects(handle.output(), /the service is down/)
    outside.repair()
    assert.deepEqual(await retryAll(runtime, order), RESUMED)
    assert.equal(await handle.output(), 7)
    assert.deepEqual(
      items.map(item => outside.keysOf(`ship ${item}`).length),
      [2, 3, 2, 1, 3, 1, 1],
    )
    assert.deepEqual(
      items.map(item => new Set(outside.keysOf(`ship ${item}`)).size),
      [1, 1, 1, 1, 1, 1, 1],
    )
    assert.ok(items.every(item => outside.keysOf(`charge ${item}`).length <= 1))
    assert.equal(outside.runningMax, 2)
  })

test('an actor that was started by another is resumed with its starter, and not alone', async t => {
  const outside = new Outside()
  const fulfil = fulfilment(outside)
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { fulfil: starts(fulfil) },
    *run({ fulfil }) {
      return yield* fulfil({ key: 'f', input: 'tea' })
    },
  })
  const runtime = runtimeFor(t, [order, fulfil])
  outside.down.add('ship tea')
  await runtime.actor(order, 'o').start(undefined, { until: 'done' })
  outside.repair()
  assert.match(
    (await retryAll(runtime, fulfil)).reason!,
    /order\/o has started it, and was told of the failure/,
  )
  assert.deepEqual(await retryAll(runtime, order), RESUMED)
  assert.deepEqual(await runtime.actor(order, 'o').output(), ['did charge tea', 'did ship tea'])
  assert.equal(outside.keysOf('charge tea').length, 1)
})

test('a started actor is resumed also if its error reached its starter in quarantine', async t => {
  const outside = new Outside()
  const fulfil = defineWorkflow({
    type: 'fulfil',
    version: '1',
    actors: { act: outside.activity() },
    *run({ act, sleep }) {
      yield* sleep('1h')
      return yield* act('ship')
    },
  })
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { fulfil: starts(fulfil) },
    *run({ fulfil }) {
      return yield* fulfil({ key: 'f', input: undefined })
    },
  })
  const runtime = runtimeFor(t, [order, fulfil])
  const handle = runtime.actor(order, 'o')
  outside.down.add('ship')
  await handle.start()
  await handle.quarantine('a test')
  await runtime.advance('2h')
  await handle.release()
  await assert.rejects(handle.output(), /the service is down/)
  outside.repair()
  assert.deepEqual(await retryAll(runtime, order), RESUMED)
  assert.equal(await handle.output(), 'did ship')
})

const stock = defineStore({
  type: 'stock',
  version: '1',
  create: () => undefined,
  store: { context: { taken: 0 }, on: { take: ({ taken }) => ({ taken: taken + 1 }) } },
})

for (const [name, where, reason] of [
  ['a refund', 'root', /'act\.\d' had succeeded after the failure, in entry 4/],
  ['a refund', 'child', /in its child 'saga', 'act\.\d' had succeeded after the failure/],
  ['a refund', 'started actor', /saga\/s cannot be resumed: 'act\.\d' had succeeded after the failure/],
  ['a step whose error was ignored', 'root', /began after the failure, and may have taken effect/],
  ['a message', 'root', /'take' was sent to stock\/tea after the failure/],
] as const)
  test(`an actor is left, with the reason, after ${name} in the ${where}`, async t => {
    const outside = new Outside()
    const saga = defineWorkflow({
      type: 'saga',
      version: '1',
      actors: { act: outside.activity() },
      *run({ act, sendTo }) {
        yield* act('charge')
        try {
          yield* act('ship')
        } catch (error) {
          if (name === 'a message') sendTo(ref('stock', 'tea'), { type: 'take' })
          else if (name === 'a refund') yield* act('refund')
          else
            try {
              yield* act('notify')
            } catch {}
          throw error
        }
      },
    })
    const parent = defineWorkflow({
      type: 'order',
      version: '1',
      actors: { saga, started: starts(saga) },
      *run({ saga, started }) {
        yield* where === 'child' ? saga() : started({ key: 's', input: undefined })
      },
    })
    const root = (where === 'root' ? saga : parent) as typeof saga
    const runtime = runtimeFor(t, [parent, saga, stock])
    outside.down.add('ship').add('notify')
    const { snapshot } = await runtime.actor(root, 'o').start(undefined, { until: 'done' })
    const attempts = outside.attempts.length
    outside.repair()
    const preview = await getJson(runtime, `/actors/${root.type}/o/retry-preview`)
    const counts = await retryAll(runtime, root)
    assert.deepEqual([preview.resumes, counts.applied, counts.left], [false, 0, 1])
    assert.match(preview.reason, reason)
    assert.ok(counts.reason!.includes(preview.reason))
    assert.equal((await runtime.actor(root, 'o').getSnapshot())!.seq, snapshot.seq)
    assert.equal(outside.attempts.length, attempts)
  })

test('a sibling that has compensated for its stop keeps the whole tree from being resumed', async t => {
  const outside = new Outside()
  const act = outside.activity()
  const seat = defineWorkflow({
    type: 'seat',
    actors: { act },
    *run({ act, sleep }) {
      try {
        yield* act('reserve')
        yield* sleep('1d')
      } finally {
        yield* act('release')
      }
    },
  })
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { act, seat },
    *run({ act, seat, all, sleep }) {
      yield* all([
        seat(),
        (function* () {
          yield* sleep('1h')
          yield* act('pay')
        })(),
      ])
    },
  })
  const runtime = runtimeFor(t, [order])
  outside.down.add('pay')
  await runtime.actor(order, 'o').start()
  await runtime.advance('2h')
  outside.repair()
  assert.match(
    (await retryAll(runtime, order)).reason!,
    /in its child 'seat', 'act\.\d' had succeeded after the failure/,
  )
  assert.deepEqual(outside.done, ['release', 'reserve'])
})

test('a compensation that failed is resumed, and the step that it undoes is not', async t => {
  const outside = new Outside()
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { act: outside.activity() },
    *run({ act }) {
      try {
        yield* act('ship')
      } catch (error) {
        yield* act('refund')
        throw error
      }
    },
  })
  const runtime = runtimeFor(t, [order])
  outside.down.add('ship').add('refund')
  await runtime.actor(order, 'o').start(undefined, { until: 'done' })
  outside.repair()
  assert.deepEqual(await retryAll(runtime, order), RESUMED)
  await assert.rejects(runtime.actor(order, 'o').output())
  assert.equal((await retryAll(runtime, order)).left, 1)
  assert.deepEqual(outside.done, ['refund'])
})

test('an actor is left if an activity that runs at most once has an unknown outcome', async t => {
  const outside = new Outside()
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { act: outside.activity(), once: outside.activity({ once: true }) },
    *run({ act, once, all, sleep }) {
      function* failing() {
        yield* sleep(1)
        yield* act('ship')
      }
      yield* all([failing(), once('print')])
    },
  })
  const runtime = runtimeFor(t, [order])
  outside.down.add('ship')
  outside.silent.add('print')
  await runtime.actor(order, 'o').start()
  await until(() => outside.done.length > 0 || undefined)
  await runtime.advance(1)
  await assert.rejects(runtime.actor(order, 'o').output())
  assert.match(
    (await retryAll(runtime, order)).reason!,
    /'once' runs at most once, and may have taken effect/,
  )
})

test('an actor is left if an activity that runs at most once has thrown, since it may have acted before', async t => {
  const outside = new Outside()
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { once: outside.activity({ once: true }) },
    *run({ once }) {
      yield* once('print')
    },
  })
  const runtime = runtimeFor(t, [order])
  outside.down.add('print')
  await runtime.actor(order, 'o').start()
  await assert.rejects(runtime.actor(order, 'o').output())
  outside.down.clear()
  assert.match((await retryAll(runtime, order)).reason!, /'once' runs at most once/)
  assert.deepEqual(outside.done, [])
})

test('events that came while a workflow was failing are there after the retry, parsed once', async t => {
  const outside = new Outside()
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    events: { TIP: z.object({ euros: z.number().transform(euros => euros * 100) }) },
    actors: { act: outside.activity() },
    *run({ act, receive, sleep }) {
      try {
        yield* act('ship')
      } catch (error) {
        yield* sleep('1h')
        throw error
      }
      return [(yield* receive('TIP')).euros, (yield* receive('TIP')).euros]
    },
  })
  const runtime = runtimeFor(t, [order])
  const handle = runtime.actor(order, 'o')
  outside.down.add('ship')
  await handle.start(undefined, { until: 'sleep' })
  await handle.send({ type: 'TIP', euros: 1 }, { id: 'first' })
  await runtime.advance('1h')
  await handle.send({ type: 'TIP', euros: 2 })
  outside.repair()
  assert.deepEqual(await retryAll(runtime, order), RESUMED)
  assert.deepEqual(await handle.output(), [100, 200])
  assert.equal((await handle.send({ type: 'TIP', euros: 1 }, { id: 'first' })).duplicate, true)
})

test('a child that failed in its first step begins again', async t => {
  let isWrong = true
  const child = defineWorkflow({
    type: 'child',
    *run({ all }, cents: number) {
      yield* all([])
      return isWrong ? assert.fail('a bug') : cents
    },
  })
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { child },
    *run({ child }) {
      return yield* child(900)
    },
  })
  const runtime = runtimeFor(t, [order], { isCodeChanged: true })
  await runtime.actor(order, 'o').start(undefined, { until: 'done' })
  assert.match((await retryAll(runtime, order)).reason!, /its code still fails there/)
  isWrong = false
  assert.deepEqual(await retryAll(runtime, order), RESUMED)
  assert.equal(await runtime.actor(order, 'o').output(), 900)
})

test('two operators who retry at once resume an actor once', async t => {
  const outside = new Outside()
  const fulfil = fulfilment(outside)
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { fulfil },
    *run({ fulfil }) {
      return yield* fulfil('tea')
    },
  })
  const runtime = runtimeFor(t, [order])
  outside.down.add('ship tea')
  await runtime.actor(order, 'o').start(undefined, { until: 'done' })
  outside.repair()
  const counts = await Promise.all([retryAll(runtime, order), retryAll(runtime, order)])
  await runtime.actor(order, 'o').output()
  assert.equal(counts[0].applied + counts[1].applied, 1)
  assert.equal(outside.keysOf('ship tea').length, 2)
})

test('a call whose caller got an error is not delivered by the retry, and its id is free', async t => {
  const outside = new Outside()
  const till = defineWorkflow({
    type: 'till',
    version: '1',
    types: { events: {} as { type: 'PAY'; what: string } | { type: 'GO' | 'NOTE' } },
    actors: { act: outside.activity() },
    *run({ act, receive, reply }) {
      for (;;) {
        const event = yield* receive('PAY')
        yield* receive('GO')
        reply(event, yield* act(event.what))
      }
    },
  })
  const runtime = runtimeFor(t, [till])
  const handle = runtime.actor(till, 't')
  const pay = (what: string) => handle.call({ type: 'PAY', what }, { id: what })
  outside.down.add('received')
  await handle.start()
  const failed = ['received', 'waiting'].map(what => assert.rejects(pay(what), { code: 'NotHandled' }))
  // These move the ids of the calls out of the record.
  for (let count = 0; count < 70; count++) await handle.send({ type: 'NOTE' }, { id: `note-${count}` })
  for (const _ of failed) await handle.send({ type: 'GO' })
  await Promise.all(failed)
  outside.repair()
  assert.deepEqual(await retryAll(runtime, till), RESUMED)
  assert.equal(await pay('received'), 'did received')
  await runtime.crash()
  assert.deepEqual([outside.done, (await handle.getSnapshot())!.hasTag('PAY')], [['received'], true])
  assert.equal(await pay('waiting'), 'did waiting')
  assert.deepEqual(outside.done, ['received', 'waiting'])
})

test('an actor is left if it has replied to a call after the failure', async t => {
  const outside = new Outside()
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    types: { events: {} as { type: 'PAY' } },
    actors: { act: outside.activity() },
    *run({ act, receive, reply }) {
      const event = yield* receive('PAY')
      try {
        yield* act('charge')
      } catch (error) {
        reply(event, 'not charged')
        throw error
      }
    },
  })
  const runtime = runtimeFor(t, [order])
  outside.down.add('charge')
  await runtime.actor(order, 'o').start()
  assert.equal(await runtime.actor(order, 'o').call({ type: 'PAY' }, { id: 'pay' }), 'not charged')
  outside.repair()
  assert.match((await retryAll(runtime, order)).reason!, /replied to the call 'pay' after the failure/)
})

test('an actor is left if a custom action has run when the failure stopped its sibling', async t => {
  const outside = new Outside()
  const machine = setup({ actions: { release() {} } }).createMachine({
    id: 'hold',
    initial: 'held',
    states: { held: { on: { CANCEL: { target: 'free', actions: 'release' } } }, free: { type: 'final' } },
  })
  const hold = defineMachine({ machine, version: '1', cancelEvent: { type: 'CANCEL' } })
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { act: outside.activity(), hold: starts(hold) },
    *run({ act, all, hold }) {
      yield* all([hold({ key: 'h' }), act('charge')])
    },
  })
  const runtime = runtimeFor(t, [order, hold])
  outside.down.add('charge')
  await runtime.actor(order, 'o').start(undefined, { until: 'done' })
  outside.repair()
  assert.match((await retryAll(runtime, order)).reason!, /the action 'release' ran after the failure/)
})

for (const [request, reason] of [
  ['send', /has ended/],
  ['terminate', /it was terminated after its end/],
  ['cancel', /^$/],
] as const)
  test(`a ${request} to an actor that the failure has stopped is not lost in a retry`, async t => {
    const outside = new Outside()
    const shipment = defineWorkflow({
      type: 'shipment',
      version: '1',
      types: { events: {} as { type: 'STOP' } },
      actors: { act: outside.activity() },
      *run({ act, receive }) {
        if ((yield* receive('STOP', { timeoutMs: '1d' })) === undefined) yield* act('ship')
      },
    })
    const order = defineWorkflow({
      type: 'order',
      version: '1',
      actors: { act: outside.activity(), ship: starts(shipment) },
      *run({ act, all, ship }) {
        yield* all([ship({ key: 's' }), act('charge')])
      },
    })
    const runtime = runtimeFor(t, [order, shipment])
    outside.down.add('charge')
    await runtime.actor(order, 'o').start(undefined, { until: 'done' })
    const stopped = runtime.actor(shipment, 's')
    const requested =
      request === 'send' ? stopped.send({ type: 'STOP' }) : stopped[request]('by the customer')
    // The sender learns that its event has no effect, so a retry has nothing to lose.
    if (request === 'send') return assert.rejects(requested, { code: 'NotHandled', message: reason })
    await requested
    outside.repair()
    assert.match((await retryAll(runtime, order)).reason ?? '', reason)
    await runtime.advance('2d')
    assert.deepEqual([outside.keysOf('ship'), (await stopped.getSnapshot())!.status], [[], 'stopped'])
  })

test('a date and a delayed event keep their time in a retry, and a delay gets what it had left', async t => {
  const DAY_MS = 86_400_000
  const outside = new Outside()
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    types: { events: {} as { type: 'CANCEL' } },
    actors: { act: outside.activity() },
    *run({ act, all, receive, sleep }) {
      const start = Date.now()
      function* dayAfter(step: () => ReturnType<typeof sleep | typeof receive>) {
        yield* step()
        return Math.round((Date.now() - start) / DAY_MS)
      }
      const waits = [() => sleep(new Date(start + 9 * DAY_MS)), () => receive('CANCEL'), () => sleep('9d')]
      const [days] = yield* all([all(waits.map(dayAfter)), act('charge')])
      return days
    },
  })
  const runtime = runtimeFor(t, [order])
  const handle = runtime.actor(order, 'o')
  outside.down.add('charge')
  await handle.send({ type: 'CANCEL' }, { start: undefined, delayMs: '9d' })
  await assert.rejects(handle.output())
  outside.repair()
  await runtime.advance('10d')
  assert.deepEqual(await retryAll(runtime, order), RESUMED)
  // The key of the charge has expired meanwhile.
  await handle.settle('act', { as: 'newKey', reason: 'it had no effect' })
  await runtime.advance('30d')
  assert.deepEqual(await handle.output(), [10, 10, 19])
})

for (const [change, reason] of [
  ['input', /^$/],
  ['activity', /now leads to another state/],
  ['delay', /^$/],
] as const)
  test(`after a change of the ${change} of a failed call, no other call gets its key`, async t => {
    const outside = new Outside()
    let changed: string | undefined
    const by = <Src>(src: Src) => ({
      invoke: { id: 'act', src, input: () => (changed === 'input' ? 'bob' : 'ann'), onDone: 'over' },
      after: { limit: 'over' },
    })
    const machine = setup({
      actors: { pay: outside.activity(), audit: outside.activity() },
      delays: { limit: () => (changed === 'delay' ? 90_000 : 60_000) },
    }).createMachine({
      id: 'order',
      initial: 'choosing',
      states: {
        choosing: { always: [{ guard: () => changed === 'activity', target: 'auditing' }, 'paying'] },
        paying: by('pay' as const),
        auditing: by('audit' as const),
        over: { type: 'final' },
      },
    })
    const order = defineMachine({ machine, version: '1' })
    const runtime = runtimeFor(t, [order])
    outside.down.add('ann')
    await runtime.actor(order, 'o').start(undefined, { until: 'done' })
    changed = change
    await runtime.crash()
    outside.repair()
    assert.match((await retryAll(runtime, order)).reason ?? '', reason)
    await runtime.advance(0)
    if (change === 'input') {
      assert.deepEqual(outside.done, ['bob'])
      assert.notEqual(outside.keysOf('bob')[0], outside.keysOf('ann')[0])
    } else assert.deepEqual(outside.done, change === 'delay' ? ['ann'] : [])
    changed = undefined
  })
