/** A program does not get an answer that was cut short as its result, unless the agent's author has set the limit. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isStepCount, tool } from 'ai'
import { z } from 'zod'
import { type Answer, callsTools, modelAt, says, startModelServer } from '#examples/agents/model-server.ts'
import { defineAgent } from '#machines/agent/index.ts'
import { agentFixture } from '#test/support/agent-fixture.ts'
import { refund, tools } from '#test/support/refusing-chat.ts'

const endsWith =
  (reason: string): Answer =>
  response =>
    response.end(JSON.stringify({ choices: [{ message: { content: '' }, finish_reason: reason }] }))

for (const [cause, answer, settings, expected] of [
  ['the default limit of steps', refund('o-1'), {}, /^NoOutput: .*set stopWhen/],
  ['its own limit of steps', refund('o-1'), { stopWhen: isStepCount(20) }, /^tool-calls$/],
  ["the provider's limit of tokens", endsWith('length'), {}, /^NoOutput: .*set maxOutputTokens/],
  ['its own limit of tokens', endsWith('length'), { maxOutputTokens: 9 }, /^length$/],
  [
    'the limit of prepareStep',
    endsWith('length'),
    { prepareStep: () => ({ maxOutputTokens: 9 }) },
    /^length$/,
  ],
  ['a content filter', endsWith('content_filter'), {}, /^NoOutput: .*content-filter/],
] as const)
  test(`an agent that ends at ${cause} gives ${expected}`, async () => {
    await using fixture = await agentFixture(
      () => answer,
      () => ({ tools, ...settings }),
    )
    await fixture.actor.start({ prompt: 'Check all pages' })
    const ending = await fixture.actor.output().then(
      ({ finishReason }) => `${finishReason}`,
      ({ cause }) => `${cause.code}: ${cause.message}`,
    )
    assert.match(ending, expected)
  })

test('a sub-agent that ends at such a limit does not fail, and its caller is told', async () => {
  await using server = await startModelServer([endsWith('length')])
  const review = defineAgent({ type: 'review', version: '1', model: modelAt(server.url) })
  await using chat = await agentFixture(
    [callsTools(['review', { prompt: 'Check it' }]), says('Done')],
    () => ({
      tools: { review: tool({ inputSchema: z.object({ prompt: z.string() }) }) },
      actors: { review },
    }),
  )
  const { messages } = await chat.say('Check all pages')
  assert.match(JSON.stringify(messages), /the sub-agent did not finish/)
})
