/** Ids that have moved from a record to the journal's index. */

import assert from 'node:assert/strict'
import { suite, type TestContext, test } from 'node:test'
import { z } from 'zod'
import { encodedLength } from '#actors/codec/codec.ts'
import type { Api } from '#actors/contract/contract.ts'
import { UnavailableError } from '#actors/errors/errors.ts'
import type { DefinitionOptions } from '#machines/define/define-actor.ts'
import { RemoteService } from '#runtime/api/remote/remote-service.ts'
import { commitOperation } from '#runtime/core/shard/offline-operations.ts'
import { mintCommandId, mintLocalCommandId } from '#runtime/core/util/command-id.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { defineMachine, defineStore, defineWorkflow } from '#runtime/index.ts'
import type { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { counterMachine } from '#test/support/engine-counter.ts'
import { assertReplays, engineFixture } from '#test/support/engine-fixture.ts'
import { filesWith } from '#test/support/stored-text.ts'
import { verbTransport } from '#test/support/verb-transport.ts'

type Options = Pick<DefinitionOptions<never, never>, 'keep' | 'reopen' | 'retainMs' | 'rememberIdsMs'>

const counterWith = (options: Options = {}) =>
  defineMachine({ machine: counterMachine, version: '1', create: () => ({ from: 0 }), ...options })
const counter = counterWith()
const add = (n: number) => ({ type: 'ADD', n }) as const

let floods = 0

/** More commands than a record holds, which change nothing. */
async function flood(rt: VirtualTimeRuntime, count = 70, idOf = () => `flood-${floods++}`): Promise<void> {
  const send = () => rt.engine.api.send({ address: 'counter/c', event: add(0), id: idOf() })
  await Promise.all(Array.from({ length: count }, send))
}

async function isRepeat(rt: VirtualTimeRuntime, id: string): Promise<boolean> {
  return (await rt.engine.api.send({ address: 'counter/c', event: add(5), id })).duplicate
}

const recordOf = (rt: VirtualTimeRuntime) => rt.engine.shard.journal.read('counter/c')!.record
const indexReads = (t: TestContext, rt: VirtualTimeRuntime) =>
  t.mock.method(rt.engine.shard.journal, 'indexedId').mock

suite('the id of a caller', () => {
  test('gets its first outcome after any number of commands, a crash and a compaction', async () => {
    await using rt = await engineFixture([counter])
    const c = rt.actor(counter, 'c')
    const long = 'long'.repeat(64)
    const first = await c.ask(add(5), { id: 'pay' })
    await c.send(add(5), { id: long })
    const fail = () => c.send({ type: 'BREAK', why: 'declined' }, { id: 'fails' })
    await assert.rejects(fail(), { code: 'StepFailed' })
    await flood(rt, 200)
    for (const between of [() => {}, () => rt.crash(), () => rt.compact(), () => rt.crash()]) {
      await between()
      const again = await c.ask(add(5), { id: 'pay' })
      assert.deepEqual([again.duplicate, again.position], [true, first.position])
      assert.equal(await isRepeat(rt, long), true)
      await assert.rejects(c.send(add(6), { id: 'pay' }), { code: 'IdConflict' })
      await assert.rejects(fail(), { code: 'StepFailed', message: /declined/ })
    }
    const { context, seq } = (await c.getSnapshot())!
    // A refusal leaves its id free, so each repetition is an entry.
    assert.deepEqual([context.n, seq], [10, 208])
    assertReplays(rt)
  })

  test('is kept when each command has its own commit, through pruning, a crash and a compaction', async () => {
    await using rt = await engineFixture([counterWith({ keep: { entries: 10 } })])
    let count = 0
    for (const between of [() => {}, () => rt.crash(), () => rt.advance('1h'), () => rt.compact()]) {
      for (const end = count + 45; count < end; count++) assert.equal(await isRepeat(rt, `${count}`), false)
      await between()
      for (let id = 0; id < count; id++) assert.equal(await isRepeat(rt, `${id}`), true, `${id} of ${count}`)
      assertReplays(rt)
    }
  })

  test('is found in the open batch and in the commit that is being written', async () => {
    await using rt = await engineFixture([counter], { commitCommandsMax: 100 })
    const c = rt.actor(counter, 'c')
    const sends = []
    for (let n = 0; n < 500; n++)
      for (const earlier of [n, n - 70, n - 150])
        if (earlier >= 0) sends.push(c.send(add(1), { id: `${earlier}` }))
    await Promise.all(sends)
    assert.equal((await c.getSnapshot())?.context.n, 500)
  })

  for (const count of [1, 70])
    test(`lasts 7 days, with ${count} commands after it`, async () => {
      await using rt = await engineFixture([counter])
      await isRepeat(rt, 'webhook')
      await rt.advance('6d23h')
      await flood(rt, count)
      assert.equal(await isRepeat(rt, 'webhook'), true)
      await rt.advance('2h')
      await flood(rt, 1)
      assert.equal(await isRepeat(rt, 'webhook'), false)
      assert.equal(await isRepeat(rt, 'webhook'), true)
      assertReplays(rt)
    })

  test('lasts as long as the definition says, whatever the limits do', async () => {
    const limits = { recentCommandsMax: 4, recentCommandAgeMsMax: 1_000 }
    await using rt = await engineFixture([counterWith({ rememberIdsMs: '30d' })], limits)
    await isRepeat(rt, 'webhook')
    await flood(rt)
    await rt.advance('29d')
    assert.equal(await isRepeat(rt, 'webhook'), true)
    await rt.advance('2d')
    assert.equal(await isRepeat(rt, 'webhook'), false)
  })

  test('is forgotten as explicit limits say, also if they equal the former defaults', async () => {
    await using byCount = await engineFixture([counter], { recentCommandsMax: 64 })
    await using byAge = await engineFixture([counter], { recentCommandAgeMsMax: 24 * 3600_000 })
    for (const rt of [byCount, byAge]) {
      await isRepeat(rt, 'webhook')
      await flood(rt)
    }
    assert.deepEqual([await isRepeat(byCount, 'webhook'), await isRepeat(byAge, 'webhook')], [false, true])
    await byAge.advance('25h')
    assert.equal(await isRepeat(byAge, 'webhook'), false)
  })

  test('outlives its entry', async () => {
    await using rt = await engineFixture([counterWith({ keep: { entries: 3 } })])
    await isRepeat(rt, 'pay')
    await flood(rt)
    await rt.advance('1h')
    assert.ok(rt.engine.shard.journal.entries('counter/c', 0, 1)[0]!.seq > 2)
    assert.equal(await isRepeat(rt, 'pay'), true)
  })

  test('stays known to the next actor under its key, and to one that was reset', async () => {
    const reopening = counterWith({ reopen: 'ended' })
    await using rt = await engineFixture([reopening])
    const c = rt.actor(reopening, 'c')
    const start = (id: string) => c.start({ from: 0 }, { id })
    await start('first')
    await flood(rt)
    await c.send({ type: 'STOP' })
    await start('second')
    await rt.engine.api.reset({ address: c.id, toSeq: recordOf(rt).seq, reason: 'a test', id: 'reset' })
    await flood(rt)
    await c.send({ type: 'STOP' })
    for (const id of ['first', 'second']) {
      const { duplicate, created } = await start(id)
      assert.deepEqual([duplicate, created], [true, true])
    }
    assert.equal(recordOf(rt).status, 'done')
    assertReplays(rt)
  })

  test('stays only as a hash after an erasure', async () => {
    await using rt = await engineFixture([counter])
    await isRepeat(rt, 'secret-id')
    await flood(rt)
    await rt.compact()
    await rt.actor(counter, 'c').erase({ wait: true })
    assert.deepEqual(filesWith(rt.directory, 'secret-id'), [])
    await flood(rt)
    await assert.rejects(isRepeat(rt, 'secret-id'), { code: 'AlreadyExists' })
  })

  test('is not pushed out by an operation without a runtime', async () => {
    await using rt = await engineFixture([counter])
    await isRepeat(rt, 'pay')
    await flood(rt, 63)
    const { host, journal } = rt.engine.shard
    const { clock, limits } = rt.engine.service
    host.kill()
    for (const order of [{ type: 'quarantine', reason: 'a test' }, { type: 'release' }] as const)
      await commitOperation(
        { kind: 'operator', commandId: order.type, target: 'counter/c', order },
        { journal, clock, limits },
      )
    await rt.crash()
    await flood(rt, 1)
    assert.equal(await isRepeat(rt, 'pay'), true)
    assertReplays(rt)
  })

  test('of a call gets the first reply', async () => {
    const desk = defineWorkflow({
      type: 'desk',
      version: '1',
      create: () => undefined,
      types: { events: {} as { type: 'TICKET' } },
      *run({ receive, reply }) {
        for (let number = 1; ; number++) reply(yield* receive('TICKET'), number)
      },
    })
    await using rt = await engineFixture([desk])
    const ticket = (id: number) => rt.actor(desk, 'd').call({ type: 'TICKET' }, { id: `${id}` })
    await Promise.all(Array.from({ length: 150 }, (_, index) => ticket(index + 1)))
    assert.deepEqual([await ticket(1), await ticket(50), await ticket(151)], [1, 50, 151])
  })
})

suite('a retention that is shorter than the time of ids', () => {
  const endsAfter = async (options: Options, hours: readonly number[]) => {
    const definition = counterWith(options)
    await using rt = await engineFixture([definition], { retentionSweepMs: 600_000 })
    await rt.actor(definition, 'c').send({ type: 'STOP' })
    const counts = []
    for (const passed of hours) {
      await rt.advance(`${passed}h`)
      counts.push(await rt.count(definition))
    }
    return counts
  }

  test('waits for rememberIdsMs', async () => {
    const options = { retainMs: '1h', rememberIdsMs: '3h' } as const
    assert.deepEqual(await endsAfter(options, [2, 2]), [1, 0])
  })
})

suite('a generated id', () => {
  /** A client whose commands arrive, but whose replies are lost until `between` returns true. */
  function unlucky(rt: VirtualTimeRuntime, between: () => Promise<boolean>): RemoteService {
    const { api, bindings, service } = rt.engine
    const ask: Api['ask'] = async request => {
      const reply = await api.ask(request)
      if (await between()) return reply
      throw new UnavailableError('the connection was lost')
    }
    return new RemoteService({
      transport: verbTransport({ ask }, service.limits),
      bindings,
      clock: Object.assign(new SystemClock(), { elapsed: () => service.clock.now() }),
      limits: { ...service.limits, remoteAwayMsMax: 24 * 3600_000 },
      logger: console,
      mintId: mintCommandId,
    })
  }
  const pay = (client: RemoteService) =>
    client.submit({ kind: 'message', commandId: client.mintId(), target: 'counter/c', event: add(5) })

  test('is resent safely while other clients flood its actor, whatever the limits', async () => {
    await using rt = await engineFixture([counter], { recentCommandsMax: 2, recentCommandAgeMsMax: 1 })
    let tries = 0
    await pay(
      unlucky(rt, async () => {
        await flood(rt, 70, mintCommandId)
        await rt.advance('1m')
        return ++tries === 3
      }),
    )
    assert.equal((await rt.actor(counter, 'c').getSnapshot())?.context.n, 5)
    assertReplays(rt)
  })

  test('is not resent once its actor may have forgotten it', async () => {
    await using rt = await engineFixture([counter])
    const client = unlucky(rt, async () => {
      await flood(rt, 70, mintCommandId)
      await rt.advance('20m')
      return false
    })
    await assert.rejects(pay(client), { code: 'Timeout', message: /30 minutes.*the outcome is unknown/ })
    assert.equal((await rt.actor(counter, 'c').getSnapshot())?.context.n, 5)
  })

  test('of a client that never resends costs neither a row nor a read', async t => {
    await using rt = await engineFixture([counter])
    const reads = indexReads(t, rt)
    await flood(rt, 200, mintLocalCommandId)
    assert.equal(recordOf(rt).hasOlderIds, undefined)
    await flood(rt)
    reads.resetCalls()
    await flood(rt, 200, mintLocalCommandId)
    assert.equal(reads.callCount(), 0)
  })
})

suite('the cost of ids', () => {
  test('a repeated send replays no history, and a repeated ask gets its first state', async t => {
    await using rt = await engineFixture([counter])
    const actor = rt.actor(counter, 'c')
    for (const id of ['a', 'b']) await actor.send(add(5), { id })
    const replays = t.mock.method(rt.engine.shard.journal, 'recordAt').mock
    assert.equal((await actor.send(add(5), { id: 'a' })).duplicate, true)
    assert.equal(replays.callCount(), 0)
    assert.equal((await actor.ask(add(5), { id: 'a' })).snapshot.context.n, 5)
    assert.ok(replays.callCount() > 0)
  })

  test('an actor with few commands never reads the index', async t => {
    await using rt = await engineFixture([counter])
    const reads = indexReads(t, rt)
    for (let day = 0; day < 10; day++) {
      await flood(rt, 6)
      await rt.advance('1d')
    }
    assert.equal(reads.callCount(), 0)
  })

  test('with many, a command reads it once, and the record does not grow', async t => {
    await using rt = await engineFixture([counter])
    const idOf = () => `${floods++}`.padStart(12, '0')
    await flood(rt, 500, idOf)
    const bytes = encodedLength(recordOf(rt))
    const reads = indexReads(t, rt)
    await flood(rt, 3_000, idOf)
    assert.equal(reads.callCount(), 3_000)
    assert.equal(encodedLength(recordOf(rt)), bytes)
  })
})

test('a repeat is recognized before a schema can refuse it', async () => {
  const catalog = new Set(['tea'])
  const sku = z.string().refine(one => catalog.has(one))
  const cart = defineStore({
    type: 'cart',
    version: '1',
    schemas: { input: sku, events: { add: z.object({ sku }) } },
    store: { context: { items: 0 }, on: { add: ({ items }, _: { sku: string }) => ({ items: items + 1 }) } },
  })
  await using rt = await engineFixture([cart])
  const handle = rt.actor(cart, 'c')
  const tea = { type: 'add', sku: 'tea' } as const
  const post = (id: string) =>
    rt.fetch(
      new Request('http://localhost/actors/cart/c/send', {
        method: 'POST',
        headers: { 'content-type': 'application/json', 'idempotency-key': id },
        body: JSON.stringify(tea),
      }),
    )
  await handle.start('tea' as never, { id: 'start' })
  for (let n = 0; n < 70; n++) await handle.send(tea, { id: `${n}` })
  catalog.clear()
  assert.equal((await handle.start('tea' as never, { id: 'start' })).duplicate, true)
  for (const id of ['0', '69']) {
    assert.equal((await handle.send(tea, { id })).duplicate, true)
    assert.equal(((await (await post(id)).json()) as { duplicate: boolean }).duplicate, true)
  }
  await assert.rejects(handle.send(tea, { id: 'new' }), { code: 'InvalidEvent' })
  await assert.rejects(handle.send({ ...tea, sku: 'rum' }, { id: '0' }), { code: 'IdConflict' })
  assert.equal((await post('new')).status, 400)
  assert.equal((await handle.getSnapshot())?.context.items, 70)
})
