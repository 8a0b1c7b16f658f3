import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { defineMachine, type ListOptions } from '#runtime/index.ts'
import type { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { counterMachine } from '#test/support/engine-counter.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'

const counter = defineMachine({ machine: counterMachine, version: '1', create: () => ({ from: 0 }) })
async function listed(rt: VirtualTimeRuntime, query: ListOptions): Promise<string[]> {
  const ids: string[] = []
  for await (const one of rt.list(counter, query)) ids.push(one.id)
  return ids
}

suite('a list', () => {
  test('loads no actor into memory', async () => {
    await using rt = await engineFixture([counter])
    for (const key of ['b', 'a']) await rt.actor(counter, key).send({ type: 'ADD', n: 1 })
    await rt.crash()
    assert.deepEqual(await listed(rt, { state: 'counting' }), ['counter/a', 'counter/b'])
    assert.equal(rt.engine.shard.host.cache.size, 0)
  })

  test('filters by idle time', async () => {
    await using rt = await engineFixture([counter])
    await rt.actor(counter, 'old').send({ type: 'ADD', n: 1 })
    await rt.advance(1_000)
    await rt.actor(counter, 'new').send({ type: 'ADD', n: 1 })
    assert.deepEqual(await listed(rt, { idleMs: 1_000 }), ['counter/old'])
    await rt.advance(1_000)
    assert.deepEqual(await listed(rt, { idleMs: 1_000 }), ['counter/new', 'counter/old'])
    assert.deepEqual(await listed(rt, { idleMs: 5_000 }), [])
  })
})

test("a type's name in place of its definition is refused with what was expected", async () => {
  await using rt = await engineFixture([counter])
  const refusal = { code: 'InvalidDefinition', message: /expected a definition from .* found string$/ }
  const name = 'counter' as unknown as typeof counter
  assert.throws(() => rt.actor(name, 'c'), refusal)
  await assert.rejects(rt.count(name), refusal)
  await assert.rejects(rt.consumerGroup('mailer', name), refusal)
  assert.throws(() => rt.actor(undefined as never, 'c'), { message: /found undefined$/ })
})

test('reading many actors keeps at most activeActorsMax in memory', async () => {
  await using rt = await engineFixture([counter], { activeActorsMax: 10 })
  const keys = Array.from({ length: 40 }, (_, n) => `k-${n}`)
  await Promise.all(keys.map(key => rt.actor(counter, key).send({ type: 'ADD', n: 1 })))
  for (const key of keys) assert.equal((await rt.actor(counter, key).getSnapshot())?.context.n, 1)
  assert.ok(rt.engine.shard.host.cache.size <= 10, `${rt.engine.shard.host.cache.size} held`)
})
