/** Conversations go on after a provider has forgotten its items or filtered a message, with the providers' packages. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type ModelMessage, tool } from 'ai'
import { z } from 'zod'
import { startModelServer, status } from '#examples/agents/model-server.ts'
import { defineAgent, modelActivity } from '#machines/agent/index.ts'
import { defineWorkflow } from '#runtime/index.ts'
import { assertReplays, engineFixture } from '#test/support/engine-fixture.ts'
import { FORMATS, type Item } from '#test/support/provider-formats.ts'

const FLAGGED = 'Invalid prompt: your prompt was flagged as potentially violating our usage policy.'
const BLOCKED = {
  anthropic: {
    type: 'message',
    content: [],
    stop_reason: 'refusal',
    usage: { input_tokens: 1, output_tokens: 0 },
  },
  google: { promptFeedback: { blockReason: 'PROHIBITED_CONTENT' } },
}
const UNPAIRED = "Item 'item_lone' of type 'reasoning' was provided without its required following item."
const CALL: Item = { type: 'call', id: 'call', name: 'read', input: {} }

/** A provider that filters the word POISON. With LATE it reasons first, and with SHORT it ends after its reasoning. */
async function startProvider(t: TestContext, name: keyof typeof FORMATS) {
  const state = { stored: new Set<string>(), requests: [] as string[], next: [] as (Item[] | number)[] }
  let count = 0
  const server = await startModelServer(request => {
    const json = JSON.stringify(request)
    state.requests.push(json)
    if (json.includes('item_lone')) return status(400, {}, UNPAIRED)
    const lost = [...json.matchAll(/"item_reference","id":"(.+?)"/g)].find(([, id]) => !state.stored.has(id!))
    if (lost) return status(404, {}, `Item with id '${lost[1]}' not found.`)
    const isLate = json.includes('LATE')
    if (isLate || (json.includes('SHORT') && count++ === 0)) {
      const { body } = FORMATS.openai.response([{ type: 'reasoning', id: 'lone', text: 'hm' }], 'cut')
      const incomplete_details = { reason: isLate ? 'content_filter' : 'max_output_tokens' }
      return response => response.end(JSON.stringify({ ...body, incomplete_details }))
    }
    if (json.includes('POISON'))
      return name === 'openai'
        ? status(400, {}, FLAGGED)
        : response => response.end(JSON.stringify(BLOCKED[name]))
    const next = state.next.shift() ?? []
    if (typeof next === 'number') return status(next)
    const items: Item[] = [
      { type: 'reasoning', id: `r${++count}`, text: 'hm' },
      ...next,
      { type: 'text', id: `t${count}`, text: 'Hello' },
    ]
    for (const { id } of items) state.stored.add(`item_${id}`)
    return response => response.end(JSON.stringify(FORMATS[name].response(items, `${count}`).body))
  })
  t.after(() => server[Symbol.asyncDispose]())
  return { ...state, model: FORMATS[name].model(server.url) }
}

/** `say` returns the capitalized words of each request that it has caused. */
async function startChat(t: TestContext, kind: string, name: keyof typeof FORMATS = 'openai', more = {}) {
  const provider = await startProvider(t, name)
  const { model, requests } = provider
  const tools = {
    ...FORMATS[name].tools,
    read: tool({ inputSchema: z.object({}), execute: async () => 'POISON' }),
  }
  const agent = defineAgent({ type: 'agent', version: '1', model, tools, stream: false, ...more })
  const turn = defineWorkflow({
    type: 'turn',
    version: '1',
    actors: { think: modelActivity({ model, tools, skipRefusedMessages: true }) },
    *run({ think }, messages: ModelMessage[]) {
      return yield* think({ messages })
    },
  })
  const rt = await engineFixture([agent, turn])
  t.after(() => rt.stop())
  const messages: ModelMessage[] = []
  async function think(message: ModelMessage): Promise<void> {
    const actor = rt.actor(turn, `${messages.push(message)}`)
    await actor.start(messages)
    const result = await actor.output().catch(() => undefined)
    messages.push(...(result?.messages ?? []))
    const output = { type: 'text', value: 'POISON' } as const
    for (const { toolCallId, toolName } of result?.toolCalls ?? [])
      await think({ role: 'tool', content: [{ type: 'tool-result', toolCallId, toolName, output }] })
  }
  async function say(message: string) {
    requests.length = 0
    if (kind === 'modelActivity') await think({ role: 'user', content: message })
    else await rt.actor(agent, 'c').ask({ type: 'MESSAGE', message }, { until: 'idle' })
    assertReplays(rt)
    return requests.map(json => json.match(/\b([A-D]|POISON)\b(?! content)/g)?.join(' '))
  }
  return { ...provider, say }
}

for (const kind of ['defineAgent', 'modelActivity']) {
  test(`${kind} sends forgotten items as text, and newer ones by their ids`, async t => {
    const { say, stored, requests, next } = await startChat(t, kind)
    const sent = () => requests.map(json => json.match(/item_[rst]\d|Hello/g)?.join())
    next.push([{ type: 'search', id: 's1' }])
    await say('A')
    stored.clear()
    await say('B')
    assert.deepEqual(sent(), ['item_r1,item_s1,item_t1', 'Hello'])
    await say('C')
    // A conversation first tries its full window for each message.
    const first = kind === 'defineAgent' ? 1 : 0
    assert.deepEqual(sent().slice(first), ['Hello,item_r2,item_t2'])
    stored.clear()
    assert.deepEqual((await say('POISON')).slice(first), ['A B C POISON', 'A B C POISON'])
    assert.deepEqual((await say('D')).slice(first), ['A B C POISON D', 'A B C POISON D', 'A B C D'])
    assert.equal(sent().at(-1), 'Hello,Hello,Hello')
  })

  for (const name of ['openai', 'anthropic', 'google'] as const)
    test(`${kind} leaves out only what the filter of ${name} has refused`, async t => {
      const { say, next } = await startChat(t, kind, name)
      next.push(400, 400)
      await say('A')
      assert.deepEqual(await say('B'), ['A B'], 'another refusal leaves nothing out')
      assert.deepEqual(await say('POISON'), ['A B POISON', 'A POISON', 'POISON'])
      assert.deepEqual(await say('C'), ['A B POISON C', 'A B C'])
      await say('POISON')
      await say('POISON')
      assert.equal((await say('D')).at(-1), 'A B C D')
      assert.deepEqual(await say('A'), ['A B C D A'])
    })

  test(`${kind} leaves out a message that was filtered while the model reasoned`, async t => {
    const { say } = await startChat(t, kind)
    await say('A')
    await say('LATE POISON')
    assert.deepEqual(await say('B'), ['A POISON B', 'A B'])
    assert.deepEqual(await say('C'), ['A B C'])
  })

  test(`${kind} goes on after a response that ended in its reasoning`, async t => {
    const { say, requests } = await startChat(t, kind)
    await say('SHORT A')
    assert.deepEqual(await say('B'), ['A B', 'A B'])
    assert.deepEqual(await say('C'), kind === 'defineAgent' ? ['A B C', 'A B C'] : ['A B C'])
    assert.doesNotMatch(requests.at(-1)!, /item_lone/)
  })

  test(`${kind} replaces a tool's result that the filter has refused`, async t => {
    const { say, next, requests } = await startChat(t, kind)
    next.push([CALL])
    assert.deepEqual(await say('A'), ['A', 'A POISON'])
    assert.deepEqual(await say('B'), ['A POISON B', 'A B'])
    assert.deepEqual(await say('C'), ['A B C'])
    assert.match(requests[0]!, /"call_id":"call","output":"[^"]+Do not repeat the call/)
  })
}

test('a refused message does not block the summary', async t => {
  const { say } = await startChat(t, 'defineAgent', 'openai', { summarize: true, historyTokens: 400 })
  await say('A')
  await say(`POISON ${'word '.repeat(200)}`)
  assert.deepEqual(await say(`B ${'word '.repeat(200)}`), ['A POISON', 'A', 'B'])
})

for (const isPrepared of [false, true])
  test(`an agent goes on after a late approval${isPrepared ? ', with messages from prepareStep' : ''}`, async t => {
    const { model, next, stored } = await startProvider(t, 'openai')
    let refunds = 0
    const agent = defineAgent({
      type: 'agent',
      version: '1',
      model,
      tools: {
        read: tool({ inputSchema: z.object({}), execute: async () => 'lost' }),
        refund: tool({ inputSchema: z.object({}), execute: async () => ++refunds }),
      },
      toolApproval: { refund: 'user-approval' },
      prepareStep: ({ messages }) =>
        isPrepared
          ? { messages: messages.map(message => ({ ...message, providerOptions: { shop: {} } })) }
          : {},
    })
    await using rt = await engineFixture([agent])
    const actor = rt.actor(agent, 'a')
    next.push([CALL], [{ ...CALL, id: 'second', name: 'refund' }])
    await actor.start({ prompt: 'Refund it' })
    const { toolCallId } = (await actor.waitFor('#waiting')).context.waiting[0]!
    stored.clear()
    await actor.send({ type: 'TOOL_APPROVAL', toolCallId, approved: true })
    assert.deepEqual([(await actor.output()).text, refunds], ['Hello', 1])
    assertReplays(rt)
  })
