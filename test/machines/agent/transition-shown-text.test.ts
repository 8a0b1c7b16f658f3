/** The text that a user has read stays when its answer fails, or is stopped between two attempts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { APICallError } from 'ai'
import { MockLanguageModelV4 } from 'ai/test'
import { defineAgent } from '#machines/agent/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { agentFixture, type TestSettings } from '#test/support/agent-fixture.ts'
import { routeOf, written } from '#test/support/chat-route.ts'
import { until } from '#test/support/until.ts'

const HALF = 'Help | Unplug it.'
const FINISH = {
  type: 'finish',
  finishReason: { unified: 'stop' },
  usage: { inputTokens: {}, outputTokens: {} },
}

const errorOf = (statusCode: number, message = 'refused') => ({
  type: 'error',
  error: new APICallError({ statusCode, message, url: 'mock', requestBodyValues: {} }),
})

/** Each request streams the next of these texts, and stays open until `end` is called. */
function haltingModel(...texts: string[]) {
  const open: ReadableStreamDefaultController[] = []
  const start = (controller: ReadableStreamDefaultController) => {
    const delta = texts[open.push(controller) - 1] ?? ''
    controller.enqueue({ type: 'text-start', id: 'text' })
    controller.enqueue({ type: 'text-delta', id: 'text', delta })
  }
  return {
    model: new MockLanguageModelV4({ doStream: async () => ({ stream: new ReadableStream({ start }) }) }),
    end(last: object): void {
      open.at(-1)!.enqueue(last)
      open.at(-1)!.close()
    },
  }
}

async function readHalf(settings: TestSettings = {}, secondText = 'Wait.') {
  const { model, end } = haltingModel('Unplug it.', secondText)
  const fixture = await agentFixture([], () => ({ model, ...settings }), { activityWaitMs: 0 })
  const route = routeOf(fixture.actor, {})
  const page = await route.page()
  const sent = page.sendMessage({ text: 'Help' })
  await page.shows(HALF)
  const awaitsRetry = () => until(async () => (await fixture.actor.pending()).find(call => call.lastError))
  async function beginSecondAttempt(): Promise<void> {
    end(errorOf(529))
    await awaitsRetry()
    await fixture.runtime.advance(2_000)
    await until(() => model.doStreamCalls[1])
  }
  return { ...fixture, ...route, page, sent, end, awaitsRetry, beginSecondAttempt }
}

test('a failed answer keeps its text, until a regeneration replaces it', async () => {
  await using chat = await readHalf()
  chat.end(errorOf(402))
  await chat.sent
  assert.deepEqual([chat.page.status, chat.page.text, await chat.transcript()], ['error', HALF, HALF])
  const regenerated = chat.page.regenerate()
  await chat.page.shows('Help | Wait.')
  chat.end(FINISH)
  await regenerated
  assert.equal(await chat.transcript(), 'Help | Wait.')
})

test('the text goes if a filter has ended the answer', async () => {
  await using chat = await readHalf()
  chat.end(errorOf(400, 'Output blocked by content filtering policy'))
  await chat.sent
  assert.deepEqual([chat.page.text, await chat.transcript()], ['Help | ', 'Help'])
})

test('a stop between two attempts keeps the text, which is stored with the call and not in memory', async () => {
  await using chat = await readHalf()
  chat.end(errorOf(529))
  await chat.awaitsRetry()
  await chat.runtime.crash()
  await chat.stop()
  await chat.actor.waitFor('idle')
  assert.equal(await chat.transcript(), HALF)
})

for (const [ending, error, expected] of [
  ['fails after a part of it', errorOf(402), HALF],
  ['is ended by a filter', errorOf(400, 'Output blocked by content filtering policy'), 'Help'],
] as const)
  test(`the first attempt's text leaves '${expected}' if the second ${ending}`, async () => {
    await using chat = await readHalf({}, 'Unplug')
    await chat.beginSecondAttempt()
    chat.end(error)
    await chat.sent
    assert.equal(await chat.transcript(), expected)
  })

for (const timeout of [{ totalMs: 5_000 }, { stepMs: 5_000 }])
  test(`an answer keeps its text after ${Object.keys(timeout)}`, async () => {
    await using chat = await readHalf({ timeout, maxRetries: 0 })
    await chat.runtime.advance(5_000)
    await chat.sent
    assert.deepEqual(
      [chat.page.error?.message, chat.page.text, await chat.transcript()],
      ['Timeout', HALF, HALF],
    )
  })

test('in a step of format 12, which a replay may take, a failed answer stores no text', async t => {
  const { model, end } = haltingModel('Unplug it.')
  const clerk = defineAgent({ type: 'clerk', version: '1', model })
  const runtime = new VirtualTimeRuntime({ actors: [clerk], format: () => 12 })
  t.after(() => runtime.stop())
  const route = routeOf(runtime.actor(clerk, 'c'), {})
  const response = await route.post({ messages: [written('m', 'Help')] })
  await until(() => model.doStreamCalls[0])
  end(errorOf(402))
  await response.text()
  assert.equal(await route.transcript(), 'Help')
})
