import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MockLanguageModelV4 } from 'ai/test'
import { defineAgent } from '#machines/agent/index.js'
import { assertRefolds, engineFixture } from '#test/support/engine-fixture.js'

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
  assertRefolds(rt)
})
