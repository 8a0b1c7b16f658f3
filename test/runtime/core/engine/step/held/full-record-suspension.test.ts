import assert from 'node:assert/strict'
import { test } from 'node:test'
import { activity, defineWorkflow, each, step, undo } from '#runtime/index.ts'
import { assertReplays, deadLetters, engineFixture, listeningLogger } from '#test/support/engine-fixture.ts'

const BYTES_MAX = 1_000_000
const PAGES = Array.from({ length: 14 }, (_, page) => page)
const SHAPES = ['a loop', 'all', 'each'] as const

/** An import that is suspended, since its pages take 1.4 times its record. */
async function fullImport(shape: (typeof SHAPES)[number], hasUndo = true) {
  const done: unknown[] = []
  const read = activity(async ({ input }: { input: number }) => String(done.push(input)).padEnd(100_000))
  const job = defineWorkflow({
    type: 'import',
    version: '1',
    types: { events: {} as { type: 'CONFIRM' } },
    actors: { read, readEach: each(read, { concurrency: 2 }) },
    *run({ read, readEach, all, receive }) {
      if (hasUndo) yield* undo(() => step('rollBack', () => void done.push('rollBack')))
      if (shape === 'all') yield* all(PAGES.map(page => read(page)))
      else for (const page of shape === 'each' ? PAGES.slice(0, -5) : PAGES) yield* read(page)
      if (shape === 'each') yield* readEach(PAGES.slice(-5))
      yield* receive('CONFIRM')
    },
  })
  const logger = listeningLogger()
  const rt = await engineFixture([job], { recordBytesMax: BYTES_MAX }, logger)
  const actor = rt.actor(job, 'j')
  await actor.start()
  await rt.advance('1h')
  return { rt, actor, done, logger, [Symbol.asyncDispose]: () => rt.stop() }
}

for (const shape of SHAPES) {
  test(`a run that fills its record in ${shape} waits for a higher limit, and repeats no call`, async () => {
    await using fixture = await fullImport(shape)
    const { rt, actor, done } = fixture
    await actor
      .send({ type: 'CONFIRM' })
      .catch(error => assert.deepEqual([shape, error.code], ['all', 'Unavailable']))
    await rt.crash()
    const why = await rt.engine.service.api.why({ address: actor.id })
    assert.match(why!.sentence, /by its full record until limits.recordBytesMax is raised/)
    await assert.rejects(actor.retry(), /RecordFull.*raise limits.recordBytesMax/)
    Object.assign(rt.engine.service.limits, { recordBytesMax: 2 * BYTES_MAX })
    await rt.crash()
    await rt.advance('1h')
    // The results have left no room for the event.
    if (shape === 'all') await actor.send({ type: 'CONFIRM' })
    assert.equal((await actor.getSnapshot())?.status, 'done')
    assert.deepEqual(done, PAGES)
    assert.deepEqual(deadLetters(rt), [])
    assertReplays(rt)
  })

  test(`a run that fills its record in ${shape} compensates only when an operator gives it up`, async () => {
    await using fixture = await fullImport(shape)
    const { rt, actor, done } = fixture
    assert.ok(!done.includes('rollBack'))
    await actor.release({ drop: true })
    await rt.advance('1h')
    const snapshot = await actor.getSnapshot()
    assert.match(Object(snapshot?.error).message, /its record/)
    assert.equal(done.indexOf('rollBack'), done.length - 1)
    assertReplays(rt)
  })
}

test('the log and a refusal name the limit that a full run waits for', async () => {
  await using fixture = await fullImport('a loop')
  const cure = /is suspended until limits.recordBytesMax is raised/
  assert.match(fixture.logger.logged.join(), cure)
  await assert.rejects(fixture.actor.ask({ type: 'CONFIRM' }), cure)
})

test('the events that a full run has held become dead letters when it is given up', async () => {
  await using fixture = await fullImport('a loop')
  const { rt, actor } = fixture
  await actor.send({ type: 'CONFIRM' })
  await actor.release({ drop: true })
  await rt.advance('1h')
  assert.deepEqual([rt.engine.service.load().queuedEvents, (await rt.stats()).deadLetters], [0, 1])
})

test('so do its queued events, also if it has nothing to compensate', async () => {
  await using fixture = await fullImport('a loop', false)
  const { rt, actor } = fixture
  const command = { kind: 'message', target: actor.id, commandId: 'c', event: { type: 'CONFIRM' } } as const
  rt.engine.shard.host.deliver({ command, bytes: 100, wantsNoReply: true, respond() {} })
  await rt.advance(0)
  assert.equal(rt.engine.service.load().queuedEvents, 1)
  await actor.release({ drop: true })
  await rt.advance('1h')
  assert.deepEqual([rt.engine.service.load().queuedEvents, (await rt.stats()).deadLetters], [0, 1])
})
