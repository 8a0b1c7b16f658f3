/** The route of a chat with staff: what a page may regenerate, how it waits, and how the staff find their chats. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isToolUIPart, type LanguageModel, tool } from 'ai'
import { z } from 'zod'
import { type Answer, callsTools, says } from '#examples/agents/model-server.ts'
import { type AgentOutline, defineAgent } from '#machines/agent/index.ts'
import { STEERED } from '#machines/agent/messages.ts'
import { agentFixture, haltAfter } from '#test/support/agent-fixture.ts'
import { routeFixture, routeOf, staffReply, written } from '#test/support/chat-route.ts'
import { refund, tools } from '#test/support/refusing-chat.ts'

const REGENERATE = { trigger: 'regenerate-message' }
const APPROVED = { tools, toolApproval: { refund: 'user-approval' } } as const
const CUSTOMER = { mode: 'steer', privateTools: ['refund'] } as const
const BILLING = callsTools(['billing', { prompt: 'Refund o-1' }])

const withBilling = (settings: object) => (model: LanguageModel) => ({
  tools: { billing: tool({ inputSchema: z.object({ prompt: z.string() }) }) },
  actors: { billing: defineAgent({ type: 'billing', version: '1', model, ...settings }) },
})

test('a page cannot regenerate the call of a sub-agent that has a private tool', async () => {
  const script = [BILLING, refund('o-1'), says('Paid'), says('Refunded'), says('Again')]
  await using chat = await agentFixture(script, withBilling({ tools }))
  const messages = [written('m1', 'Refund')]
  await (await routeOf(chat.actor, CUSTOMER).post({ messages })).text()
  assert.equal((await routeOf(chat.actor, CUSTOMER).post({ messages, ...REGENERATE })).status, 409)
  const allowed = await routeOf(chat.actor, { mode: 'steer', publicTools: ['billing', 'refund'] }).post({
    messages,
    ...REGENERATE,
  })
  assert.match(await allowed.text(), /Again/)
})

test('while the staff have the chat, a page can change only a last message', async () => {
  await using chat = await routeFixture([says('Hello')], {}, { mode: 'append' })
  await chat.say(written('m1', 'Hi'))
  assert.equal((await chat.post({ messages: [written('m1', 'Hi')], ...REGENERATE })).status, 409)
  await (await chat.post({ messages: [written('m2', 'A preson')] })).text()
  await (await chat.post({ messages: [written('m2', 'A person')], messageId: 'm2' })).text()
  await chat.actor.waitFor('idle')
  assert.equal(await chat.transcript(), 'Hi | Hello | A person')
})

for (const [where, script, settings] of [
  ['the agent', [refund('o-1'), says('Done')], () => APPROVED],
  ['a sub-agent', [BILLING, refund('o-1'), says('Paid'), says('Done')], withBilling(APPROVED)],
] as const)
  test(`with endAtPrivateCalls, no response stays open while a private call of ${where} waits`, async () => {
    await using chat = await agentFixture(script, settings)
    const route = routeOf(chat.actor, { ...CUSTOMER, endAtPrivateCalls: true })
    const page = await route.page()
    for (const text of ['Refund', 'Hello?']) await page.sendMessage({ text })
    await (await route.resume()).text()
    assert.deepEqual([page.status, page.error], ['ready', undefined])
    const { toolCallId } = (await chat.actor.waitFor('#waiting')).context.waiting[0]!
    await chat.actor.ask({ type: 'TOOL_APPROVAL', toolCallId, approved: true }, { until: 'idle' })
    assert.match(await route.transcript(), /Hello\? \| Done$/)
  })

for (const [needs, settings] of [
  ['an approval', APPROVED],
  ['no approval', { tools }],
] as const)
  test(`a page can tell that a private call which needs ${needs} was skipped`, async () => {
    const halt = haltAfter(0)
    const late: Answer = async (response, request) => {
      await halt(0)
      refund('o-1')(response, request)
    }
    const script = [late, says('Fine')]
    await using chat = await routeFixture(script, settings, { ...CUSTOMER, onError: () => 'Sorry' })
    const response = await chat.post({ messages: [written('m1', 'Refund')] })
    await chat.actor.ask({ type: 'MESSAGE', mode: 'steer', message: 'Or not' })
    halt.resume()
    assert.ok((await response.text()).includes(STEERED))
    await chat.actor.waitFor('idle')
    const call = (await chat.stored()).flatMap(message => message.parts).find(isToolUIPart)!
    assert.equal(call.errorText ?? call.approval?.reason, STEERED)
  })

test("attributes see the roles and the route's metadata, also of queued messages, but no text", async () => {
  const outlines: AgentOutline[] = []
  const attributes = (outline: AgentOutline) => {
    outlines.push(outline)
    return { newest: outline.messages.at(-1)?.role }
  }
  await using chat = await routeFixture(
    [refund('o-1')],
    { ...APPROVED, attributes },
    { ...CUSTOMER, metadata: { at: 1 } },
  )
  const keysOf = async (newest: string) => {
    const keys = []
    for await (const { key } of chat.runtime.list(chat.definition, { where: { newest } })) keys.push(key)
    return keys
  }
  const post = async (id: string) =>
    (await chat.post({ messages: [{ ...written(id, 'Refund'), metadata: { at: 0 } }] })).body!.cancel()
  await post('m1')
  await chat.waitingCalls()
  await post('m2')
  assert.deepEqual([await keysOf('user'), await keysOf('assistant')], [['c'], []])
  await chat.actor.ask(staffReply('r1', 'One moment'))
  assert.deepEqual([await keysOf('user'), await keysOf('assistant')], [[], ['c']])
  const [user, assistant] = [
    { role: 'user', metadata: { at: 1 } },
    { role: 'assistant', metadata: undefined },
  ]
  assert.deepEqual(outlines.at(-1), {
    messages: [user, assistant, user, assistant],
    waiting: [{ toolName: 'refund', for: 'approval' }],
  })
})
