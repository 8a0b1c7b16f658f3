import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tool } from 'ai'
import { MockLanguageModelV4 } from 'ai/test'
import { z } from 'zod'
import { type Answered, defineAgent } from '#machines/agent/index.ts'
import { generated } from '#test/ledger/actors/agent.ts'
import { Deploys } from '#test/support/edited-code.ts'
import { assertReplays, engineFixture } from '#test/support/engine-fixture.ts'

/** Calls the tool that a message names, and repeats any other message. Each call takes two tokens. */
const model = new MockLanguageModelV4({
  async doGenerate({ prompt }) {
    const { text = 'the result' } = Object(prompt.at(-1)?.content.at(-1))
    if (text === 'fail') throw new Error('refused')
    return text === 'research' || text === 'wait'
      ? generated({ type: 'tool-call', toolCallId: '1', toolName: text, input: '{"prompt":"facts"}' })
      : generated({ type: 'text', text: `re ${text}` })
  },
})
const open = tool({ inputSchema: z.object({ prompt: z.string() }) })
const settings = { type: 'bot', version: '1', model, stream: false, maxRetries: 0, emitAnswers: true }

test('a consumer group gets each answer in order and with its tokens, through an outage and crashes', async () => {
  const actors = { research: defineAgent({ ...settings, type: 'researcher' }) }
  const bot = defineAgent({ ...settings, tools: { research: open, wait: open }, actors })
  await using rt = await engineFixture([bot])
  const answers: Answered[] = []
  let isDown = true
  const group = await rt.consumerGroup('messenger', bot)
  group.consume(async ({ event }) => {
    if (isDown) throw new Error('503')
    answers.push(event)
  })
  const chat = rt.actor(bot, 'ann')
  for (const message of ['one', 'research', 'fail', 'wait', 'STOP', 'wait']) {
    await chat.send(message === 'STOP' ? { type: 'STOP' } : { type: 'MESSAGE', message })
    await chat.waitFor(message === 'wait' ? 'waiting' : 'idle')
    await rt.crash()
  }
  await chat.cancel('closed')
  isDown = false
  await rt.advance('10m')
  assert.deepEqual(
    answers.map(({ text, finishReason, usage }) => [text, finishReason, usage.totalTokens]),
    [
      ['re one', 'stop', 2],
      ['re the result', 'stop', 6],
      ['', 'error', 0],
      ['', 'stopped', 2],
      ['', 'stopped', 2],
    ],
  )
  assert.equal((await chat.getSnapshot())?.context.usage.totalTokens, 12)
  assertReplays(rt)
})

test('entries replay as they were when the setting is turned on and off', async t => {
  const site = new Deploys(t)
  for (const [index, emitAnswers] of [false, true, false, true].entries()) {
    await site.deploy(defineAgent({ ...settings, emitAnswers }))
    await site.actor('k').ask({ type: 'MESSAGE', message: `${index}` }, { id: site.id, until: 'idle' })
    assert.deepEqual(site.differences(), [])
  }
  const seen: string[] = []
  for await (const { event } of site.actor('k').events({ after: '0' }))
    if (seen.push(`${event.text}: ${event.usage.totalTokens}`) === 2) break
  assert.deepEqual(seen, ['re 1: 2', 're 3: 2'])
})

test('an error in onFinish is logged, and fails nothing', async () => {
  const bot = defineAgent({ ...settings, onFinish: () => Promise.reject(new Error('the database is down')) })
  const lines: string[] = []
  const warn = (...line: unknown[]) => void lines.push(JSON.stringify(line))
  await using rt = await engineFixture([bot], {}, { warn, error: warn })
  await rt.actor(bot, 'k').start({ prompt: 'one' })
  assert.equal((await rt.actor(bot, 'k').output()).text, 're one')
  assert.match(lines.join(), /onFinish.*the database is down/)
})
