/** What an agent sends after a provider has refused a request, and what it stores of that. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ModelMessage, tool } from 'ai'
import { z } from 'zod'
import { callsTools, says, status } from '#examples/agents/model-server.ts'
import { listItemsOf, textOfList, withItems } from '#machines/agent/call-list.ts'
import { History } from '#machines/agent/history.ts'
import { chatMessages, chatStream } from '#machines/agent/index.ts'
import { type CallList, STEERED } from '#machines/agent/messages.ts'
import { StreamReader } from '#test/support/agent-fixture.ts'
import { textOfMessages } from '#test/support/chat-page.ts'
import { staffReply, written } from '#test/support/chat-route.ts'
import { claudeSends } from '#test/support/provider-rules.ts'
import { refund, refusingChat, tools } from '#test/support/refusing-chat.ts'

const REFUND_1 = refund('o-1')

test("a message that Claude has refused is left out, and the next answer's text is streamed once", async () => {
  await using chat = await refusingChat('claude')
  await chat.say('POISON')
  assert.match(chat.logged.join(), /a content filter has refused the request/)
  chat.next.push(claudeSends({ type: 'text', id: 'text', text: 'Gladly.' }))
  await chat.actor.send({ type: 'MESSAGE', message: 'Hello?' })
  const { chunks, message } = new StreamReader(chatStream(chat.actor, { publicTools: [], replay: true }))
  await message
  assert.equal(chunks.map(chunk => (chunk.type === 'text-delta' ? chunk.delta : '')).join(''), 'Gladly.')
  assert.equal((await chat.say('Thanks')).length, 1)
})

for (const stream of [true, false])
  test(`Claude's refusal is recognized although a tool call is required, with stream: ${stream}`, async () => {
    await using chat = await refusingChat('claude', {
      stream,
      maxRetries: 0,
      prepareStep: ({ stepNumber }) => (stepNumber === 0 ? { toolChoice: 'required' } : {}),
    })
    await chat.say('POISON')
    const { error } = (await chat.actor.getSnapshot())!.context
    chat.next.push(claudeSends({ type: 'call', id: 'call', name: 'refund', input: { order: 'o-1' } }))
    assert.match((await chat.say('Refund')).at(-1)!, /Refund.*paid/)
    assert.equal(error?.code, 'ModelCallRejected', 'a refusal is not retried')
    assert.match(error.message, /content filter/)
  })

test('a refused reply is masked once, while the other replies and the page keep their texts', async () => {
  await using chat = await refusingChat('azure')
  await chat.say('Hello')
  for (const text of ['You said POISON', 'A replacement is coming'])
    await chat.actor.ask(staffReply(text, text))
  assert.match((await chat.say('And now?')).at(-1)!, /refused their text.*A replacement is coming/)
  assert.equal((await chat.say('Thanks')).length, 1)
  assert.equal(chat.logged.length, 1)
  assert.match(textOfMessages(await chatMessages(chat.actor)), /You said POISON/)
})

test("a denial's refused reason is masked, and the model still learns of the denial", async () => {
  await using chat = await refusingChat('azure', { toolApproval: { refund: 'user-approval' } })
  chat.next.push(REFUND_1)
  await chat.say('Refund', '#waiting')
  await chat.decide(false, 'POISON')
  assert.match((await chat.say('Why?')).at(-1)!, /o-1.*denied/)
})

test('calls become plain text only after prepareStep, which can still redact them', async () => {
  const withoutResults = (message: ModelMessage) =>
    message.role === 'tool' ? JSON.parse(JSON.stringify(message).replace('paid', 'redacted')) : message
  await using chat = await refusingChat('mistral', {
    toolApproval: { refund: 'user-approval' },
    prepareStep: ({ messages }) => ({ messages: messages.map(withoutResults) }),
  })
  chat.next.push(REFUND_1)
  await chat.say('Refund', '#waiting')
  await chat.actor.ask({ type: 'MESSAGE', mode: 'steer', message: 'Thanks' })
  assert.match(
    (await chat.decide(true)).at(-1)!,
    /\[call of refund].*o-1.*\[result of refund].*redacted.*Thanks/,
  )
  assert.doesNotMatch(chat.requests.join(), /paid/)
  assert.equal((await chat.say('Bye')).length, 2)
})

test("after two failed messages, the list of calls replaces a history with the model's refused words", async () => {
  await using chat = await refusingChat('azure')
  chat.next.push(REFUND_1, says('POISON'))
  await chat.say('Refund')
  await chat.actor.ask(staffReply('r', 'No voucher'))
  const before = await chat.window()
  for (const text of ['One', 'Two']) await chat.say(text)
  assert.deepEqual(await chat.window(), before, 'a fallback that was refused is not stored')
  const accepted = (await chat.say('Three')).at(-1)!
  assert.match(accepted, /Call of refund .*o-1.*: done.*Our staff replied: .*No voucher.*Three/)
  assert.equal((await chat.say('Four')).length, 1)
  assert.match(textOfMessages(await chatMessages(chat.actor)), /POISON.*One \| Two \| Three \| Gladly/)
})

test('the list leaves out the input that the filter refuses, and keeps the earlier inputs', async () => {
  await using chat = await refusingChat('azure')
  chat.next.push(REFUND_1, refund('POISON'))
  for (const text of ['Refund both', 'One', 'Two']) await chat.say(text)
  assert.match((await chat.say('Three')).at(-1)!, /o-1.*: done.*refund \(input left out\): done.*Three/)
})

test('the list leaves out all inputs if the filter has changed its mind about one', async () => {
  await using chat = await refusingChat('azure')
  chat.next.push(REFUND_1)
  await chat.say('Refund')
  chat.filter.pattern = /o-1/
  for (const text of ['One', 'Two']) await chat.say(text)
  assert.match((await chat.say('Three')).at(-1)!, /refund \(input left out\): done.*Three/)
})

test("the list leaves out the staff's replies if the filter has changed its mind about one", async () => {
  await using chat = await refusingChat('azure')
  chat.next.push(REFUND_1)
  await chat.say('Refund')
  await chat.actor.ask(staffReply('r', 'No voucher'))
  await chat.say('Thanks')
  chat.filter.pattern = /voucher/
  for (const text of ['One', 'Two']) await chat.say(text)
  assert.match((await chat.say('Three')).at(-1)!, /refund .*: done.*replied: \(text left out\).*Three/)
})

for (const [code, text] of [
  [401, 'Unauthorized'],
  [402, 'Payment required'],
  [400, 'API key not valid. Please pass a valid API key.'],
  [400, 'Your credit balance is too low to access the API.'],
  [400, 'The model is overloaded.'],
] as const)
  test(`the refusal "${text}" costs one request, however many messages have failed`, async () => {
    await using chat = await refusingChat('azure')
    chat.next.push(REFUND_1)
    await chat.say('Refund')
    for (const message of ['One', 'Two', 'Three']) {
      chat.next.push(status(code, {}, text))
      assert.equal((await chat.say(message)).length, 1)
    }
    assert.match((await chat.say('Four')).join(), /Refund.*tool_calls.*One.*Four/)
  })

test('a summary that the filter refuses gives way to the list, but one that it has accepted stays', async () => {
  const summaries = ['POISON', 'The story so far']
  const settings = { historyTokens: 300, summarize: () => summaries.shift() ?? 'More of the story' }
  await using chat = await refusingChat('azure', settings)
  chat.next.push(REFUND_1)
  await chat.say('Refund')
  assert.match((await chat.say('word '.repeat(200))).at(-1)!, /Call of refund .*o-1.*: done/)
  await chat.say('word '.repeat(100))
  assert.equal((await chat.say('POISON')).length, 1)
})

test('if the provider refuses to summarize, the summary keeps its text and gets the list once', async () => {
  await using chat = await refusingChat('azure', { historyTokens: 300, summarize: true })
  chat.next.push(REFUND_1, says('Done'), says('The story so far'))
  await chat.say('Refund')
  await chat.say('word '.repeat(200))
  chat.filter.pattern = /Summarize/
  for (let count = 0; count < 3; count++) await chat.say('word '.repeat(200))
  assert.match((await chat.window()).summary!, /^The story so far\n\n[^\n]+\n- Call of refund [^\n]+: done$/)
})

test('a question that stays in the window is sent with the calls that have left it', async () => {
  const read = tool({ inputSchema: z.object({}), execute: () => 'line '.repeat(200) })
  await using chat = await refusingChat('azure', { historyTokens: 400, tools: { ...tools, read } })
  chat.next.push(REFUND_1, callsTools(['read', {}]), callsTools(['read', {}]))
  const last = (await chat.say('Refund, and read twice')).at(-1)!
  assert.match(last, /Refund, and read twice.*Call of refund .*o-1.*: done/)
  assert.doesNotMatch(last, /paid/)
})

test('the calls of a step that is too long for the model are sent as a list', async () => {
  await using chat = await refusingChat('azure')
  chat.filter.charsMax = 2_000
  chat.next.push(refund(`o-1 ${'word '.repeat(500)}`))
  await chat.say('Refund')
  assert.match((await chat.say('And now?')).at(-1)!, /Refund.*Call of refund .*o-1.*…: done.*And now/)
})

test('a window that was stored without a list gets it from the stored messages', async t => {
  await using chat = await refusingChat('azure', { historyTokens: 300 })
  const { windowFrom } = History.prototype
  const olderRelease = t.mock.method(
    History.prototype,
    'windowFrom',
    function (this: History, first: number) {
      const { list: _, ...window } = windowFrom.call(this, first)
      return window
    },
  )
  chat.next.push(REFUND_1)
  await chat.say('Refund')
  // These messages also move the refund into a page.
  for (let count = 0; count < 3; count++) await chat.say('word '.repeat(8_000))
  olderRelease.mock.restore()
  chat.next.push(says('POISON'))
  for (const text of ['Hello', 'One', 'Two']) await chat.say(text)
  assert.match((await chat.say('Three')).at(-1)!, /Call of refund .*o-1.*: done.*Three/)
})

test('a refused input does not cost a reply, or the summary that the provider has accepted', async () => {
  await using chat = await refusingChat('azure', { historyTokens: 300, summarize: true })
  chat.next.push(says('Hello'), says('The story so far'), says('Go on'), says('The story so far'))
  await chat.say('word '.repeat(200))
  await chat.say('word '.repeat(200))
  await chat.say('word '.repeat(100))
  chat.next.push(refund('POISON'))
  await chat.say('Refund')
  await chat.actor.ask(staffReply('r', 'No voucher'))
  const accepted = (await chat.say('word '.repeat(250))).at(-1)!
  assert.match(accepted, /The story so far.*refund \(input left out\): done.*No voucher/)
})

test('a refused reply in the list does not cost an earlier reply that the provider has accepted there', async () => {
  await using chat = await refusingChat('azure', { historyTokens: 300, summarize: true })
  chat.filter.pattern = /POISON|Summarize/
  await chat.say('Hello')
  for (const text of ['No voucher', 'POISON']) {
    await chat.actor.ask(staffReply(text, text))
    assert.match((await chat.say('word '.repeat(250))).at(-1)!, /Our staff replied: .*No voucher/)
  }
})

test('the list tells what has become of each call', () => {
  const states = [
    { state: 'output-available' },
    { state: 'output-denied', approval: { reason: 'No' } },
    { state: 'output-denied', approval: { reason: STEERED } },
    { state: 'output-error', errorText: STEERED },
    { state: 'output-error', errorText: 'timeout' },
  ]
  const parts = [
    { type: 'step-start' },
    ...states.map(state => ({ type: 'tool-refund', input: {}, ...state })),
  ]
  const items = listItemsOf(1, { id: 'a', role: 'assistant', parts: parts as never })
  assert.deepEqual(
    items.map(item => item.call?.outcome),
    ['done', 'denied', 'not run', 'not run', 'may have run'],
  )
})

test('a full list says that entries are missing, and keeps a rare call', () => {
  const item = (piece: number, toolName: string) => ({
    piece,
    call: { toolName, outcome: 'done' },
    text: '{}',
  })
  let list: CallList = { items: [item(1, 'refund')] }
  for (let piece = 2; piece < 1_000; piece++) list = withItems(list, [item(piece, 'lookup')])
  assert.match(textOfList(list)!, /older entries are missing.*\n- Call of refund/)
  assert.ok(textOfList(list)!.length < 13_000)
  assert.equal(list.items.at(-1)!.piece, 999)
})

for (const replaces of ['nothing', 'prepareStep'])
  test(`each model call gets a queued reply once, if ${replaces} replaces the messages`, async () => {
    const copied = (message: ModelMessage) => ({ ...message, providerOptions: { shop: {} } })
    await using chat = await refusingChat('mistral', {
      toolApproval: { refund: 'user-approval' },
      prepareStep: ({ messages }) => (replaces === 'nothing' ? {} : { messages: messages.map(copied) }),
    })
    chat.next.push(REFUND_1, refund('o-2'))
    await chat.say('Refund both', '#waiting')
    for (const text of ['A replacement', 'POISON']) await chat.actor.ask(staffReply(text, text))
    const requests = [(await chat.decide(false, 'No', '#waiting')).at(-1)!, ...(await chat.decide(false))]
    assert.deepEqual(
      requests.map(request => request.match(/A replacement|refused their text/g)),
      Array(2).fill(['A replacement', 'refused their text']),
    )
    assert.match(textOfMessages(await chatMessages(chat.actor)), /Gladly. \| A replacement \| POISON$/)
  })

test('a retry gets the reply that has arrived meanwhile, also if prepareCall replaces the messages', async () => {
  await using chat = await refusingChat('azure', {
    prepareCall: ({ prompt, messages, ...call }) => ({
      ...call,
      messages: [...(messages ?? (prompt as ModelMessage[]))],
    }),
  })
  chat.next.push(async (response, request) => {
    await chat.actor.ask(staffReply('r', 'A replacement'))
    status(503)(response, request)
  })
  await chat.actor.send({ type: 'MESSAGE', message: 'My teapot is broken' })
  await chat.runtime.advance('1m')
  await chat.actor.waitFor('idle')
  assert.match(chat.requests.at(-1)!, /A replacement.*My teapot/)
})

test('the newest queued replies take at most half of the window', async () => {
  await using chat = await refusingChat('azure', {
    historyTokens: 1_000,
    toolApproval: { refund: 'user-approval' },
  })
  await chat.say('My name is Bo')
  chat.next.push(REFUND_1)
  await chat.say('Refund', '#waiting')
  for (let count = 1; count <= 9; count++)
    await chat.actor.ask(staffReply(`r${count}`, `Reply ${count} ${'word '.repeat(100)}`))
  const request = (await chat.decide(true)).at(-1)!
  assert.match(request, /My name is Bo.*Reply 8.*Reply 9.*paid/)
  assert.doesNotMatch(request, /Reply 1/)
})

test('a queued reply that is too long for the model does not fail the answer', async () => {
  await using chat = await refusingChat('azure', { toolApproval: { refund: 'user-approval' } })
  chat.filter.charsMax = 2_000
  chat.next.push(REFUND_1)
  await chat.say('Refund', '#waiting')
  for (const text of ['A replacement', 'word '.repeat(500)])
    await chat.actor.ask(staffReply(text.slice(0, 4), text))
  assert.match((await chat.decide(true)).at(-1)!, /A replacement.*Refund.*paid/)
  assert.equal((await chat.actor.getSnapshot())?.context.error, undefined)
})

for (const [limit, count, text] of [
  ['number', 100, 'Hello?'],
  ['size', 2, 'word '.repeat(40_000)],
] as const)
  test(`a message beyond the queue's ${limit} is refused, and the chat goes on`, async () => {
    await using chat = await refusingChat('azure', { toolApproval: { refund: 'user-approval' } })
    const append = (id: string) =>
      chat.actor.ask({ type: 'MESSAGE', mode: 'append', message: written(id, text) })
    chat.next.push(REFUND_1)
    await chat.say('Refund', '#waiting')
    for (let index = 0; index < count; index++) await append(`m${index}`)
    await assert.rejects(append('more'), { code: 'Overloaded', message: /queue/ })
    assert.equal((await append('m0')).handled, false, 'a repeated message needs no room')
    assert.match((await chat.decide(true)).join(), /paid/)
    assert.equal((await append('more')).handled, true)
  })
