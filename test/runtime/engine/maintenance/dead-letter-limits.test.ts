/** Dead letters stay within their limits, and none is dropped that an actor needs. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import Database from 'better-sqlite3'
import { assign, createMachine } from 'xstate'
import type { Limits } from '../../../../actors/limits/limits.js'
import { defineActor } from '../../../../runtime/index.js'
import { assertRefolds, crashFor, deadLetters, engineWorld } from '../../../support/engine-world.js'

const DAY_MS = 86_400_000
const fail = {
  actions: assign(() => {
    throw new RangeError('no')
  }),
}
const failing = defineActor({
  type: 'failing',
  create: () => undefined,
  machine: createMachine({
    initial: 'idle',
    on: { FAIL: fail },
    states: { idle: { on: { WAIT: 'waiting' } }, waiting: { after: { 1000: fail }, on: { LEAVE: 'idle' } } },
  }),
})

async function world(t: TestContext, limits: Partial<Limits>) {
  const logged = { made: 0, dropped: 0, lines: 0 }
  const warn = ({ causes }: { causes?: { RangeError: number } }, message: string) => {
    if (causes === undefined) return
    logged[message.includes('dropped') ? 'dropped' : 'made'] += causes.RangeError
    logged.lines++
  }
  const runtime = await engineWorld([failing], limits, { warn, error: (_, message) => assert.fail(message) })
  t.after(() => runtime.stop())
  const actor = runtime.actor(failing, 'a')
  let sent = 0
  const send = async (count: number, text = '') => {
    await Promise.allSettled(
      Array.from({ length: count }, () => actor.send({ type: 'FAIL', n: ++sent, text })),
    )
    await runtime.advance(0)
  }
  const kept = () =>
    deadLetters(runtime).map(({ command }) => (command.kind === 'message' ? command.event.n : command.kind))
  return { runtime, actor, send, kept, logged }
}

test('the newest letters stay, also across a crash, and the log counts by cause', async t => {
  const { runtime, send, kept, logged } = await world(t, { deadLettersMax: 3 })
  await send(300)
  assert.deepEqual(kept(), [298, 299, 300])
  await runtime.advance(10_000)
  assert.deepEqual(logged, { made: 300, dropped: 297, lines: 2 })
  await runtime.crash()
  await send(1)
  assert.deepEqual(kept(), [299, 300, 301])
  assertRefolds(runtime)
})

test('large letters are limited by their bytes', async t => {
  const { send, kept } = await world(t, { deadLetterBytesMax: 25_000 })
  await send(5, 'x'.repeat(10_000))
  assert.deepEqual(kept(), [4, 5])
})

test('a letter is dropped after 30 days, although nothing else happens', async t => {
  const { runtime, send, kept } = await world(t, {})
  await send(1)
  await runtime.advance(20 * DAY_MS)
  await send(1)
  await runtime.crash()
  await runtime.advance(10 * DAY_MS - 1)
  assert.deepEqual(kept(), [1, 2])
  await runtime.advance(1)
  assert.deepEqual(kept(), [2])
})

test('a failed timer stays as long as its actor waits for it', async t => {
  const { runtime, actor, send, kept } = await world(t, { deadLettersMax: 1 })
  await actor.send({ type: 'WAIT' })
  await runtime.advance(1000)
  await send(3)
  assert.deepEqual(kept(), ['timer', 3])
  await runtime.advance(100 * DAY_MS)
  assert.deepEqual(kept(), ['timer'])
  await actor.send({ type: 'LEAVE' })
  await runtime.advance(30 * DAY_MS)
  assert.deepEqual(kept(), [])
})

test('letters of a release without limits stay for 30 days after the upgrade', async t => {
  const { runtime, send, kept } = await world(t, { deadLettersMax: 2 })
  await send(2)
  runtime.engine.shard.host.kill()
  const db = new Database(join(runtime.directory, 'journal.db'))
  db.exec("DELETE FROM fingerprint WHERE type = '$deadLetters'").close()
  await crashFor(runtime, 365 * DAY_MS)
  await runtime.advance(DAY_MS)
  await send(3)
  assert.deepEqual(kept(), [1, 2, 4, 5])
  await runtime.advance(29 * DAY_MS)
  assert.deepEqual(kept(), [4, 5])
})
