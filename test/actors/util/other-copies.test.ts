/** The source is one copy of Perdure, and the bundle is another. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type AnyActorRef, assign, createMachine, sendTo } from 'xstate'
import { UnavailableError } from '#actors/errors/errors.ts'
import * as own from '#runtime/index.ts'
import { assertNoFailedSteps, assertReplays, engineFixture } from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'

const other: typeof own = await import(new URL('../../../dist/bundle/index.js', import.meta.url).href)

const counter = other.defineStore({
  type: 'counter',
  version: '1',
  store: { context: { count: 0 }, on: { ADD: ({ count }) => ({ count: count + 1 }) } },
})

test("another copy's workflow keeps a long mailbox and long recorded steps over restarts", async t => {
  const poll = other.defineWorkflow({
    type: 'poll',
    version: '1',
    types: { events: {} as { type: 'VOTE' } | { type: 'GO' } },
    *run({ receive }) {
      yield* receive('GO')
      let chars = 0
      while (yield* receive('VOTE', { timeoutMs: 0 }))
        chars += (yield* other.step('read', () => 'x'.repeat(1_000))).length
      yield* receive('GO')
      return chars
    },
  })
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  for (const until of [undefined, '#GO', 'done']) {
    await using runtime = await own.createRuntime({ actors: [poll], path })
    const actor = runtime.actor(poll, 'p')
    if (until === undefined) {
      await actor.start(undefined)
      await Promise.all(Array.from({ length: 60 }, () => actor.send({ type: 'VOTE' })))
    } else await actor.ask({ type: 'GO' }, { until })
    if (until === 'done') assert.equal(await actor.output(), 60_000)
  }
})

test('references of either copy are stored, and take events from steps and actions', async () => {
  const add = ({ context }: { context: { to: AnyActorRef } }) => context.to.send({ type: 'ADD' })
  for (const [defining, referring] of [
    [other, own],
    [own, other],
  ] as const) {
    const direct = () => add({ context: { to: referring.ref('counter', 'c') } })
    const machine = createMachine({
      id: 'caller',
      types: {} as { context: { to: AnyActorRef }; input: AnyActorRef },
      context: ({ input }) => ({ to: input }),
      on: {
        GO: {
          actions: [
            sendTo(({ context }) => context.to, { type: 'ADD' }),
            add,
            direct,
            assign(() => {
              direct()
              return {}
            }),
          ],
        },
      },
    })
    const caller = defining.defineMachine({ machine, version: '1' })
    await using rt = await engineFixture([counter, caller])
    await rt.actor(counter, 'c').start(undefined)
    await rt.actor(caller, 'k').start(referring.ref('counter', 'c'))
    for (const count of [4, 8]) {
      await rt.actor(caller, 'k').send({ type: 'GO' })
      await rt.advance(0)
      assert.equal((await rt.actor(counter, 'c').getSnapshot())?.context.count, count)
      await rt.crash()
    }
    assertNoFailedSteps(rt)
    assertReplays(rt)
  }
})

test("another copy's workflow cannot send through an action's reference, which a replay would repeat", async () => {
  let send = () => {}
  const machine = createMachine({
    id: 'lender',
    entry: ({ self }) => {
      send = () => self.send({ type: 'PING' })
    },
  })
  const lender = own.defineMachine({ machine, version: '1' })
  const user = other.defineWorkflow({
    type: 'user',
    version: '1',
    *run() {
      yield* other.step('first', () => {})
      send()
    },
  })
  await using rt = await engineFixture([lender, user])
  await rt.actor(lender, 'k').start(undefined)
  await rt.actor(user, 'k').start(undefined)
  await assert.rejects(rt.actor(user, 'k').output(), /is a reference/)
})

test('a step of another copy than its workflow fails with both paths', async () => {
  const mixed = other.defineWorkflow({
    type: 'mixed',
    version: '1',
    *run() {
      yield* own.step('pay', () => {})
    },
  })
  await using rt = await engineFixture([mixed])
  await assert.rejects(
    rt.actor(mixed, 'k').start(undefined),
    /\/actors\/util\/.*\.ts.* with another, .*dist\/bundle\//,
  )
})

test('errors are instances of the classes of both copies, and of no other subclass', () => {
  const error = new other.PerdureError('NotFound', 'gone')
  assert.deepEqual(
    [own.PerdureError, own.SetupError, UnavailableError].map(type => error instanceof type),
    [true, false, false],
  )
  assert.ok(new own.SetupError('InvalidDefinition', 'wrong') instanceof other.SetupError)
})

test('a catch block does not hide that a step is of another copy', async () => {
  let refunds = 0
  const mixed = other.defineWorkflow({
    type: 'mixed',
    version: '1',
    *run() {
      yield* other.step('pay', () => {})
      try {
        yield* own.step('ship', () => {})
      } catch {
        yield* other.step('refund', () => refunds++)
      }
    },
  })
  await using rt = await engineFixture([mixed])
  await rt.actor(mixed, 'k').start(undefined)
  await assert.rejects(rt.actor(mixed, 'k').output(), /imported from one copy/)
  assert.equal(refunds, 0)
  assertReplays(rt)
})

test("a workflow recognizes a subclass of another copy's NonRetryableError", async () => {
  class Declined extends other.NonRetryableError {}
  class Expired extends other.NonRetryableError {}
  const payment = own.defineWorkflow({
    type: 'payment',
    version: '1',
    *run() {
      try {
        yield* own.step('pay', async (): Promise<void> => {
          throw new Declined('no')
        })
        return []
      } catch (error) {
        return [other.NonRetryableError, Expired, Declined, own.NonRetryableError].map(
          type => error instanceof type,
        )
      }
    },
  })
  await using rt = await engineFixture([payment])
  await rt.actor(payment, 'k').start(undefined)
  assert.deepEqual(await rt.actor(payment, 'k').output(), [true, false, true, true])
})
