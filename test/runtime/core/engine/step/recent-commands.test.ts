import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { z } from 'zod'
import { digest } from '#actors/codec/digest.ts'
import { IdConflictError } from '#actors/errors/errors.ts'
import type { ActorEvent } from '#actors/model/command.ts'
import { commandHash, isHashOf } from '#runtime/core/engine/step/recent-commands.ts'

import { defineMachine, defineWorkflow } from '#runtime/index.ts'
import { counterMachine } from '#test/support/engine-counter.ts'
import { assertReplays, engineFixture, historyOf } from '#test/support/engine-fixture.ts'

const counter = defineMachine({
  machine: counterMachine,
  version: '1',
  snapshotEvery: 7,
  create: () => ({ from: 0 }),
})

suite('a repeated command id', () => {
  test('is applied once and gets the original reply, despite later commands and crashes', async () => {
    await using rt = await engineFixture([counter])
    const c = rt.actor(counter, 'c')
    const first = await c.ask({ type: 'ADD', n: 5 }, { id: 'five' })
    assert.equal(first.duplicate, false)
    for (let n = 0; n < 20; n++) await c.send({ type: 'ADD', n: 1 })
    for (const crash of [false, true]) {
      if (crash) await rt.crash()
      const again = await c.ask({ type: 'ADD', n: 5 }, { id: 'five' })
      assert.equal(again.duplicate, true)
      assert.deepEqual({ ...again, duplicate: false, snapshot: 0 }, { ...first, snapshot: 0 })
      assert.equal(JSON.stringify(again.snapshot), JSON.stringify(first.snapshot))
      assert.equal((await c.send({ type: 'ADD', n: 5 }, { id: 'five' })).duplicate, true)
    }
    assert.equal((await c.getSnapshot())?.context.n, 25)
    assert.equal((await historyOf(c)).length, 22)
  })

  test('is applied once when sent concurrently', async () => {
    await using rt = await engineFixture([counter])
    const c = rt.actor(counter, 'c')
    const answers = await Promise.all(
      Array.from({ length: 50 }, () => c.ask({ type: 'ADD', n: 1 }, { id: 'one' })),
    )
    assert.deepEqual(
      answers.map(one => one.snapshot.context.n),
      answers.map(() => 1),
    )
    assert.equal(answers.filter(one => !one.duplicate).length, 1)
  })

  test('reports again that the event was not handled', async () => {
    await using rt = await engineFixture([counter])
    const c = rt.actor(counter, 'c')
    await c.start({ from: 0 })
    const nonsense = { type: 'NONSENSE' } as never
    for (const duplicate of [false, true]) {
      const answer = await c.ask(nonsense, { id: 'n' })
      assert.deepEqual([answer.handled, answer.duplicate], [false, duplicate])
    }
  })

  test('with another payload is a conflict, and changes nothing', async () => {
    await using rt = await engineFixture([counter])
    const c = rt.actor(counter, 'c')
    await c.start({ from: 0 }, { id: 'birth' })
    await c.send({ type: 'ADD', n: 1 }, { id: 'x' })
    const conflicts = [
      c.send({ type: 'ADD', n: 2 }, { id: 'x' }),
      c.ask({ type: 'NOTE', text: '1' }, { id: 'x' }),
      c.send({ type: 'ADD', n: 1 }, { id: 'x', delayMs: 1 }),
      c.send({ type: 'ADD', n: 1 }, { id: 'birth' }),
      c.start({ from: 1 }, { id: 'birth' }),
    ]
    for (const conflict of conflicts)
      await assert.rejects(conflict, error => {
        assert.ok(error instanceof IdConflictError)
        assert.equal(error.code, 'IdConflict')
        assert.match(
          error.message,
          /counter\/c: command id '(x|birth)' was already used with a different payload: use a new id/,
        )
        return true
      })
    assert.equal((await historyOf(c)).length, 2)
    assert.equal((await c.send({ type: 'ADD', n: 1 }, { id: 'x' })).duplicate, true)
  })

  test('sent to another actor is a separate command', async () => {
    await using rt = await engineFixture([counter])
    await rt.actor(counter, 'a').send({ type: 'ADD', n: 1 }, { id: 'x' })
    const { duplicate } = await rt.actor(counter, 'b').send({ type: 'ADD', n: 2 }, { id: 'x' })
    assert.equal(duplicate, false)
  })

  test('is a duplicate even if the keys of its payload are in another order', async () => {
    await using rt = await engineFixture([counter])
    const c = rt.actor(counter, 'c')
    await c.send({ type: 'ADD', n: 1 }, { id: 'x' })
    assert.equal((await c.send({ n: 1, type: 'ADD' }, { id: 'x' })).duplicate, true)
  })
})

suite('the window of recent command ids', () => {
  for (const max of [1, 2, 5])
    test(`remembers the last ${max} and no more`, async () => {
      await using rt = await engineFixture([counter], { recentCommandsMax: max })
      const c = rt.actor(counter, 'c')
      for (let n = 0; n < 10; n++) await c.send({ type: 'ADD', n: 1 }, { id: `id-${n}` })
      const record = rt.engine.shard.journal.read('counter/c')?.record
      assert.deepEqual(
        record?.recent.map(one => one.commandId),
        Array.from({ length: max }, (_, index) => `id-${10 - max + index}`),
      )
      assert.equal((await c.send({ type: 'ADD', n: 1 }, { id: 'id-9' })).duplicate, true)
      assert.equal((await c.send({ type: 'ADD', n: 1 }, { id: 'id-0' })).duplicate, false)
    })

  test('forgets by age', async () => {
    await using rt = await engineFixture([counter], { recentCommandAgeMsMax: 1_000 })
    const c = rt.actor(counter, 'c')
    await c.send({ type: 'ADD', n: 1 }, { id: 'old' })
    await rt.advance(1_001)
    await c.send({ type: 'ADD', n: 1 }, { id: 'new' })
    assert.equal((await c.send({ type: 'ADD', n: 1 }, { id: 'old' })).duplicate, false)
  })
})

test('the hash of a message matches the stored format, on first and repeated use', () => {
  const of = (event: ActorEvent, delayMs?: number) =>
    commandHash({
      kind: 'message',
      commandId: 'c',
      target: 'counter/c',
      event,
      ...(delayMs === undefined ? {} : { delayMs }),
    })
  const types = ['GO', 'g'.repeat(500), '__proto__', '']
  for (let round = 0; round < 2; round++)
    for (const type of types) {
      assert.equal(of({ type }), digest(['message', { type }, undefined]))
      assert.equal(of({ type }, 5), digest(['message', { type }, 5]))
      assert.equal(of({ type, n: undefined }), digest(['message', { type, n: undefined }, undefined]))
    }
  assert.equal(of({ type: 'GO' }), '9943da79b2c46be28d9da08312a97122')
})

suite('a field that is undefined in a command and missing in its repeat, or the reverse', () => {
  const [whole, plain] = [{ lines: [{ sku: 'tea', coupon: undefined }] }, { lines: [{ sku: 'tea' }] }]
  const other = { lines: [{ sku: 'tea', coupon: 'MAY' }] }
  const fields = z.object({
    lines: z.array(z.object({ sku: z.string(), coupon: z.string().optional() })),
    note: z.string().default('added by the schema'),
  })
  const cart = defineWorkflow({
    type: 'cart',
    types: { events: {} as { type: 'SET'; lines: object[] } },
    *run({ sleep }, _input: { lines: object[] }) {
      yield* sleep('1d')
    },
  })
  const parsedCart = defineWorkflow({
    type: 'parsed',
    input: fields,
    events: { SET: fields },
    *run({ sleep }) {
      yield* sleep('1d')
    },
  }) as unknown as typeof cart

  for (const definition of [cart, parsedCart])
    test(`is no conflict for ${definition.type}`, async () => {
      await using rt = await engineFixture([definition])
      for (const [key, first, second] of [
        ['a', whole, plain],
        ['b', plain, whole],
      ] as const) {
        const actor = rt.actor(definition, key)
        await actor.start(first, { id: 'start' })
        await actor.send({ type: 'SET', ...first }, { id: 'set' })
        await rt.crash()
        assert.equal((await actor.start(second, { id: 'start' })).duplicate, true)
        assert.equal((await actor.start(second)).created, false)
        assert.equal((await actor.send({ type: 'SET', ...second }, { id: 'set' })).duplicate, true)
        await assert.rejects(actor.start(other), { code: 'AlreadyExists' })
        await assert.rejects(actor.send({ type: 'SET', ...other }, { id: 'set' }), { code: 'IdConflict' })
      }
      assertReplays(rt)
    })

  test('still matches the hash that an earlier release has stored', () => {
    const command = { kind: 'start', commandId: 'start', target: 'cart/a', input: whole } as const
    assert.ok(isHashOf(digest(['start', whole]), command))
    assert.ok(!isHashOf(digest(['start', other]), command))
  })
})
