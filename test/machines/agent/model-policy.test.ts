import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MockLanguageModelV4 } from 'ai/test'
import { defineAgent, modelActivity } from '#machines/agent/index.ts'
import { defineWorkflow } from '#runtime/index.ts'
import { assertReplays, engineFixture } from '#test/support/engine-fixture.ts'

test("a model's timeouts name the setting of defineAgent that gives it more time", async () => {
  const model = new MockLanguageModelV4({ doGenerate: () => new Promise(() => {}) })
  const writer = defineAgent({ type: 'writer', version: '1', model, timeout: { stepMs: 30_000 } })
  const logged: string[] = []
  const note = (fields: object) => void logged.push(JSON.stringify(fields))
  await using rt = await engineFixture([writer], {}, { warn: note, error: note })
  await rt.actor(writer, 'w').start({ prompt: 'Write the yearly report' })
  await rt.advance('70s')
  const [call] = await rt.actor(writer, 'w').pending()
  assert.equal(call?.attempt, 3)
  for (const text of [logged.join(), call.lastError!.message]) {
    assert.match(text, /raise 'timeout.stepMs'/)
    assert.doesNotMatch(text, /attemptMs/)
  }
  assertReplays(rt)
})

test("a call whose total time has run out is not told to raise 'timeout.stepMs'", async () => {
  const model = new MockLanguageModelV4({ doGenerate: () => new Promise(() => {}) })
  const report = defineWorkflow({
    type: 'report',
    version: '1',
    actors: { write: modelActivity({ model, timeout: { totalMs: 30_000 } }) },
    *run({ write }) {
      yield* write({ messages: [{ role: 'user', content: 'Write the yearly report' }] })
    },
  })
  const logged: string[] = []
  const note = (fields: object) => void logged.push(JSON.stringify(fields))
  await using rt = await engineFixture([report], {}, { warn: note, error: note })
  await rt.actor(report, 'r').start()
  await rt.advance('40s')
  assert.match(logged.join(), /no result within 30000 ms/)
  assert.doesNotMatch(logged.join(), /stepMs/)
})
