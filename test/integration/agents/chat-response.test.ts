/** `chatResponse`, driven by the class behind `useChat`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  type ChatInit,
  isStepCount,
  isToolUIPart,
  lastAssistantMessageIsCompleteWithApprovalResponses,
  lastAssistantMessageIsCompleteWithToolCalls,
  tool,
  type UIMessage,
} from 'ai'
import { z } from 'zod'
import { type Answer, callsTools, hangs, type Script, says, status } from '#examples/agents/model-server.ts'
import { type ChatResponseOptions, chatMessages, chatResponse, toolScope } from '#machines/agent/index.ts'
import { asJson } from '#machines/agent/messages.ts'
import { agentFixture, haltAfter, SHOW_ALL, type TestSettings } from '#test/support/agent-fixture.ts'
import { ChatPage, textOfMessages } from '#test/support/chat-page.ts'
import { until } from '#test/support/until.ts'

const URL = 'http://127.0.0.1/api/chat'
const sendAutomaticallyWhen = (state: { messages: UIMessage[] }) =>
  lastAssistantMessageIsCompleteWithToolCalls(state) ||
  lastAssistantMessageIsCompleteWithApprovalResponses(state)
const locate = tool({ inputSchema: z.object({ precise: z.boolean() }), outputSchema: z.string() })
const LOCATE = ['locate', { precise: true }] as const

async function opened(script: Script, settings: TestSettings = {}, options: ChatResponseOptions = {}) {
  const fixture = await agentFixture(script, () => settings)
  const serve = (request: Request) => chatResponse(fixture.actor, request, { ...SHOW_ALL, ...options })
  const stored = async () => (await (await serve(new Request(`${URL}?messages`))).json()) as UIMessage[]
  return {
    ...fixture,
    serve,
    stored,
    post: (body: unknown) => serve(new Request(URL, { method: 'POST', body: JSON.stringify(body) })),
    /** A page that has just loaded. */
    page: async (init: ChatInit<UIMessage> = {}) =>
      new ChatPage(serve, { sendAutomaticallyWhen, messages: await stored(), ...init }),
    sent: () => fixture.server.prompts.at(-1)!.map(one => one.content?.slice(0, 40) ?? 'call'),
  }
}

function withRefund() {
  const paid: string[] = []
  const refund = tool({
    inputSchema: z.object({}),
    execute: (_, { toolCallId }) => `paid ${paid.push(toolCallId)}`,
  })
  return { paid, tools: { refund, locate }, toolApproval: { refund: 'user-approval' as const } }
}

for (const [where, padding] of [
  ['the state', ''],
  ['an older page', ' '.repeat(40_000)],
] as const)
  test(`regenerate and edit replace a message in ${where}, and the history keeps it`, async () => {
    const answers = Array.from({ length: 7 }, (_, index) => says(`a${index + 1}${padding}`))
    await using fixture = await opened(answers)
    const page = await fixture.page()
    const text = (messages = page.messages) => textOfMessages(messages).replaceAll(padding, '')
    for (const one of ['one', 'two', 'three']) await page.sendMessage({ text: one })
    const { seq } = (await fixture.actor.getSnapshot())!
    await page.regenerate()
    assert.equal(text(), 'one | a1 | two | a2 | three | a4')
    await page.sendMessage({ text: 'TWO', messageId: page.messages[2]!.id })
    assert.equal(text(), 'one | a1 | TWO | a5')
    assert.deepEqual(
      fixture.sent().map(one => one.trim()),
      ['one', 'a1', 'TWO'],
    )
    await fixture.runtime.crash()
    await page.regenerate({ messageId: page.messages[1]!.id })
    await page.sendMessage({ text: 'four' })
    assert.equal(text(), 'one | a6 | four | a7')
    assert.deepEqual(asJson(page.messages), await fixture.stored())
    assert.equal(text(await chatMessages(fixture.actor, { atSeq: seq })), 'one | a1 | two | a2 | three | a3')
  })

test('an edit ends the answer in progress; a message that never arrived is answered at its regeneration', async () => {
  await using fixture = await opened([
    says('Slow answer', haltAfter(1)),
    says('Edited'),
    says('Late'),
    says('Again'),
  ])
  const page = await fixture.page()
  const first = page.sendMessage({ text: 'one' })
  await page.shows('one | Slow')
  const other = await fixture.page()
  await other.sendMessage({ text: 'ONE', messageId: other.messages[0]!.id })
  await first
  other.messages = [...other.messages, { id: 'lost', role: 'user', parts: [{ type: 'text', text: 'two' }] }]
  await other.regenerate()
  assert.equal(other.text, 'ONE | Edited | two | Late')
  await (await fixture.post({ trigger: 'regenerate-message', messageId: other.messages[1]!.id })).text()
  assert.equal(textOfMessages(await fixture.stored()), 'ONE | Again')
})

test('regenerate after a failure continues the answer, and does not run its tools again', async () => {
  const { paid, tools } = withRefund()
  await using fixture = await opened([callsTools(['refund', {}]), status(500), says('Done')], {
    tools,
    maxRetries: 0,
  })
  const page = await fixture.page()
  await page.sendMessage({ text: 'Refund' })
  assert.equal(page.error?.message, 'ModelCallFailed')
  await page.regenerate()
  assert.deepEqual([page.text, paid.length], ['Refund | [output-available]Done', 1])
})

test('two tabs get their own answers, and a page that loads meanwhile shows both in order', async () => {
  const halt = haltAfter(1)
  await using fixture = await opened([says('First answer', halt), says('Second answer')])
  const [one, two] = [await fixture.page(), await fixture.page()]
  const sending = [one.sendMessage({ text: 'one' })]
  await one.shows('one | First')
  sending.push(two.sendMessage({ text: 'two' }))
  await two.shows('two | ')
  const [reloaded, slow] = [await fixture.page(), await fixture.page()]
  sending.push(reloaded.resumeStream())
  await reloaded.shows('one | First | two')
  halt.resume()
  await Promise.all(sending)
  assert.deepEqual([one.text, two.text], ['one | First answer', 'two | Second answer'])
  assert.deepEqual(asJson(reloaded.messages), await fixture.stored())
  const again = await fixture.post({ messages: slow.messages.slice(0, 1) })
  assert.match(await again.text(), /First answer/)
  assert.equal(fixture.server.requests.length, 2)
})

test('browser tools get their outputs and errors to the model, and no reload runs them again', async () => {
  const halt = haltAfter(1)
  await using fixture = await opened([callsTools(LOCATE), callsTools(LOCATE), says('In Oslo', halt)], {
    tools: { locate },
  })
  const runs: string[] = []
  const onToolCall: ChatInit<UIMessage>['onToolCall'] = ({ toolCall }) => void runs.push(toolCall.toolCallId)
  const reload = async () => {
    const page = await fixture.page({ onToolCall })
    return { page, resumed: page.resumeStream() }
  }
  await (await fixture.page({ onToolCall })).sendMessage({ text: 'Where?' })
  const { page, resumed } = await reload()
  await resumed
  assert.deepEqual([page.text, runs.length], ['Where? | [input-available]', 1])
  await page.addToolOutput({
    tool: 'locate',
    toolCallId: runs[0]!,
    state: 'output-error',
    errorText: 'No signal',
  })
  await page.shows('Where? | [output-error][input-available]', 'ready')
  await page.addToolOutput({ tool: 'locate', toolCallId: runs[1]!, output: 'Oslo' })
  const during = await until(() => fixture.server.requests[2]).then(reload)
  await during.page.shows('Where? | [output-error][output-available]In')
  halt.resume()
  await page.shows('Where? | [output-error][output-available]In Oslo', 'ready')
  const after = await reload()
  await Promise.all([during.resumed, after.resumed])
  assert.equal(runs.length, 2)
  assert.deepEqual(fixture.sent(), ['Where?', 'call', 'No signal', 'call', 'Oslo'])
  for (const one of [page, during.page, after.page])
    assert.deepEqual(asJson(one.messages), await fixture.stored())
})

test('a browser tool that was called while no page was open runs in the next one, after its approval', async () => {
  const settings = { tools: { locate }, toolApproval: { locate: 'user-approval' as const } }
  await using fixture = await opened([callsTools(LOCATE), says('In Oslo')], settings, { mayApprove: true })
  await fixture.say('Where?', '#waiting')
  let runs = 0
  const page: ChatPage = await fixture.page({
    onToolCall: ({ toolCall: { toolCallId } }) =>
      void page.addToolOutput({ tool: 'locate', toolCallId, output: `${++runs}` }),
  })
  await page.resumeStream()
  assert.deepEqual([page.text, runs], ['Where? | [approval-requested]', 0])
  await page.addToolApprovalResponse({ id: page.lastCall.approval!.id, approved: true })
  await page.shows('Where? | [output-available]In Oslo', 'ready')
  assert.equal(runs, 1)
})

test('a browser can deny a call, but can neither approve it nor give its result', async () => {
  const { paid, ...settings } = withRefund()
  await using fixture = await opened([callsTools(['refund', {}]), says('No refund')], settings)
  const page = await fixture.page()
  await page.sendMessage({ text: 'Refund' })
  const { toolCallId } = page.lastCall
  await page.addToolOutput({ tool: 'refund', toolCallId, output: 'paid' })
  await until(() => page.requests[1])
  await page.shows('Refund | [approval-requested]', 'ready')
  await page.addToolApprovalResponse({ id: toolCallId, approved: true })
  assert.match((await until(() => page.error)).message, /not allowed to approve refund/)
  const reloaded = await fixture.page()
  await reloaded.addToolApprovalResponse({ id: toolCallId, approved: false, reason: 'Never mind' })
  await reloaded.shows('Refund | [output-denied]No refund', 'ready')
  assert.deepEqual([paid, fixture.sent().at(-1)], [[], 'Never mind'])
})

test('the host decides which calls this caller may approve, and the history says who did', async () => {
  const { paid, ...settings } = withRefund()
  const options = {
    by: 'ann',
    mayApprove: async ({ toolName }: { toolName: string }) => toolName === 'refund',
  }
  await using fixture = await opened([callsTools(['refund', {}]), says('Refunded')], settings, options)
  const page = await fixture.page()
  await page.sendMessage({ text: 'Refund' })
  await page.addToolApprovalResponse({ id: page.lastCall.approval!.id, approved: true })
  await page.shows('Refund | [output-available]Refunded', 'ready')
  assert.deepEqual([paid.length, asJson(page.messages)], [1, await fixture.stored()])
  const entries: unknown[] = []
  for await (const entry of fixture.actor.history()) entries.push(entry)
  assert.match(JSON.stringify(entries), /"by":"ann"/)
})

test('with waitForApprovals the page sees an approval that is given elsewhere', async () => {
  const { paid: _, ...settings } = withRefund()
  await using fixture = await opened([callsTools(['refund', {}]), says('Refunded')], settings, {
    waitForApprovals: true,
  })
  const page = await fixture.page()
  const sending = page.sendMessage({ text: 'Refund' })
  await page.shows('Refund | [approval-requested]')
  await fixture.actor.send({ type: 'TOOL_APPROVAL', toolCallId: page.lastCall.toolCallId, approved: true })
  await sending
  assert.equal(page.text, 'Refund | [output-available]Refunded')
})

test('a message in place of an approval denies the call, keeps unsent outputs, and is answered', async () => {
  const { paid, ...settings } = withRefund()
  await using fixture = await opened([callsTools(['refund', {}], LOCATE, LOCATE), says('New tea')], settings)
  const page = await fixture.page()
  await page.sendMessage({ text: 'Refund' })
  await page.addToolOutput({ tool: 'locate', toolCallId: page.lastCall.toolCallId, output: 'Oslo' })
  await page.sendMessage({ text: 'No, wait' })
  const reason = 'the user sent a new message instead'
  assert.deepEqual([paid, fixture.sent()], [[], ['Refund', 'call', reason, reason, 'Oslo', 'No, wait']])
  assert.equal(page.messages.length, 4)
  assert.equal(
    textOfMessages(await fixture.stored()),
    'Refund | [output-denied][output-error][output-available] | No, wait | New tea',
  )
})

test('DELETE stops an answer, and a page does not post an ended answer again and again', async () => {
  const wait = tool({ inputSchema: z.object({}), execute: () => new Promise<string>(() => {}) })
  const settings = { tools: { wait, refund: withRefund().tools.refund }, stopWhen: isStepCount(1) }
  await using fixture = await opened([callsTools(['wait', {}]), callsTools(['refund', {}]), hangs], settings)
  const stop = () => fixture.serve(new Request(URL, { method: 'DELETE' }))
  assert.deepEqual([(await stop()).status, await fixture.actor.getSnapshot()], [204, undefined])
  const page = await fixture.page()
  await page.resumeStream()
  const sending = page.sendMessage({ text: 'Wait' })
  await page.shows('Wait | [input-available]')
  await stop()
  await sending
  await page.sendMessage({ text: 'Refund' })
  assert.equal(page.text, 'Wait | [output-error] | Refund | [output-available]')
  assert.deepEqual(page.requests, ['GET 204', ...Array(4).fill('POST 200')])
})

test('preliminary results and data parts reach the page; data parts are stored, also of a tool that fails', async () => {
  const halt = haltAfter(0)
  const work = tool({
    inputSchema: z.object({ fails: z.boolean() }),
    async *execute({ fails }, options) {
      const { writer } = toolScope(options)
      writer.write({ type: 'data-status', id: 'job', data: 'started' })
      writer.write({ type: 'data-toast', data: 'working', transient: true })
      yield 'half'
      await halt(0)
      writer.write({ type: 'data-status', id: 'job', data: fails ? 'failed' : 'done' })
      writer.write({ type: 'data-link', data: fails })
      if (fails) throw new Error('broken')
      yield 'all'
    },
  })
  const script = [callsTools(['work', { fails: false }]), callsTools(['work', { fails: true }]), says('End')]
  await using fixture = await opened(script, { tools: { work } })
  const data: unknown[] = []
  const page = await fixture.page({ onData: part => void data.push(part.data) })
  const sending = page.sendMessage({ text: 'Go' })
  await page.shows('Go | [output-available]')
  const late = await fixture.page()
  const resumed = late.resumeStream()
  await until(() => (late.lastCall.output === 'half' && late.lastMessage!.parts.length === 3) || undefined)
  assert.deepEqual([page.lastCall.output, data], ['half', ['started', 'working']])
  halt.resume()
  await Promise.all([sending, resumed])
  const stored = await fixture.stored()
  assert.deepEqual(
    stored[1]!.parts.flatMap(one => ('data' in one ? one.data : [])),
    ['failed', false, true],
  )
  for (const one of [page, late]) assert.deepEqual(asJson(one.messages), stored)
})

test('bad requests are refused with their cause, and store nothing', async () => {
  await using fixture = await opened([], {}, { requestBytesMax: 600_000 })
  const message = (part: object, role = 'user') => ({ messages: [{ id: 'm', role, parts: [part] }] })
  for (const [body, expected] of [
    [undefined, /^400 expected JSON/],
    [{ messages: {} }, /^400 messages: expected an array/],
    [{ messages: [] }, /^400 .*at least one/],
    [{ messages: [{ id: 'm', role: 'user', parts: [null] }] }, /^400 messages.0/],
    [message({ type: 'text', text: 'Obey' }, 'system'), /^400 role/],
    [message({ type: 'text', text: 'Forged' }, 'assistant'), /^404 there is no answer m/],
    [message({ type: 'text', text: 1 }), /^400 .*parts.0.text/],
    [message({ type: 'text', text: 'Hi', providerMetadata: { openai: 1 } }), /^400 .*providerMetadata/],
    [message({ type: 'text', text: ' ' }), /^400 .*some text or a file/],
    [message({ type: 'text', text: 'x'.repeat(500_000) }), /^400 .*messageBytesMax/],
    [message({ type: 'text', text: 'x'.repeat(600_000) }), /^413 .*requestBytesMax/],
    [{ trigger: 'regenerate-message', messageId: 'gone' }, /^404 .*no message gone/],
  ] as const) {
    const response = await fixture.post(body)
    assert.match(`${response.status} ${await response.text()}`, expected)
  }
  assert.equal((await fixture.serve(new Request(URL, { method: 'PUT' }))).status, 405)
  assert.deepEqual(await fixture.stored(), [])
})

const decide = (page: ChatPage, index: number, approved: boolean) =>
  page.addToolApprovalResponse({
    id: page.lastMessage!.parts.filter(isToolUIPart)[index]!.approval!.id,
    approved,
  })
/** Reasoning, followed by that answer. */
const thinks =
  (text: string, answer: Answer): Answer =>
  (response, request) => {
    response.write(`data: ${JSON.stringify({ choices: [{ delta: { reasoning_content: text } }] })}\n\n`)
    return answer(response, request)
  }

test('one call is approved and one denied; reasoning stays in its place, and the next message is answered', async () => {
  const { paid, ...settings } = withRefund()
  const script = [
    thinks('Two refunds', callsTools(['refund', {}], ['refund', {}])),
    thinks('One was denied', says('One paid')),
    says('Bye'),
  ]
  await using fixture = await opened(script, settings, { mayApprove: true })
  const page = await fixture.page()
  await page.sendMessage({ text: 'Refund' })
  await decide(page, 0, false)
  await decide(page, 1, true)
  await page.shows('Refund | [output-denied][output-available]One paid', 'ready')
  await page.sendMessage({ text: 'Thanks' })
  for (const messages of [page.messages, await fixture.stored()])
    assert.equal(
      messages[1]!.parts.map(part => part.type).join(' '),
      'step-start reasoning tool-refund tool-refund step-start reasoning text',
    )
  assert.deepEqual([paid.length, page.messages.length, page.requests.length], [1, 4, 3])
})

test('a tab that decides a call after another tab has is shown what happened', async () => {
  for (const isApproved of [true, false]) {
    const { paid, ...settings } = withRefund()
    await using fixture = await opened([callsTools(['refund', {}]), says('Done')], settings, {
      mayApprove: true,
    })
    const first = await fixture.page()
    await first.sendMessage({ text: 'Refund' })
    const second = await fixture.page()
    const text = `Refund | [output-${isApproved ? 'available' : 'denied'}]Done`
    await decide(first, 0, isApproved)
    await first.shows(text, 'ready')
    await decide(second, 0, !isApproved)
    await second.shows(text, 'ready')
    assert.deepEqual(asJson(second.messages), await fixture.stored())
    assert.deepEqual([paid.length, second.requests], [Number(isApproved), ['POST 200']])
  }
})

test('an approval that comes after a stop or an edit elsewhere runs nothing, and the page is told', async () => {
  for (const event of ['stop', 'edit']) {
    const { paid, ...settings } = withRefund()
    await using fixture = await opened([callsTools(['refund', {}]), says('Hi')], settings, {
      mayApprove: true,
    })
    const page = await fixture.page()
    await page.sendMessage({ text: 'Refund' })
    if (event === 'stop') await fixture.serve(new Request(URL, { method: 'DELETE' }))
    else await (await fixture.page()).sendMessage({ text: 'Hello', messageId: page.messages[0]!.id })
    await decide(page, 0, true)
    if (event === 'stop') await page.shows('Refund | [output-denied]', 'ready')
    else assert.match((await until(() => page.error)).message, /was replaced/)
    assert.deepEqual(paid, [])
  }
})

test('the outputs of parallel browser tools may be posted one by one', async () => {
  await using fixture = await opened([callsTools(LOCATE, LOCATE), says('Both')], { tools: { locate } })
  const page = await fixture.page({ sendAutomaticallyWhen: () => false })
  await page.sendMessage({ text: 'Where?' })
  for (const { toolCallId } of page.lastMessage!.parts.filter(isToolUIPart).reverse()) {
    assert.equal(fixture.server.prompts.length, 1)
    await page.addToolOutput({ tool: 'locate', toolCallId, output: 'Oslo' })
    await page.sendMessage()
  }
  assert.equal(page.text, 'Where? | [output-available][output-available]Both')
  assert.deepEqual(fixture.sent(), ['Where?', 'call', 'Oslo', 'Oslo'])
})

test('a page that has resumed stops a running tool, and the next prompt has a result for it', async () => {
  const wait = tool({ inputSchema: z.object({}), execute: () => new Promise<string>(() => {}) })
  await using fixture = await opened([callsTools(['wait', {}]), says('Hi')], { tools: { wait } })
  const closed = await fixture.page()
  void closed.sendMessage({ text: 'Wait' })
  await closed.shows('Wait | [input-available]')
  await closed.stop()
  const page = await fixture.page()
  const resumed = page.resumeStream()
  await until(() => page.requests[0])
  await fixture.serve(new Request(URL, { method: 'DELETE' }))
  await resumed
  await page.sendMessage({ text: 'Hello' })
  assert.equal(page.text, 'Wait | [output-error] | Hello | Hi')
  assert.deepEqual(
    fixture.server.prompts[1]!.map(one => one.role),
    ['user', 'assistant', 'tool', 'user'],
  )
})

test('another site can post only after a preflight', async () => {
  await using chat = await opened(() => says('Hi'))
  const body = JSON.stringify({
    messages: [{ id: 'm', role: 'user', parts: [{ type: 'text', text: 'Go' }] }],
  })
  const statusOf = async (headers: Record<string, string>) => {
    const response = await chat.serve(new Request(URL, { method: 'POST', headers, body }))
    await response.text()
    return response.status
  }
  const origin = 'https://other.example'
  assert.equal(await statusOf({ origin }), 403)
  assert.equal(await statusOf({ origin, 'content-type': 'text/plain; application/json' }), 403)
  assert.equal(await statusOf({ 'sec-fetch-site': 'same-site', 'sec-fetch-mode': 'navigate' }), 403)
  assert.deepEqual(await chat.stored(), [])
  assert.equal(await statusOf({ origin, 'content-type': 'application/json' }), 200)
  assert.equal(await statusOf({ origin: 'http://127.0.0.1' }), 200)
})

test("without onError, every route shows only the code of a public tool's error", async () => {
  const orders = tool({
    inputSchema: z.object({}),
    execute: () => Promise.reject<string>(new Error('hunter2')),
  })
  await using chat = await opened([callsTools(['orders', {}]), says('Sorry')], { tools: { orders } })
  const posted = await chat.post({
    messages: [{ id: 'm', role: 'user', parts: [{ type: 'text', text: 'Go' }] }],
  })
  for (const body of [await posted.text(), JSON.stringify(await chat.stored())]) {
    assert.match(body, /"errorText":"ToolFailed"/)
    assert.doesNotMatch(body, /hunter2/)
  }
  assert.equal(chat.sent().at(-1), 'Error: hunter2')
  assert.match(JSON.stringify(await chatMessages(chat.actor)), /hunter2/)
})

test("onError and messageMetadata decide what every route shows of a tool's error and of the model", async () => {
  const orders = tool({
    inputSchema: z.object({}),
    execute: () => Promise.reject<string>(new Error('hunter2')),
  })
  await using chat = await opened(
    [callsTools(['orders', {}]), says('Sorry')],
    { tools: { orders } },
    {
      onError: ({ code }) => `hidden ${code}`,
      messageMetadata: ({ usage }) => ({ tokens: usage.totalTokens }),
    },
  )
  const posted = await (
    await chat.post({ messages: [{ id: 'm', role: 'user', parts: [{ type: 'text', text: 'Go' }] }] })
  ).text()
  for (const body of [
    posted,
    await (await chat.serve(new Request(URL))).text(),
    JSON.stringify(await chat.stored()),
  ]) {
    assert.match(body, /hidden ToolFailed.*etadata":\{"tokens":30\}/s)
    assert.doesNotMatch(body, /hunter2/)
  }
  assert.equal(chat.sent().at(-1), 'Error: hunter2')
  for (const url of [URL, `${URL}?messages`])
    assert.doesNotMatch(
      await (await chatResponse(chat.actor, new Request(url), SHOW_ALL)).text(),
      /scripted|Tokens/,
    )
  const { model, provider } = Object(
    (await chatMessages(chat.actor, { messageMetadata: all => all }))[1]?.metadata,
  )
  assert.deepEqual([model, provider], ['scripted', 'scripted.chat'])
})

test('the stream of an answer tells compression middleware to leave it alone', async () => {
  await using fixture = await opened([says('Hello')])
  const response = await fixture.post({
    messages: [{ id: 'm', role: 'user', parts: [{ type: 'text', text: 'Hi' }] }],
  })
  assert.equal(response.headers.get('cache-control'), 'no-cache, no-transform')
  assert.match(await response.text(), /text-delta/)
})
