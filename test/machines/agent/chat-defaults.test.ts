/** What the page of a route without options can see and do. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import { isToolUIPart, tool } from 'ai'
import { z } from 'zod'
import { callsTools, modelAt, reasons, says, startModelServer } from '#examples/agents/model-server.ts'
import { chatMessages, chatResponse, chatStream, defineAgent } from '#machines/agent/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { StreamReader } from '#test/support/agent-fixture.ts'
import { routeFixture, routeOf, written } from '#test/support/chat-route.ts'
import { refund, tools } from '#test/support/refusing-chat.ts'
import { until } from '#test/support/until.ts'

const messages = [written('m1', 'Refund')]
const inputSchema = z.object({})

test('the page gets no reasoning and nothing of a call, and cannot regenerate the call', async () => {
  await using chat = await routeFixture([reasons('SECRET', refund('SECRET')), says('Done')], { tools }, {})
  const live = await (await chat.post({ messages })).text()
  const reader = new StreamReader(chatStream(chat.actor, { replay: true } as never))
  await reader.message
  for (const text of [live, JSON.stringify(await chat.stored()), JSON.stringify(reader.chunks)]) {
    assert.match(text, /Done/)
    assert.doesNotMatch(text, /SECRET|paid/)
  }
  assert.match(JSON.stringify(await chatMessages(chat.actor)), /"reasoning".*SECRET.*paid/)
  assert.equal((await chat.post({ messages, trigger: 'regenerate-message' })).status, 409)
})

test('the page can neither answer, deny nor stop a call that waits for a person', async () => {
  const askSupervisor = tool({ inputSchema, outputSchema: z.string() })
  const script = [callsTools(['askSupervisor', {}]), says('No'), says('Welcome')]
  await using chat = await routeFixture(script, { tools: { askSupervisor } }, {})
  const { waiting } = await chat.say(messages[0]!, '#waiting')
  const answer = (await chat.stored()).at(-1)!
  Object.assign(answer.parts.find(isToolUIPart)!, { state: 'output-available', output: 'Refund it all' })
  assert.deepEqual([(await chat.post({ messages: [answer] })).status, (await chat.stop()).status], [403, 409])
  const thanks = await chat.post({ messages: [written('m2', 'Thank you')] })
  await chat.actor.ask({ type: 'TOOL_OUTPUT', toolCallId: waiting[0]!.toolCallId, output: 'no refund' })
  await thanks.text()
  assert.equal(await chat.transcript(), 'Refund | [output-available]No | Thank you | Welcome')
})

test('the page can stop a private call that runs', async () => {
  let isRunning = false
  const search = tool({
    inputSchema,
    execute(_, { abortSignal }) {
      isRunning = true
      return once(abortSignal!, 'abort')
    },
  })
  await using chat = await routeFixture([callsTools(['search', {}])], { tools: { search } }, {})
  const response = await chat.post({ messages })
  await until(() => isRunning || undefined)
  assert.equal((await chat.stop()).status, 204)
  assert.match(await response.text(), /"abort"/)
})

test('messages that are posted at once are all accepted', async () => {
  await using chat = await routeFixture(() => says('Yes'), {}, {})
  await chat.say('Hello')
  const posts = Array.from({ length: 15 }, (_, index) =>
    chat.post({ messages: [written(`m${index}`, 'Hi')] }),
  )
  for (const response of await Promise.all(posts)) assert.equal(response.status, 200, await response.text())
})

test('only an agent with tools needs a list, as the types and one warning say', async t => {
  const emitWarning = t.mock.method(process, 'emitWarning', () => {})
  const plain = defineAgent({ type: 'plain', version: '1', model: 'unused' })
  const unlisted = defineAgent({ type: 'unlisted', version: '1', model: 'unused', tools })
  await using runtime = await createTestRuntime({ actors: [plain, unlisted] })
  const request = new Request('http://127.0.0.1/chat')
  const chat = runtime.actor(unlisted, 'c')
  await chatResponse(runtime.actor(plain, 'c'), request)
  await chatResponse(chat, request, { publicTools: [] })
  await chatMessages(chat)
  assert.equal(emitWarning.mock.callCount(), 0)
  // @ts-expect-error The options are missing.
  await chatResponse(chat, request)
  // @ts-expect-error The list is missing.
  await chatStream(chat, { replay: true }).cancel()
  await chatResponse(chat, request, { publicTools: ['refnd'] })
  const warnings = emitWarning.mock.calls.map(call => String(call.arguments[0]))
  assert.equal(warnings.length, 2)
  assert.match(warnings.join(), /all tools of the agent 'unlisted' are private.*did you mean 'refund'/)
  await assert.rejects(routeOf(chat, { publicTools: [], privateTools: [] }).resume(), /found both/)
})

test('the first call of a tool that prepareCall has added warns of the missing list', async t => {
  const emitWarning = t.mock.method(process, 'emitWarning', () => {})
  await using server = await startModelServer([says('Hello'), refund('SECRET'), says('Done')])
  const prepareCall = <Settings>(settings: Settings) => ({ ...settings, tools: tools as never })
  const late = defineAgent({ type: 'late', version: '1', model: modelAt(server.url), prepareCall })
  await using runtime = await createTestRuntime({ actors: [late] })
  const route = routeOf(runtime.actor(late, 'c'), {})
  await (await route.post({ messages: [written('m0', 'Hello')] })).text()
  assert.equal(emitWarning.mock.callCount(), 0)
  assert.doesNotMatch(await (await route.post({ messages })).text(), /SECRET/)
  const warnings = emitWarning.mock.calls.map(call => String(call.arguments[0]))
  assert.match(warnings.join('\n'), /^chatResponse: all tools of the agent 'late' are private.*$/)
})
