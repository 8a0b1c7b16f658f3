/** Behavior of an in-process client beyond the contract tests that all clients share. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { assign, setup } from 'xstate'
import { defineMachine } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { alarmMachine } from '#test/support/engine-alarm.ts'
import { type CounterEvent, counterMachine } from '#test/support/engine-counter.ts'
import { engineFixture, historyOf, listeningLogger } from '#test/support/engine-fixture.ts'

const counter = defineMachine({
  machine: counterMachine,
  version: '1',
  create: () => ({ from: 0 }),
  selectors: { at: (_, nowMs) => nowMs },
})
const add = (n: number): CounterEvent => ({ type: 'ADD', n })

suite('an in-process actor handle', () => {
  test('creates the actor once when started several times concurrently', async () => {
    await using rt = await engineFixture([counter])
    const c = rt.actor(counter, 'c')
    const answers = await Promise.allSettled([1, 1, 2, 3].map(from => c.start({ from })))
    assert.deepEqual(
      answers.map(one =>
        one.status === 'fulfilled' ? [one.value.created, one.value.snapshot.context.n] : one.reason.code,
      ),
      [[true, 1], [false, 1], 'AlreadyExists', 'AlreadyExists'],
    )
  })

  test('passes the time of the engine to selectors', async () => {
    await using rt = await engineFixture([counter])
    const c = rt.actor(counter, 'c')
    await c.start({ from: 0 })
    await rt.advance(1_234)
    assert.equal(await c.select('at'), rt.clock.now())
  })

  test('delivers all events after on(), across a crash and despite a throwing listener', async () => {
    const logger = listeningLogger()
    await using rt = await engineFixture([counter], {}, logger)
    const c = rt.actor(counter, 'c')
    await c.send(add(1))
    const heard: number[] = []
    const subscription = c.on('ADDED', event => heard.push(event.n))
    const broken = c.on('ADDED', () => {
      throw new Error('a listener that throws harms nobody')
    })
    await c.send(add(2))
    await rt.crash()
    await c.send(add(3))
    subscription.unsubscribe()
    broken.unsubscribe()
    await c.send(add(4))
    assert.deepEqual(heard, [2, 3])
    assert.deepEqual(logger.logged, ['a listener threw', 'a listener threw'])
  })

  test('logs the rejection of an async subscriber', async () => {
    const logger = listeningLogger()
    await using rt = await engineFixture([counter], {}, logger)
    const c = rt.actor(counter, 'c')
    await c.send(add(1))
    c.subscribe(() => Promise.reject(new Error('a subscriber that rejects harms nobody')))
    await c.send(add(2))
    await c.getSnapshot()
    assert.deepEqual(logger.logged, ['a listener threw'])
  })

  test('sends nothing when its signal is already aborted', async () => {
    await using rt = await engineFixture([counter])
    const c = rt.actor(counter, 'c')
    await c.start({ from: 0 })
    const reason = new Error('no more')
    await assert.rejects(c.ask(add(1), { signal: AbortSignal.abort(reason) }), reason)
    assert.equal((await historyOf(c)).length, 1)
  })

  test('rejects output() when the actor is terminated', async () => {
    await using rt = await engineFixture([counter])
    const c = rt.actor(counter, 'c')
    await c.start({ from: 0 })
    const never = assert.rejects(c.output(), { code: 'StepFailed', message: /counter\/c.*stopped/ })
    await c.terminate('enough')
    await never
  })

  test('gets replies to all commands that were accepted before a stop', async () => {
    const rt = await engineFixture([counter], { commitCommandsMax: 7 })
    const c = rt.actor(counter, 'c')
    await c.start({ from: 0 })
    const sent = Array.from({ length: 50 }, () => c.ask(add(1)))
    await new Promise(setImmediate)
    await rt.engine.stop()
    const answers = await Promise.all(sent)
    assert.equal(answers.at(-1)?.snapshot.context.n, 50)
    await rt.stop()
  })
})

test('mutating a snapshot does not affect the actor', async () => {
  const machine = setup({
    types: { context: {} as { items: number[] }, events: {} as { type: 'PUSH' } },
  }).createMachine({
    id: 'list',
    context: { items: [] },
    on: { PUSH: { actions: assign({ items: ({ context }) => [...context.items, context.items.length] }) } },
  })
  const list = defineMachine({
    machine,
    version: '1',
    selectors: { reversed: snapshot => snapshot.context.items.reverse() },
  })
  await using runtime = await createTestRuntime({ actors: [list] })
  const actor = runtime.actor(list, 'a')
  await actor.start(undefined)
  await actor.send({ type: 'PUSH' })
  const { snapshot } = await actor.ask({ type: 'PUSH' })
  snapshot.context.items.push(99)
  ;(await actor.getSnapshot())?.context.items.push(98)
  assert.deepEqual(await actor.select('reversed'), [1, 0])
  assert.deepEqual((await actor.getSnapshot())?.context.items, [0, 1])
})

test('mutating the tags of a snapshot affects neither the actor nor lists', async () => {
  const lamp = defineMachine({
    machine: setup({ types: { tags: {} as 'lit' | 'broken', events: {} as { type: 'LOOK' } } }).createMachine(
      {
        id: 'lamp',
        initial: 'on',
        states: { on: { tags: ['lit'], on: { LOOK: {} } } },
      },
    ),
    version: '1',
    create: () => undefined,
  })
  await using rt = await engineFixture([lamp])
  const l = rt.actor(lamp, 'l')
  const { snapshot } = await l.ask({ type: 'LOOK' })
  snapshot.tags.add('broken')
  await l.send({ type: 'LOOK' })
  assert.deepEqual([...((await l.getSnapshot())?.tags ?? [])], ['lit'])
  await assert.rejects(rt.count(lamp, { tag: 'broken' }), /has no state or tag '#broken'/)
})

test('a delayed event whose step throws rejects waitFor and output, but does not end subscriptions', async () => {
  const alarm = defineMachine({ machine: alarmMachine, version: '1' })
  await using rt = await engineFixture([alarm])
  const one = rt.actor(alarm, 'one')
  await one.start(undefined)
  const followed: unknown[] = []
  one.subscribe(({ value }) => followed.push(value))
  const waits = [one.waitFor('rung'), one.waitFor(({ value }) => value === 'rung'), one.output()]
  const ended = Promise.allSettled(waits)
  const event = { type: 'RING' }
  await rt.engine.service.submit({ kind: 'message', commandId: 'ring', target: one.id, event, delayMs: 10 })
  await one.send({ type: 'DELAYED' })
  await rt.advance(10)
  for (const wait of await ended) {
    assert.ok(wait.status === 'rejected')
    assert.equal(wait.reason.code, 'StepFailed')
    assert.match(wait.reason.cause.message, /no bell/)
  }
  await one.send({ type: 'RESET' })
  assert.deepEqual(followed.slice(-3), ['waiting', 'waiting', 'off'])
})
