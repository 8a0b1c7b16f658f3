/** Dead letters stay within their limits, and none is dropped that an actor needs. */

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import Database from 'better-sqlite3'
import { assign, createMachine } from 'xstate'
import type { Limits } from '#actors/limits/limits.ts'
import { IS_RARE_LETTER } from '#journal/sqlite/tables/schema.ts'
import { lettersExpireAt } from '#runtime/core/engine/maintenance/dead-letter-ages.ts'
import { defineMachine } from '#runtime/index.ts'

import { isSoak, slowTest } from '#test/support/effort.ts'
import {
  assertReplays,
  crashFor,
  deadLetters,
  engineFixture,
  sendUnawaited,
} from '#test/support/engine-fixture.ts'

const DAY_MS = 86_400_000
const fail = {
  actions: assign(() => {
    throw new RangeError('no')
  }),
}
const failing = defineMachine({
  type: 'failing',
  create: () => undefined,
  machine: createMachine({ on: { FAIL: fail } }),
})

async function fixture(t: TestContext, limits: Partial<Limits>) {
  const logged = { made: 0, dropped: 0, lines: 0 }
  const warn = ({ causes }: { causes?: { RangeError: number } }, message: string) => {
    if (causes === undefined) return
    logged[message.includes('dropped') ? 'dropped' : 'made'] += causes.RangeError
    logged.lines++
  }
  const runtime = await engineFixture([failing], limits, {
    warn,
    error: (_, message) => assert.fail(message),
  })
  t.after(() => runtime.stop())
  const actor = runtime.actor(failing, 'a')
  let sent = 0
  const send = async (count: number, text = '') => {
    const events = Array.from({ length: count }, () => ({ type: 'FAIL', n: ++sent, text }))
    await Promise.all(events.map(event => sendUnawaited(runtime.engine, actor.id, event)))
    await runtime.advance(0)
  }
  const kept = () =>
    deadLetters(runtime).map(({ command }) => (command.kind === 'message' ? command.event.n : command.kind))
  return { runtime, actor, send, kept, logged }
}

test('the newest letters stay, also across a crash, and the log counts by cause', async t => {
  const { runtime, send, kept, logged } = await fixture(t, { deadLettersMax: 3 })
  await send(300)
  assert.deepEqual(kept(), [298, 299, 300])
  await runtime.advance(10_000)
  assert.deepEqual(logged, { made: 300, dropped: 297, lines: 2 })
  await runtime.crash()
  await send(1)
  assert.deepEqual(kept(), [299, 300, 301])
  assertReplays(runtime)
})

test('large letters are limited by their bytes', async t => {
  const { send, kept } = await fixture(t, { deadLetterBytesMax: 25_000 })
  await send(5, 'x'.repeat(10_000))
  assert.deepEqual(kept(), [4, 5])
})

test('a letter has no default age', async t => {
  const { runtime, send, kept } = await fixture(t, {})
  await send(1)
  await runtime.advance(1_000 * DAY_MS)
  assert.deepEqual(kept(), [1])
  assert.equal(lettersExpireAt(runtime.engine.service.journal, runtime.engine.service.clock.now()), undefined)
})

test('a letter is dropped after deadLetterAgeMsMax, although nothing else happens', async t => {
  const { runtime, send, kept } = await fixture(t, { deadLetterAgeMsMax: 30 * DAY_MS })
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
  const { runtime, actor, send, kept } = await fixture(t, {
    deadLettersMax: 1,
    deadLetterAgeMsMax: 30 * DAY_MS,
  })
  const event = { type: 'FAIL' }
  await runtime.engine.service.submit({
    kind: 'message',
    commandId: 'later',
    target: actor.id,
    event,
    delayMs: 1000,
  })
  await runtime.advance(1000)
  await send(3)
  assert.deepEqual(kept(), ['timer', 3])
  await runtime.advance(100 * DAY_MS)
  assert.deepEqual(kept(), ['timer'])
  await actor.terminate('enough')
  await runtime.advance(30 * DAY_MS)
  assert.deepEqual(kept(), [])
})

test('letters of a release without limits age from the upgrade', async t => {
  const { runtime, send, kept } = await fixture(t, { deadLettersMax: 2, deadLetterAgeMsMax: 30 * DAY_MS })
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

test('without a limit of the user, only unreadable messages are limited by number and bytes', async t => {
  const { runtime, send, kept } = await fixture(t, {
    unreadableLettersMax: 2,
    unreadableLetterBytesMax: 5_000,
  })
  const sendUnreadable = async (n: number) => {
    const event = { type: '$unreadable', n }
    runtime.engine.shard.host.submit({ kind: 'message', commandId: `${n}`, target: 'nothing/x', event })
    await runtime.advance(1000)
  }
  await send(3, 'x'.repeat(10_000))
  for (const n of [-1, -2, -3]) await sendUnreadable(n)
  await runtime.crash()
  await sendUnreadable(-4)
  assert.deepEqual(kept(), [1, 2, 3, -3, undefined, -4])

  // One notice reports the drops. Once an operator has dropped it, the next drop makes another.
  const notices = async () =>
    (await runtime.engine.api.problems()).problems.filter(
      ({ example }) => example.error?.name === 'LettersDropped',
    )
  const [notice] = await notices()
  assert.equal(notice!.count, 1)
  await runtime.engine.deadLetters.drop(notice!.example.letter!)
  await runtime.advance(1000)
  assert.deepEqual(await notices(), [])
  await sendUnreadable(-5)
  assert.equal((await notices()).length, 1)
})

slowTest('many letters stay, and a start reads few of them', async t => {
  // They are more than the limit of unreadable messages, which only the soak leaves at its default.
  const count = isSoak ? 10_500 : 1_500
  const { runtime, send } = await fixture(t, isSoak ? {} : { unreadableLettersMax: 1_000 })
  const journal = () => runtime.engine.shard.journal
  for (let sent = 0; sent < count; sent += 500) await send(500)
  await runtime.advance(60_000)
  assert.equal(journal().countDeadLetters(), count)
  const reads = t.mock.method(Object.getPrototypeOf(journal()), 'deadLetters')
  await runtime.crash()
  await runtime.advance(DAY_MS)
  assert.ok(reads.mock.calls.flatMap((call: { result: unknown }) => call.result).length < 10)
  reads.mock.restore()
  const db = new Database(join(runtime.directory, 'journal.db'), { readonly: true })
  const plan = db.prepare(
    `EXPLAIN QUERY PLAN SELECT bytes FROM dead_letter WHERE (segment, ordinal) > (0, 0) AND segment < 9 AND (${IS_RARE_LETTER}) ORDER BY segment, ordinal`,
  )
  assert.match(JSON.stringify(plan.all()), /dead_letter_if_rare/)
  db.close()
})

test('doctor warns a week before a letter is dropped, also from the files alone', async t => {
  const { runtime, send } = await fixture(t, { deadLetterAgeMsMax: 10 * DAY_MS })
  const { service } = runtime.engine
  const warnings = async () =>
    (await service.api.doctor()).filter(({ about }) => about === 'old dead letters')
  await runtime.advance(DAY_MS)
  await send(1)
  const expiresAt = service.clock.now() + 10 * DAY_MS
  await runtime.advance(3 * DAY_MS - 1)
  assert.deepEqual(await warnings(), [])
  await runtime.advance(1)
  assert.match((await warnings())[0]!.found, new RegExp(new Date(expiresAt).toISOString()))
  assert.equal(lettersExpireAt(service.journal, service.clock.now()), expiresAt)
  await runtime.advance(7 * DAY_MS)
  assert.deepEqual(await warnings(), [])
})
