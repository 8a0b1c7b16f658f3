/** A consumer group keeps nothing of an erased actor's events, and neither does a later backup. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { limits } from '#actors/limits/limits.ts'
import { Compaction } from '#journal/compaction/compaction.ts'
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { connect, createRuntime } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { perdure } from '#test/scenarios/cli/terminal.ts'
import { assertOnlyBobIsLeft, giveUpEvents, lettersOf, SECRET_KEY } from '#test/support/given-up-events.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { person } from '#test/support/note-taker.ts'
import { filesWith } from '#test/support/stored-text.ts'
import { until } from '#test/support/until.ts'

const logger = { warn() {}, error: (_: object, message: string) => assert.fail(message) }

function setUp(t: TestContext) {
  const { path: root, remove } = temporaryDirectory()
  t.after(remove)
  const path = join(root, 'data')
  const start = async () => (await createRuntime({ actors: [person], path, logger })) as EmbeddedRuntime
  return { root, path, start }
}

function assertVerifies({ shard, bindings }: EmbeddedRuntime): void {
  assert.deepEqual(verifyJournal(shard.journal, bindings, limits).differences, [])
}

test('letters, history, state and problems of a group, and a backup', async t => {
  const { root, path, start } = setUp(t)
  await using runtime = await start()
  await using client = await connect({ actors: [person], path, logger })
  const group = await giveUpEvents(client, 'mailer')
  // Moves the ids of the group's commands into the index.
  for (let count = 0; count < 70; count++) await client.consumerGroup('mailer', person)
  const rewrites = t.mock.method(Compaction.prototype, 'cleaned').mock
  await client.actor(person, SECRET_KEY).erase()
  assert.deepEqual([rewrites.callCount(), runtime.shard.journal.hasErasure], [1, false])
  await runtime.backup(join(root, 'backup'))
  assert.deepEqual(filesWith(root, 'secret-'), [])
  assert.doesNotMatch(JSON.stringify(await runtime.api.problems()), /secret/)
  assert.equal((await group.status()).deadLettered, 5)
  await assertOnlyBobIsLeft(runtime, 'mailer')
  assertVerifies(runtime)
})

test('without a runtime, and for a group that is quarantined', async t => {
  const { path, start } = setUp(t)
  const address = 'perdure:group/mailer'
  await using first = await start()
  await giveUpEvents(first, 'mailer')
  await first.api.quarantine({ address, reason: 'a test' })
  await first.stop()
  await perdure(path, 'erase', `person/${SECRET_KEY}`)
  assert.deepEqual(filesWith(path, 'secret-'), [])
  await using second = await start()
  await second.api.release({ address })
  await assertOnlyBobIsLeft(second, 'mailer')
  assertVerifies(second)
})

test('the letters of a group that was removed', async t => {
  const { path, start } = setUp(t)
  await using runtime = await start()
  await (await giveUpEvents(runtime, 'mailer')).remove()
  await runtime.actor(person, SECRET_KEY).erase()
  assert.deepEqual(filesWith(path, 'secret-'), [])
  assert.equal((await lettersOf(runtime)).length, 1)
})

test('a consumer that has read events before the erasure stores no copy of them after it', async t => {
  const { path, start } = setUp(t)
  await using runtime = await start()
  const group = await runtime.consumerGroup('mailer', person)
  const seen: string[] = []
  let fail = () => {}
  const failing = new Promise<void>(resolve => {
    fail = resolve
  })
  const handler = async (delivery: { event: unknown }) => {
    const event = delivery.event as { text: string }
    seen.push(event.text)
    await failing
    if (event.text !== 'public') throw new Error(event.text)
  }
  const consumer = group.consume(handler, { concurrency: 1, retry: { attempts: 1 } })
  const note = (key: string, text: string) => runtime.actor(person, key).send({ type: 'NOTE', text })
  await note(SECRET_KEY, 'secret-running')
  await until(() => seen.length > 0 || undefined)
  await note(SECRET_KEY, 'secret-read-ahead')
  await note('bob', 'public')
  await runtime.actor(person, SECRET_KEY).erase()
  fail()
  await until(async () => (await group.status()).handled === 1 || undefined)
  await consumer.stop()
  assert.deepEqual(seen, ['secret-running', 'public'])
  assert.deepEqual(filesWith(path, 'secret-'), [])
  assert.deepEqual(await lettersOf(runtime), [])
  assertVerifies(runtime)
})

test('letters that were retried all at once', async t => {
  const { path, start } = setUp(t)
  await using runtime = await start()
  const group = await runtime.consumerGroup('mailer', person)
  const consumer = group.consume(() => Promise.reject(new Error('down')), { retry: { attempts: 1 } })
  for (const text of ['secret-1', 'secret-2']) await runtime.actor(person, 'ann').send({ type: 'NOTE', text })
  await until(async () => (await group.status()).deadLettered === 2 || undefined)
  await consumer.stop()
  const [problem] = (await runtime.api.problems()).problems
  const { stdout, stderr } = await perdure(path, 'problems', 'retry', problem!.id)
  assert.match(stdout, /1 applied, 0 failed/, stderr)
  assert.equal((await group.status()).pending, 2)
  await runtime.actor(person, 'ann').erase()
  assert.deepEqual(filesWith(path, 'secret-'), [])
})

test('the reason for giving up an event whose type no consumer lists any more', async () => {
  await using runtime = new VirtualTimeRuntime({ actors: [person], logger })
  const withoutNotes = { events: ['another type' as 'noted'] }
  const group = await runtime.consumerGroup('mailer', person, withoutNotes)
  // A deploy adds the type, and is rolled back.
  await runtime.consumerGroup('mailer', person, { events: [...withoutNotes.events, 'noted'] })
  group.consume(() => {})
  await runtime.actor(person, SECRET_KEY).send({ type: 'NOTE', text: 'secret-note' })
  await runtime.advance('20m')
  const [letter] = await lettersOf(runtime)
  assert.match(letter!.error.message, /secret-key has no consumer/)

  await runtime.actor(person, SECRET_KEY).erase()
  assert.deepEqual(filesWith(runtime.directory, 'secret-'), [])
})
