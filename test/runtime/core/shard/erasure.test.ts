/** An erased actor leaves no byte in the data directory, and no other actor keeps waiting for it. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setup } from 'xstate'
import { limits } from '#actors/limits/limits.ts'
import { Compaction } from '#journal/compaction/compaction.ts'
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { connect, createRuntime, defineMachine, starts } from '#runtime/index.ts'
import { withJournal } from '#runtime/tools/cli/sources/offline.ts'
import { slowTest } from '#test/support/effort.ts'
import { sendUnawaited } from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { person } from '#test/support/note-taker.ts'
import { filesWith } from '#test/support/stored-text.ts'
import { NEVER_MS } from '#test/support/timeouts.ts'
import { untilEqual } from '#test/support/until.ts'

const logger = { warn() {}, error: (_: object, message: string) => assert.fail(message) }

function directory(t: TestContext): string {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  return path
}

test('erases key, states, events, attributes, children and dead letters; other actors stay', async t => {
  const path = directory(t)
  await using runtime = (await createRuntime({ actors: [person], path, logger })) as EmbeddedRuntime
  const [erased, bob] = [runtime.actor(person, 'secret-key'), runtime.actor(person, 'bob')]
  for (const length of [1, 3_000, 3_001, 1])
    await Promise.all([
      erased.send({ type: 'NOTE', text: 'secret-'.repeat(length) }),
      bob.send({ type: 'NOTE', text: 'public' }),
    ])
  await Promise.allSettled([
    sendUnawaited(runtime, erased.id, { type: 'FAIL', text: 'secret-' }),
    sendUnawaited(runtime, bob.id, { type: 'FAIL', text: 'public' }),
  ])
  await runtime.compact()
  assert.notDeepEqual(filesWith(path, 'secret-'), [])
  await assert.rejects(runtime.api.erase({ address: 'person/bob/diary' }), /expected a root actor/)

  await using client = await connect({ actors: [person], path })
  assert.deepEqual(await client.actor(person, 'secret-key').erase(), { existed: true })
  assert.deepEqual(filesWith(path, 'secret-'), [])
  assert.equal(await erased.getSnapshot(), undefined)
  assert.equal((await runtime.api.deadLetters()).length, 1)
  const { journal } = runtime.shard
  assert.equal([...journal.published(0)].flatMap(one => one.published).length, 4)
  assert.deepEqual(verifyJournal(journal, runtime.bindings, limits).differences, [])
  assert.deepEqual(await erased.erase(), { existed: false })
  assert.equal((await erased.ask({ type: 'NOTE', text: 'new' })).snapshot.context.notes, 1)
})

test('erasures with `compact: false` leave the rewrite to the next erasure, or else to the runtime', async t => {
  const path = directory(t)
  await using runtime = await createRuntime({ actors: [person], path, logger })
  const keys = ['secret-a', 'secret-b', 'secret-c', 'forgotten']
  for (const key of keys) await runtime.actor(person, key).send({ type: 'NOTE', text: key })
  const rewrites = t.mock.method(Compaction.prototype, 'cleaned').mock
  const { postpone } = Compaction.prototype
  const waits = t.mock.method(Compaction.prototype, 'postpone', function (this: Compaction) {
    postpone.call(this, NEVER_MS)
  }).mock
  await using client = await connect({ actors: [person], path })
  for (const key of ['secret-a', 'secret-b']) await client.actor(person, key).erase({ compact: false })
  assert.equal(await client.actor(person, 'secret-b').getSnapshot(), undefined)
  await client.actor(person, 'secret-c').erase()
  assert.deepEqual([rewrites.callCount(), filesWith(path, 'secret-')], [1, []])

  waits.mockImplementation(function (this: Compaction) {
    postpone.call(this, 1)
  })
  await client.actor(person, 'forgotten').erase({ compact: false })
  await untilEqual(() => (runtime as EmbeddedRuntime).shard.journal.hasErasure, false)
  assert.deepEqual(filesWith(path, 'forgotten'), [])
})

const host = defineMachine({
  version: '1',
  machine: setup({ actors: { guest: starts(person) } }).createMachine({
    id: 'host',
    initial: 'waiting',
    states: {
      waiting: { invoke: { src: 'guest', input: { key: 'guest', input: undefined }, onError: 'told' } },
      told: {},
    },
  }),
})

for (const isAtRest of [false, true])
  slowTest(
    `the erased actor's invoker gets an error${isAtRest ? ', also after an offline erase' : ''}`,
    async t => {
      const options = { actors: [person, host], path: directory(t), logger }
      {
        await using runtime = await createRuntime(options)
        await runtime.actor(host, 'h').start(undefined)
        await runtime.actor(person, 'guest').send({ type: 'NOTE', text: 'secret-' })
        if (!isAtRest) await runtime.actor(person, 'guest').erase()
      }
      if (isAtRest)
        await withJournal(options.path, undefined, new SystemClock(), api =>
          api.erase({ address: 'person/guest' }),
        )
      assert.deepEqual(filesWith(options.path, 'secret-'), [])
      await using runtime = await createRuntime(options)
      await runtime.actor(host, 'h').waitFor('told')
      assert.equal(await runtime.count(person), 0)
    },
  )
