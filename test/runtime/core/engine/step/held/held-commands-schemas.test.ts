/** The events that a failed actor holds pass its schemas when they are released. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { z } from 'zod'
import { defineWorkflow, starts } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { Outside, retryAll, runtimeFor } from '#test/support/retry-fixture.ts'

const note = { type: 'NOTE', text: 'held' } as const

/** A failed actor that holds `note` under the id `n-1`. */
async function holding(t: TestContext, isValid: () => boolean | Promise<boolean>) {
  const notes = defineWorkflow({
    type: 'notes',
    version: '1',
    reopen: 'failed',
    events: { NOTE: z.object({ text: z.string().refine(isValid) }), FAIL: z.object({}) },
    context: { texts: [] as string[] },
    *run({ receive, context }) {
      for (;;) {
        const event = yield* receive(['NOTE', 'FAIL'])
        if (event.type === 'FAIL') throw new Error('broken')
        context.texts.push(event.text)
      }
    },
  })
  const runtime = await createTestRuntime({ actors: [notes], logger: { warn() {}, error() {} } })
  t.after(() => runtime.stop())
  const handle = runtime.actor(notes, 'a')
  await handle.start()
  await handle.send({ type: 'FAIL' })
  await handle.send(note, { id: 'n-1' })
  async function letters() {
    const ids = []
    for await (const { id } of runtime.deadLetters.list()) ids.push(id)
    return ids
  }
  const texts = async () => (await handle.getSnapshot())!.context.texts
  return { runtime, handle, letters, texts }
}

test('an asynchronous schema is awaited', async t => {
  const { handle, letters, texts } = await holding(t, async () => true)
  await handle.reset({ toSeq: 1, reason: 'repaired' })
  assert.deepEqual([await texts(), await letters()], [['held'], []])
})

test('also for equal events', async t => {
  const { handle, letters, texts } = await holding(t, async () => true)
  await handle.send(note)
  await handle.reset({ toSeq: 1, reason: 'repaired' })
  assert.deepEqual([await texts(), await letters()], [['held', 'held'], []])
})

test('also when a start reopens the actor', async t => {
  const { handle, letters, texts } = await holding(t, async () => true)
  await Promise.all([handle.start(), handle.send({ type: 'NOTE', text: 'later' })])
  assert.deepEqual([await texts(), await letters()], [['held', 'later'], []])
})

test('also when an event reopens the actor', async t => {
  const { handle, letters, texts } = await holding(t, async () => true)
  await handle.send({ type: 'NOTE', text: 'later' }, { start: undefined })
  assert.deepEqual([await texts(), await letters()], [['held', 'later'], []])
})

test('one that is refused, and then repeated by its sender, is not applied again from its dead letter', async t => {
  let isValid = true
  const { runtime, handle, letters, texts } = await holding(t, () => isValid)
  isValid = false
  await handle.reset({ toSeq: 1, reason: 'repaired' })
  isValid = true
  await handle.send(note, { id: 'n-1' })
  const [letter] = await letters()
  await runtime.deadLetters.retry(letter!)
  assert.deepEqual([await texts(), await letters()], [['held'], []])
})

test('an actor that is resumed with its starter gets them too', async t => {
  const outside = new Outside()
  const started = defineWorkflow({
    type: 'started',
    version: '1',
    actors: { act: outside.activity() },
    events: { NOTE: z.object({ text: z.string().refine(async () => true) }) },
    *run({ act, receive }) {
      yield* act('work')
      return (yield* receive('NOTE', { timeoutMs: 0 }))?.text
    },
  })
  const starter = defineWorkflow({
    type: 'starter',
    version: '1',
    actors: { start: starts(started) },
    *run({ start }) {
      return yield* start({ key: 'a', input: undefined })
    },
  })
  const runtime = runtimeFor(t, [starter, started])
  outside.down.add('work')
  await runtime.actor(starter, 'a').start()
  await assert.rejects(runtime.actor(starter, 'a').output())
  await runtime.actor(started, 'a').send(note)
  await runtime.crash()
  outside.repair()
  await retryAll(runtime, starter)
  assert.equal(await runtime.actor(starter, 'a').output(), 'held')
})
