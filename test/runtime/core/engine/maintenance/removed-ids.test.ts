/** The ids that callers have chosen outlive their actor. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineStore, defineWorkflow } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { deadLetters, engineFixture } from '#test/support/engine-fixture.ts'
import { filesWith } from '#test/support/stored-text.ts'

const order = defineWorkflow({ type: 'order', version: '1', retainMs: '1d', *run(_, _cents: number) {} })
const wallet = defineStore({
  type: 'wallet',
  version: '1',
  create: () => undefined,
  store: { context: { cents: 0 }, on: { ADD: ({ cents }) => ({ cents: cents + 1 }) } },
})
const REPEAT = { code: 'AlreadyExists', message: /deleted or erased since, so this repeat has no effect/ }

test('a repeated start of a deleted actor is refused until its id expires, and a new id starts an actor', async () => {
  await using runtime = await createTestRuntime({ actors: [order] })
  const [first, second] = [runtime.actor(order, 'o-1'), runtime.actor(order, 'o-2')]
  for (const handle of [first, second]) await handle.start(900, { id: 'webhook' })
  await runtime.advance('2d')
  assert.equal(await runtime.count(order), 0)
  await runtime.crash()
  await assert.rejects(first.start(900, { id: 'webhook' }), REPEAT)
  assert.equal((await first.start(900, { id: 'another' })).created, true)
  await assert.rejects(first.start(900, { id: 'webhook' }), REPEAT)
  assert.equal((await runtime.actor(order, 'o-3').start(900, { id: 'webhook' })).created, true)
  await runtime.advance('4d')
  await assert.rejects(second.start(900, { id: 'webhook' }), REPEAT)
  await runtime.advance('25h')
  assert.equal((await second.start(900, { id: 'webhook' })).created, true)
})

test('an erasure keeps all ids of a busy actor, as hashes', async () => {
  await using runtime = await engineFixture([wallet])
  const handle = runtime.actor(wallet, 'ann-smith')
  // Most ids are in the index by then, and take several commits to copy. A long id is stored there as a hash.
  const ids = Array.from({ length: 2_500 }, (_, n) => `payment-of-ann-${n}`.padEnd(n % 2 === 0 ? 0 : 60, '.'))
  await Promise.all(ids.slice(0, -200).map(id => handle.send({ type: 'ADD' }, { id })))
  await runtime.crash()
  await runtime.advance('1m')
  await Promise.all(ids.slice(-200).map(id => handle.send({ type: 'ADD' }, { id })))
  await handle.erase()
  assert.deepEqual(filesWith(runtime.directory, 'payment-of-ann'), [])

  await handle.send({ type: 'ADD' }, { id: 'new' })
  await Promise.all(ids.map(id => assert.rejects(handle.send({ type: 'ADD' }, { id }), REPEAT)))
  assert.equal((await handle.getSnapshot())?.context.cents, 1)
  assert.deepEqual(deadLetters(runtime), [])
})

test('the ids of an erased actor outlast those of a later actor with a shorter rememberIdsMs', async () => {
  const remembering = (rememberIdsMs: '7d' | '1h') =>
    defineWorkflow({ type: 'order', version: '1', rememberIdsMs, *run() {} })
  const [before, after] = [remembering('7d'), remembering('1h')]
  await using runtime = await createTestRuntime({ actors: [before] })
  await runtime.actor(before, 'o').start(undefined, { id: 'first' })
  await runtime.actor(before, 'o').erase()
  await runtime.deploy({ actors: [after] })
  const handle = runtime.actor(after, 'o')
  await handle.start(undefined, { id: 'second' })
  await handle.erase()

  await runtime.advance('1d')
  await assert.rejects(handle.start(undefined, { id: 'first' }), REPEAT)
  assert.equal((await handle.start(undefined, { id: 'second' })).created, true)
})

test('a repeat that nobody waits for leaves a dead letter only if a new actor has the key', async () => {
  await using runtime = await engineFixture([wallet])
  const handle = runtime.actor(wallet, 'ann')
  const repeat = async () => {
    const command = {
      kind: 'message',
      commandId: 'bonus',
      target: handle.id,
      event: { type: 'ADD' },
    } as const
    runtime.engine.shard.host.submit(command)
    await runtime.advance(0)
  }
  await repeat()
  await handle.erase()
  await repeat()
  assert.deepEqual([await handle.getSnapshot(), deadLetters(runtime)], [undefined, []])

  await handle.send({ type: 'ADD' })
  await repeat()
  assert.equal((await handle.getSnapshot())?.context.cents, 1)
  await runtime.engine.deadLetters.retry(deadLetters(runtime)[0]!.id)
  assert.equal((await handle.getSnapshot())?.context.cents, 2)
})
