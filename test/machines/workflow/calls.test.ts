/** `call` with `reply`, and `accepts`: what the workflow contract does not cover for every kind of client. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import { createMachine } from 'xstate'
import { type AnyDefinition, activity, asks, defineMachine, defineWorkflow, ref } from '#runtime/index.ts'
import { assertReplays, deadLetters, engineFixture, entriesAt } from '#test/support/engine-fixture.ts'
import { ask } from '#test/support/http-fixture.ts'

type Event =
  | { type: 'ECHO'; value: unknown }
  | { type: 'HOLD' }
  | { type: 'LATER' }
  | { type: 'DO'; what: 'answer' | 'restart' | 'throw' | 'close' | 'copy' }

const options = {
  type: 'desk',
  types: { events: {} as Event },
  context: { isOpen: true, held: 0 },
  create: () => undefined,
}

const desk = defineWorkflow({
  ...options,
  version: '1',
  accepts: {
    ECHO: (_, context) => context.isOpen || 'the desk is closed',
    HOLD: (_, context) => {
      Object.assign(context, { held: -1 })
      return true
    },
  },
  selectors: { holds: ({ context }, _now, count: number) => context.held === count },
  *run({ receive, reply, continueAsNew, context }) {
    const held: Event[] = []
    for (;;) {
      const event = yield* receive(['ECHO', 'HOLD', 'DO'])
      if (event.type === 'ECHO') reply(event, event.value)
      else if (event.type === 'HOLD') context.held = held.push(event)
      else if (event.what === 'answer') for (const one of [...held, ...held]) reply(one, context.held--)
      else if (event.what === 'restart') yield* continueAsNew()
      else if (event.what === 'close') context.isOpen = false
      else if (event.what === 'copy') reply({ ...event })
      else throw Object.assign(new Error('it broke'), { name: 'DeskError' })
    }
  },
})

async function fixture(t: TestContext, actors: readonly AnyDefinition[] = [desk]) {
  const rt = await engineFixture(actors)
  t.after(() => rt.stop())
  return { rt, handle: rt.actor(desk, 'd') }
}

test('a pending call is applied once, however many commands come before its repetition', async t => {
  const { rt, handle } = await fixture(t)
  const first = handle.call({ type: 'HOLD' }, { id: 'h' })
  for (let value = 0; value < 100; value++) await handle.send({ type: 'ECHO', value })
  const again = handle.call({ type: 'HOLD' }, { id: 'h' })
  await handle.send({ type: 'DO', what: 'answer' })
  assert.deepEqual([await first, await again], [1, 1])
  for (let value = 0; value < 100; value++) await handle.send({ type: 'ECHO', value })
  await assert.rejects(handle.call({ type: 'LATER' }, { id: 'h' }), { code: 'IdConflict' })
  assert.equal(await handle.call({ type: 'HOLD' }, { id: 'h' }), 1)
  assertReplays(rt)
})

test('many callers get their replies from one step, and the state then keeps few of them', async t => {
  const { rt, handle } = await fixture(t)
  const calls = Array.from({ length: 300 }, () => handle.call({ type: 'HOLD' }))
  const sent = ['answer', 'restart'] as const
  await Promise.all(sent.map(what => handle.send({ type: 'DO', what })))
  assert.deepEqual(
    await Promise.all(calls),
    calls.map((_, index) => 300 - index),
  )
  assert.ok(rt.engine.shard.journal.read('desk/d')!.record.state.length < 10_000)
})

test('large replies do not fill the state, and are read from the history for a repeated call', async t => {
  const { rt, handle } = await fixture(t)
  const echo = (id: string) => handle.call({ type: 'ECHO', value: id.repeat(200_000) }, { id })
  for (const id of 'abcdefgh') {
    await echo(id)
    await handle.send({ type: 'DO', what: 'restart' })
  }
  assert.equal(await echo('a'), 'a'.repeat(200_000))
  assertReplays(rt)
})

test('only the first of reply and reject counts, and a rejection is kept like a reply', async t => {
  const judge = defineWorkflow({
    type: 'judge',
    version: '1',
    types: { events: {} as { type: 'ASK'; first: 'reply' | 'reject' | 'nothing'; text: string } },
    create: () => undefined,
    *run({ receive, reply, reject, continueAsNew }) {
      const event = yield* receive('ASK')
      if (event.first === 'reply') reply(event, event.text)
      reject(event, event.first === 'nothing' ? undefined : event.text)
      reply(event, 'too late')
      yield* continueAsNew()
    },
  })
  const { rt } = await fixture(t, [judge, desk])
  const call = (first: 'reply' | 'reject' | 'nothing', id: string) =>
    rt.actor(judge, 'j').call({ type: 'ASK', first, text: id }, { id })
  const rejected = { code: 'NotHandled', details: { commandId: 'no', rejected: true, reason: 'no' } }
  await assert.rejects(call('reject', 'no'), rejected)
  for (let index = 0; index < 70; index++) assert.equal(await call('reply', `${index}`), `${index}`)
  await assert.rejects(call('reject', 'no'), rejected)
  await assert.rejects(call('nothing', 'what'), /reject: expected an error/)
  assertReplays(rt)
})

test('recentCommandsMax also says how many calls are remembered', async t => {
  const rt = await engineFixture([desk], { recentCommandsMax: 100 })
  t.after(() => rt.stop())
  const echo = (value: number) => rt.actor(desk, 'd').call({ type: 'ECHO', value }, { id: `e${value}` })
  for (let value = 0; value < 90; value++) await echo(value)
  assert.equal(await echo(0), 0)
  assert.equal((await rt.actor(desk, 'd').getSnapshot())!.seq, 91)
})

test('continueAsNew waits for a shield, an awaited attempt and the clean-up of a task', async t => {
  const seen: string[] = []
  let finishBooking = () => {}
  const book = activity(
    () =>
      new Promise<void>(resolve => {
        finishBooking = resolve
      }),
    { onStop: 'wait' },
  )
  const note = activity(async ({ input }: { input: string }) => void seen.push(input))
  const trip = defineWorkflow({
    type: 'trip',
    actors: { book, note },
    types: { events: {} as { type: 'BOOK' } | { type: 'RESTART' } | { type: 'PAY' } },
    *run({ book, note, begin, shield, all, receive, reply, continueAsNew }, isSecond: boolean) {
      if (isSecond) return yield* note('second run')
      const event = yield* receive('BOOK')
      yield* begin(function* () {
        try {
          yield* book()
        } finally {
          reply(event, 'released')
          yield* note('released')
        }
      })
      function* pay() {
        yield* shield(function* () {
          yield* receive('PAY')
          yield* note('paid')
        })
        yield* note('after the shield')
      }
      function* restart() {
        yield* receive('RESTART')
        yield* continueAsNew(true)
      }
      yield* all([pay(), restart()])
    },
  })
  const rt = await engineFixture([trip])
  t.after(() => rt.stop())
  const handle = rt.actor(trip, 't')
  await handle.start(false)
  const booked = handle.call({ type: 'BOOK' })
  await handle.send({ type: 'RESTART' })
  await handle.send({ type: 'PAY' })
  await handle.waitFor(({ value }) => value === 'book')
  assert.deepEqual(seen, ['paid'])
  finishBooking()
  await handle.output()
  assert.deepEqual([await booked, seen], ['released', ['paid', 'released', 'second run']])
  assertReplays(rt)
})

test('a call that can get no reply fails and says why', async t => {
  const { handle } = await fixture(t)
  const unanswered = async (event: Event, end: () => Promise<unknown>, message: RegExp) => {
    const failed = assert.rejects(handle.call(event), { code: 'NotHandled', message })
    await handle.send({ type: 'ECHO', value: 0 })
    await end()
    await failed
  }
  await unanswered({ type: 'HOLD' }, () => handle.send({ type: 'DO', what: 'restart' }), /continued as new/)
  await unanswered({ type: 'HOLD' }, () => handle.reset({ toSeq: 1, reason: 'a test' }), /was reset/)
  await unanswered({ type: 'LATER' }, () => handle.terminate('a test'), /without replying.*'stopped'/)
  await handle.reset({ toSeq: 1, reason: 'a test' })
  await unanswered({ type: 'HOLD' }, () => handle.send({ type: 'DO', what: 'throw' }), /DeskError: it broke/)
})

test('calls in the mailbox and replies survive an upgrade', async t => {
  const newer = defineWorkflow({
    ...options,
    version: '2',
    previous: [desk],
    migrate: () => {},
    *run({ receive, reply }) {
      reply(yield* receive('LATER'), 'at last')
    },
  })
  const { rt, handle } = await fixture(t, [newer])
  await rt.engine.service.submit({
    kind: 'start',
    commandId: 's',
    target: 'desk/d',
    input: undefined,
    version: '1',
  })
  const later = handle.call({ type: 'LATER' })
  await handle.call({ type: 'ECHO', value: 7 }, { id: 'e' })
  await rt.actor(newer, 'd').upgrade()
  assert.deepEqual([await later, await handle.call({ type: 'ECHO', value: 7 }, { id: 'e' })], ['at last', 7])
  assertReplays(rt)
})

test('a reply to a copy of the event, and a call to a machine, are errors', async t => {
  const idle = defineMachine({ machine: createMachine({ id: 'idle' }), create: () => undefined })
  const { rt, handle } = await fixture(t, [desk, idle])
  await assert.rejects(handle.call({ type: 'DO', what: 'copy' }), /pass the event itself, not a copy/)
  await assert.rejects(rt.actor(idle, 'i').call({ type: 'A' }), {
    code: 'InvalidEvent',
    message: /use 'ask'/,
  })
})

test('accepts stores nothing that it refuses, keeps the events of actors as dead letters, and cannot change the context', async t => {
  const sender = defineWorkflow({
    type: 'sender',
    *run({ sendTo, sleep }) {
      sendTo(ref('desk', 'd'), { type: 'ECHO' })
      yield* sleep(1)
    },
  })
  const { rt, handle } = await fixture(t, [desk, sender])
  await handle.send({ type: 'HOLD' })
  await handle.send({ type: 'DO', what: 'close' })
  const entries = entriesAt(rt, 'desk/d').length
  await assert.rejects(handle.send({ type: 'ECHO', value: 1 }), {
    code: 'NotHandled',
    details: { event: 'ECHO', reason: 'the desk is closed' },
  })
  await rt.actor(sender, 's').start()
  assert.equal(entriesAt(rt, 'desk/d').length, entries)
  assert.match(deadLetters(rt)[0]!.error.message, /the desk is closed/)
  assert.equal(await handle.select('holds', 1), true)
  assertReplays(rt)
})

test('asks passes its argument to the selector', async t => {
  const asker = defineWorkflow({
    type: 'asker',
    actors: { holds: asks(desk, 'holds') },
    *run({ holds }) {
      const question = { key: 'd', event: { type: 'HOLD' } } as const
      // @ts-expect-error: the selector needs its argument
      const without = yield* holds(question)
      return [without, yield* holds({ ...question, argument: 2 })]
    },
  })
  const { rt } = await fixture(t, [desk, asker])
  await rt.actor(asker, 'a').start()
  assert.deepEqual(await rt.actor(asker, 'a').output(), [false, true])
  assertReplays(rt)
})

test('call, cancel and a selector with an argument over HTTP', async t => {
  const { rt } = await fixture(t)
  const server = createServer(rt.handler).listen(0, '127.0.0.1')
  t.after(() => server.close().closeAllConnections())
  await once(server, 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/actors/desk/d`
  const call = () => ask(`${url}/call?commandId=c`, { body: { type: 'ECHO', value: [1] } })
  const bodies = [(await call()).body, (await call()).body]
  assert.deepEqual(
    bodies.map(({ reply, duplicate }) => [reply, duplicate]),
    [
      [[1], false],
      [[1], true],
    ],
  )
  assert.equal((await ask(`${url}/select/holds`, { body: { argument: 0 } })).body.value, true)
  assert.equal((await ask(`${url}/cancel`, { body: { reason: 'a test' } })).status, 200)
  assert.match(
    JSON.stringify((await ask(`${url}/call`, { body: { type: 'HOLD' } })).body),
    /without replying/,
  )
})

test('a repeated call gets its reply from the history if its result has only the present state', async t => {
  const { rt, handle } = await fixture(t)
  const echo = (value: number) => handle.call({ type: 'ECHO', value }, { id: `e${value}` })
  for (let value = 0; value < 70; value++) await echo(value)
  const failRead = () => {
    throw new Error('the disk is busy')
  }
  t.mock.method(rt.engine.service.journal, 'recordAt', failRead, { times: 1 })
  assert.equal(await echo(0), 0)
})

test('a step that failed between a call and its reply does not hide that reply in the history', async t => {
  const rt = await engineFixture([desk], { stateBytesMax: 20_000 })
  t.after(() => rt.stop())
  const handle = rt.actor(desk, 'd')
  const hold = () => handle.call({ type: 'HOLD' }, { id: 'h' })
  const first = hold()
  await assert.rejects(handle.ask({ type: 'LATER', text: 'x'.repeat(30_000) } as never), /its state has/)
  assert.equal(entriesAt(rt, 'desk/d').at(-1)?.outcome, 'failed')
  await handle.send({ type: 'DO', what: 'answer' })
  assert.equal(await first, 1)
  for (let value = 0; value < 70; value++) await handle.call({ type: 'ECHO', value })
  assert.equal(await hold(), 1)
})
