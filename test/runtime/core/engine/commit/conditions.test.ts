/** A batch checks its query again in each actor's own step. */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { assign, setup } from 'xstate'
import { activity, defineMachine } from '#machines/index.ts'
import { assertNoFailedSteps, assertReplays, engineFixture, historyOf } from '#test/support/engine-fixture.ts'

const HOUR = 3_600_000
const charge = activity(() => Promise.reject(new Error('the service is down')), {
  retry: { initialMs: 100 * HOUR, maxMs: 100 * HOUR },
})
const machine = setup({
  types: { context: {} as { isApproved: boolean }, events: {} as { type: 'APPROVE' | 'NOTE' | 'CLOSE' } },
  actors: { charge },
}).createMachine({
  id: 'order',
  context: { isApproved: false },
  initial: 'open',
  on: { NOTE: {}, CLOSE: '.closed' },
  states: {
    open: {
      tags: ['undecided'],
      invoke: { src: 'charge' },
      on: { APPROVE: { target: 'approved', actions: assign({ isApproved: true }) } },
    },
    approved: {},
    closed: { type: 'final' },
  },
})
const attributes = ({ context }: { context: { isApproved: boolean } }) => ({ ...context })
const v1 = defineMachine({ machine, version: '1', attributes })
const order = defineMachine({ machine, version: '2', attributes, previous: [v1], migrate: old => old })

type Fixture = Awaited<ReturnType<typeof engineFixture>>

/** Orders `a` and `b` on version 1, which have waited for their next attempt for an hour. */
async function twoOrders() {
  const rt = await engineFixture([order])
  for (const target of ['order/a', 'order/b'])
    await rt.engine.service.submit({ kind: 'start', commandId: 's', target, input: undefined, version: '1' })
  await rt.advance(HOUR)
  return rt
}

/** Runs `change` after a batch has found its first page, before it gives its order. */
function afterSearch(rt: Fixture, change: () => Promise<unknown>) {
  const { service } = rt.engine
  const addresses = service.addresses.bind(service)
  service.addresses = async (...query) => {
    service.addresses = addresses
    const found = await addresses(...query)
    await change()
    return found
  }
}

/** Crashes once the order for `address` is durable, before the batch has its result. */
function crashAfterOrder(rt: Fixture, address: string, meanwhile = async () => {}) {
  const { service } = rt.engine
  const submit = service.submit.bind(service)
  return new Promise<void>(resolve => {
    service.submit = async command => {
      const applied = await submit(command)
      if (command.target !== address) return applied
      service.submit = submit
      resolve(meanwhile().then(() => rt.crash()))
      return new Promise(() => {})
    }
  })
}

const operations = [
  { send: { type: 'CLOSE' } },
  { terminate: 'late' },
  { upgrade: true },
  { retry: true },
] as const
const approve = (rt: Fixture) => rt.actor(order, 'a').send({ type: 'APPROVE' })
const changes = [
  [{ where: { isApproved: false } }, approve],
  [{ state: 'open' }, approve],
  [{ tag: 'undecided' }, approve],
  [{ retrying: true }, approve],
  [{ status: 'active' }, (rt: Fixture) => rt.actor(order, 'a').terminate('by hand')],
  [{ version: '1' }, (rt: Fixture) => rt.actor(order, 'a').upgrade()],
  [{ idleMs: 60_000 }, (rt: Fixture) => rt.actor(order, 'a').send({ type: 'NOTE' })],
  [{}, (rt: Fixture) => rt.actor(order, 'a').erase()],
] as const

for (const operation of operations)
  suite(`a batch to ${Object.keys(operation)}`, () => {
    for (const [query, change] of changes)
      test(`skips an actor that has left ${JSON.stringify(query)}, and leaves it as it is`, async () => {
        await using rt = await twoOrders()
        const seqOf = async (key: string) => (await rt.actor(order, key).getSnapshot())?.seq
        let before: (number | undefined)[] = []
        afterSearch(rt, async () => {
          await change(rt)
          before = [await seqOf('a'), await seqOf('b')]
        })
        const batch = await rt.batch('it', order, query, operation)
        assert.equal((await batch.getSnapshot())?.context.skipped, 0)
        assert.deepEqual(await batch.output(), { matched: 2, applied: 1, skipped: 1, failed: 0 })
        assert.equal(await seqOf('a'), before[0])
        assert.notEqual(await seqOf('b'), before[1])
        assertNoFailedSteps(rt)
        assertReplays(rt)
      })

    test('counts an actor that it changed before a crash as applied, and changes it once', async () => {
      await using rt = await twoOrders()
      const crashed = crashAfterOrder(rt, 'order/b')
      const batch = await rt.batch('it', order, { idleMs: 60_000 }, operation)
      await crashed
      assert.deepEqual(await batch.output(), { matched: 2, applied: 2, skipped: 0, failed: 0 })
      const history = await historyOf(rt.actor(order, 'b'))
      assert.equal(history.filter(({ command }) => command.commandId === 'perdure:batch/it').length, 1)
      assertReplays(rt)
    })
  })

test('an actor that a batch ended and that was deleted before the repeat counts as applied', async () => {
  await using rt = await twoOrders()
  const crashed = crashAfterOrder(rt, 'order/b', async () => void (await rt.actor(order, 'b').erase()))
  const batch = await rt.batch('it', order, {}, { terminate: 'late' })
  await crashed
  assert.deepEqual(await batch.output(), { matched: 2, applied: 2, skipped: 0, failed: 0 })
})

test('an operation that was stored before its step is still checked by the next process', async t => {
  await using rt = await twoOrders()
  await approve(rt)
  // After a kill, commands are committed as pending before they are stepped.
  const wasKilled = t.mock.getter(Object.getPrototypeOf(rt.engine.shard.journal), 'wasKilled', () => true)
  await rt.crash()
  wasKilled.mock.restore()
  const { journal, host } = rt.engine.shard
  const append = journal.append.bind(journal)
  const stored = new Promise<void>(resolve => {
    journal.append = async commit => {
      await append(commit)
      if (!commit.pending.some(({ target }) => target === 'order/a')) return
      host.kill()
      resolve()
    }
  })
  const request = { address: 'order/a', id: 'it', order: { terminate: 'late' }, onlyIf: { state: 'open' } }
  rt.engine.api.applyIf(request).catch(() => {})
  await stored
  await rt.crash()
  await rt.advance(0)
  assert.equal((await rt.actor(order, 'a').getSnapshot())?.status, 'active')
  assertNoFailedSteps(rt)
})
