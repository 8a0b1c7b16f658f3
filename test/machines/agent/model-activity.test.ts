/** `modelActivity` in a machine, against a scripted server. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { createOpenAI } from '@ai-sdk/openai'
import { type FilePart, Output, tool } from 'ai'
import { Agent, fetch } from 'undici'
import { assign, createActor, setup, toPromise } from 'xstate'
import { z } from 'zod'
import {
  type Answer,
  broken,
  callsTools,
  hangs,
  modelAt,
  says,
  startModelServer,
  status,
} from '#examples/agents/model-server.ts'
import { type ModelActivityOutput, modelActivity } from '#machines/agent/index.ts'
import { defineMachine, defineWorkflow } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { agentFixture } from '#test/support/agent-fixture.ts'
import { listeningLogger } from '#test/support/engine-fixture.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'

const messages = [{ role: 'user', content: 'Hi' }] as const
const find = tool({
  inputSchema: z.object({ id: z.string() }),
  execute: (): string => assert.fail('it has run'),
})
const tools = { find, refund: find }

async function start(t: TestContext, script: Answer[], settings = {}, input: object = { messages }) {
  const server = await startModelServer(script)
  t.after(() => server[Symbol.asyncDispose]())
  const machine = setup({
    types: {
      context: {} as { result?: ModelActivityOutput<typeof tools>; error?: Error & { code: string } },
    },
    actors: { think: modelActivity({ model: modelAt(server.url), tools, ...settings }) },
  }).createMachine({
    id: 'helper',
    context: {},
    invoke: {
      src: 'think',
      input: ({ event }) => event.input,
      onDone: { actions: assign({ result: ({ event }) => event.output }) },
      onError: { actions: assign({ error: ({ event }) => event.error as never }) },
    },
  })
  const helper = defineMachine({ machine, version: '1' })
  const activityWaitMs = script.includes(hangs) ? 1 : TIMEOUT_MS
  const runtime = await createTestRuntime({ actors: [helper], logger: listeningLogger(), activityWaitMs })
  t.after(() => runtime.stop())
  await runtime.actor(helper, 'h').start(input)
  return async (ms = 4 * 3_600_000) => {
    await runtime.advance(ms)
    const { context } = (await runtime.actor(helper, 'h').getSnapshot())!
    return { ...context, requests: server.requests, attempts: runtime.calls('think').length }
  }
}

const run = async (...given: Parameters<typeof start>) => (await start(...given))()

test('it returns only the valid calls of offered tools, and answers the others', async t => {
  const calls = callsTools(['find', { id: 'o-1' }], ['refund', { id: 'o-1' }], ['find', { id: 2 }])
  const { result, requests } = await run(t, [calls], {}, { messages, activeTools: ['find'] })
  assert.deepEqual(
    requests[0]!.body.tools!.map(offered => offered.function.name),
    ['find'],
  )
  assert.deepEqual(
    result!.toolCalls.map(call => [call.toolName, call.input]),
    [['find', { id: 'o-1' }]],
  )
  assert.deepEqual(
    result!.messages.map(({ role, content }) => `${role} ${content.length}`),
    ['assistant 3', 'tool 2'],
  )
  assert.deepEqual([result!.isFinal, result!.usage.totalTokens], [false, 15])
})

test('the calls of a response that was cut off are closed, not returned', async t => {
  const message = { tool_calls: [{ id: '1', function: { name: 'refund', arguments: '{"id":"o-1"}' } }] }
  const { result } = await run(t, [
    response => response.end(JSON.stringify({ choices: [{ message, finish_reason: 'length' }] })),
  ])
  assert.deepEqual([result!.toolCalls, result!.isFinal, result!.finishReason], [[], true, 'length'])
  const next = await run(t, [says('ok')], {}, { messages: [...messages, ...result!.messages, ...messages] })
  assert.deepEqual(
    next.requests[0]!.body.messages.flatMap(sent => sent.tool_call_id ?? []),
    ['1'],
  )
})

test('a refused document is not left out of the question about it', async t => {
  const script = [status(400, {}, 'The prompt has triggered the content policy'), says('It is harmless')]
  const { error, requests } = await run(
    t,
    script,
    {},
    { messages: [{ role: 'user', content: 'A threat' }, ...messages] },
  )
  assert.deepEqual([error?.code, requests.length], ['ModelCallRejected', 1])
})

test('it waits for Retry-After', async t => {
  const advance = await start(t, [status(429, { 'retry-after': '120' }), says('Hello')])
  assert.equal((await advance(119_000)).attempts, 1)
  assert.equal((await advance(60_000)).result?.text, 'Hello')
})

const output = Output.object({ schema: z.object({ risk: z.number() }) })
const onlyReasons: Answer = response =>
  response.end(JSON.stringify({ choices: [{ message: { content: '' }, finish_reason: 'length' }] }))

for (const [trouble, answer, settings, expected] of [
  ['a bad request', status(400), {}, [1, 'ModelCallRejected']],
  ['an outage', status(503), {}, [13, undefined]],
  ['an outage with a limit', status(503), { maxRetries: 9 }, [10, 'ModelCallFailed']],
  ['a broken answer', broken, {}, [10, 'ModelCallFailed']],
  ['a timeout', hangs, {}, [10, 'Timeout']],
  ['the end of its total time', hangs, { timeout: 5_000 }, [1, 'Timeout']],
  ['an answer in the wrong form', says('{}'), { output }, [3, 'ModelCallRejected']],
  ['a response without the answer', onlyReasons, { output }, [3, 'ModelCallRejected']],
] as const)
  test(`${trouble} takes ${expected[0]} attempts`, async t => {
    const { attempts, error } = await run(t, [...Array(12).fill(answer), says('Hello')], settings)
    assert.deepEqual([attempts, error?.code], expected)
  })

test('a response that fetch stops waiting for is no outage, so its attempts end', async t => {
  await using server = await startModelServer([hangs])
  const dispatcher = new Agent({ headersTimeout: 1 })
  t.after(() => dispatcher.destroy())
  // Each real timeout takes a second, so all attempts get the first one's error.
  let timedOut: Promise<unknown>
  const impatient = (url: unknown, init?: object) =>
    (timedOut ??= fetch(String(url), { ...init, dispatcher }))
  const model = createOpenAI({ apiKey: 'none', baseURL: server.url, fetch: impatient as never }).chat('slow')
  const { attempts, error } = await run(t, [], { model })
  assert.equal(attempts, 10)
  assert.match(error!.message, /longer headersTimeout/)
})

const row = { at: new Date(0), ratio: Number.NaN, gaps: [undefined], text: 'door 📦'.slice(0, -1) }
const ROW_AS_SENT = '{"at":"1970-01-01T00:00:00.000Z","ratio":null,"gaps":[null],"text":"door \uFFFD"}'

test("a last turn without tools gets a tool's result as JSON, and may answer despite toolChoice", async t => {
  const call = { toolCallId: 'c-1', toolName: 'find' }
  const earlier = [
    { role: 'assistant', content: [{ type: 'tool-call', ...call, input: {} }] },
    { role: 'tool', content: [{ type: 'tool-result', ...call, output: { type: 'json', value: row } }] },
  ]
  const input = { messages: [...messages, ...earlier], activeTools: [] }
  const { result, requests } = await run(t, [says('ok')], { toolChoice: 'required' }, input)
  assert.deepEqual([result?.text, requests[0]?.body.messages.at(-1)?.content], ['ok', ROW_AS_SENT])
})

test('so does the last turn of an agent', async () => {
  const toModelOutput = () => ({ type: 'json', value: row }) as never
  await using agent = await agentFixture([callsTools(['find', {}]), says('ok')], () => ({
    tools: { find: tool({ inputSchema: z.object({}), execute: () => 'found', toModelOutput }) },
    toolChoice: 'required',
    prepareStep: ({ stepNumber }) => (stepNumber === 1 ? { activeTools: [] } : undefined),
  }))
  await agent.actor.start({ prompt: 'Hi' })
  assert.equal((await agent.actor.output()).text, 'ok')
  assert.equal(agent.server.requests[1]?.body.messages.at(-1)?.content, ROW_AS_SENT)
})

test('the usage includes failed attempts', async t => {
  const { result } = await run(t, [says('{}'), says('{"risk":1}')], { output })
  assert.deepEqual([result!.output, result!.usage.totalTokens], [{ risk: 1 }, 30])
})

test('an input of a tool that cannot be stored fails without a retry', async t => {
  const open = tool({ inputSchema: z.object({}).transform(() => ({ run() {} })) })
  const { attempts, error } = await run(t, [callsTools(['open', {}])], { tools: { open } })
  assert.deepEqual([attempts, error?.code], [1, 'ModelCallRejected'])
})

test('a bad input reaches onError without a request', async t => {
  const open = {
    role: 'assistant',
    content: [{ type: 'tool-call', toolCallId: 'c-1', toolName: 'find', input: {} }],
  }
  for (const [input, message] of [
    [messages, /expected \{ messages, activeTools \}/],
    [{ messages, tools: [] }, /unknown field 'tools'/],
    [{ messages, activeTools: ['fnid'] }, /found \["fnid"\]/],
    [{ messages: [null] }, /messages\[0\]/],
    [{ messages: [...messages, open, ...messages] }, /missing.*c-1/],
  ] as const) {
    const { attempts, requests, error } = await run(t, [], {}, input)
    assert.match(error!.message, message)
    assert.deepEqual([attempts, requests], [1, []])
  }
})

test('it runs under plain XState, and refuses the settings that it would not apply', async () => {
  await using server = await startModelServer([says('Hello')])
  const model = modelAt(server.url)
  const actor = createActor(modelActivity({ model }), { input: { messages } }).start()
  assert.equal((await toPromise(actor)).text, 'Hello')
  for (const [settings, message] of [
    [{ toolApproval: {} }, /toolApproval: only defineAgent/],
    [{ tools: { find: { ...find, needsApproval: true } } }, /needsApproval/],
    [{ timeout: { chunkMs: 5 } }, /timeout: expected/],
  ] as const)
    assert.throws(() => modelActivity({ model, ...(settings as object) }), {
      code: 'InvalidDefinition',
      message,
    })
})

test('a Blob is sent as a file', async () => {
  const content = [{ type: 'file', mediaType: 'image/png', data: new Blob(['photo']) }]
  await using server = await startModelServer([says('A cup')])
  const caption = defineWorkflow({
    type: 'caption',
    version: '1',
    actors: { think: modelActivity({ model: modelAt(server.url) }) },
    *run({ think }, content: FilePart[]) {
      return (yield* think({ messages: [{ role: 'user', content }] })).text
    },
  })
  await using runtime = await createTestRuntime({ actors: [caption] })
  await runtime.actor(caption, 'c').start(content as never)
  assert.equal(await runtime.actor(caption, 'c').output(), 'A cup')
  assert.match(JSON.stringify(server.prompts), /data:image\/png;base64,cGhvdG8=/)
})
