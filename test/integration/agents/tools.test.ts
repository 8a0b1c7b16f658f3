/** Tools that are actors, events or on an MCP server; and the settings of the SDK that span steps. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMCPClient } from '@ai-sdk/mcp'
import { isLoopFinished, ToolLoopAgent, tool } from 'ai'
import { createMachine } from 'xstate'
import { z } from 'zod'
import { callsTools, modelAt, says, startModelServer } from '#examples/agents/model-server.ts'
import { defineAgent, eventTools } from '#machines/agent/index.ts'
import { type Client, defineMachine, defineWorkflow } from '#runtime/index.ts'
import { agentFixture, type TestSettings } from '#test/support/agent-fixture.ts'

const delegate = tool({ inputSchema: z.object({ prompt: z.string() }) })
const pay = tool({ inputSchema: z.object({}), execute: () => 'paid' })

test('a sub-agent below a workflow reports its tokens, and is approved through the calling agent', async () => {
  const script = [
    callsTools(['delegate', { prompt: 'Pay it' }]),
    callsTools(['pay', {}]),
    says('Paid'),
    says('Done'),
  ]
  await using fixture = await agentFixture(script, model => {
    const cashier = defineAgent({
      type: 'cashier',
      model,
      tools: { pay },
      toolApproval: { pay: 'user-approval' },
    })
    const office = defineWorkflow({
      type: 'office',
      actors: { cashier },
      *run({ cashier }, input: { prompt: string }) {
        return { said: (yield* cashier(input)).text }
      },
    })
    return { tools: { delegate }, actors: { delegate: office } }
  })
  const { waiting, usage } = await fixture.say('Go', '#waiting')
  assert.deepEqual([waiting[0]?.toolName, usage.totalTokens], ['pay', 30])
  await fixture.runtime.crash()
  const { snapshot } = await fixture.actor.ask(
    { type: 'TOOL_APPROVAL', toolCallId: waiting[0]!.toolCallId, approved: true },
    { until: 'idle' },
  )
  assert.equal(snapshot.context.usage.totalTokens, 60)
  assert.deepEqual(
    fixture.server.prompts.map(one => one.at(-1)?.content),
    ['Go', 'Pay it', 'paid', '{"said":"Paid"}'],
  )
})

test('the budget stops a sub-agent that would never end', async () => {
  await using fixture = await agentFixture(
    [callsTools(['delegate', { prompt: 'Go' }]), ...Array(9).fill(callsTools(['pay', {}]))],
    model => ({
      tools: { delegate },
      actors: {
        delegate: defineAgent({ type: 'spender', model, tools: { pay }, stopWhen: isLoopFinished() }),
      },
      tokenBudget: 45,
    }),
  )
  await fixture.actor.start({ prompt: 'Go' })
  await assert.rejects(fixture.actor.output(), /45 tokens are used, of 45/)
  await fixture.runtime.advance(60_000)
  assert.equal(fixture.server.requests.length, 3)
})

test('machines as tools run one at a time if toolCallConcurrency says so', async () => {
  const machine = createMachine({
    id: 'oven',
    initial: 'on',
    states: { on: { after: { 1000: 'off' } }, off: { type: 'final' } },
    output: 'baked',
  })
  const bake = ['delegate', { prompt: '' }] as const
  await using fixture = await agentFixture([callsTools(bake, bake), says('Done')], () => ({
    tools: { delegate },
    actors: { delegate: defineMachine({ machine }) },
    toolCallConcurrency: 1,
  }))
  await fixture.say('Bake', 'tool')
  await fixture.runtime.advance(1_999)
  assert.equal(fixture.server.requests.length, 1)
  await fixture.runtime.advance(1)
  assert.deepEqual(
    fixture.server.prompts[1]?.slice(-2).map(one => one.content),
    ['baked', 'baked'],
  )
})

test('the model is offered the events that a machine can take now', async () => {
  const order = defineMachine({
    machine: createMachine({
      id: 'order',
      types: { events: {} as { type: 'PAY'; cents: number } | { type: 'order.ship' } },
      initial: 'open',
      states: {
        open: { on: { PAY: { target: 'paid', guard: ({ event }) => event.cents > 0 } } },
        paid: { on: { 'order.ship': 'shipped' } },
        shipped: { type: 'final' },
      },
    }),
  })
  const tools = eventTools(key => client.actor(order, key), {
    PAY: { inputSchema: z.object({ cents: z.number() }), example: { cents: 1 } },
    'order.ship': { description: 'Ships the order' },
  })
  // @ts-expect-error `cents` is a number
  eventTools(key => client.actor(order, key), { PAY: { example: { cents: '1' } } })
  const script = [
    callsTools(['PAY', { cents: 0 }]),
    callsTools(['PAY', { cents: 5 }]),
    callsTools(['order_ship', {}]),
    says('Shipped'),
  ]
  await using fixture = await agentFixture(script, () => ({ tools }), { others: [order] })
  const client: Client = fixture.runtime
  await client.actor(order, 'c').start(undefined)
  await fixture.say('Go')
  assert.deepEqual(
    fixture.server.requests.map(({ body }) => [
      body.messages.at(-1)?.content,
      body.tools?.map(one => one.function.name),
    ]),
    [
      ['Go', ['PAY']],
      ['Error: PAY was not accepted in the state "open"', ['PAY']],
      ['{"state":"paid"}', ['order_ship']],
      ['{"state":"shipped"}', undefined],
    ],
  )
})

test('the tools of an MCP server are called once', async t => {
  const called: unknown[] = []
  const results: Record<string, object> = {
    initialize: {
      protocolVersion: '2025-06-18',
      capabilities: { tools: {} },
      serverInfo: { name: 'weather', version: '1' },
    },
    'tools/list': {
      tools: [{ name: 'weather', inputSchema: { type: 'object', properties: { city: { type: 'string' } } } }],
    },
    'tools/call': { content: [{ type: 'text', text: 'sunny' }] },
  }
  await using mcp = await startModelServer(body => response => {
    const { id, method, params } = body as unknown as {
      id?: number
      method: string
      params: { arguments: object }
    }
    if (id === undefined) return response.writeHead(202).end()
    if (method === 'tools/call') called.push(params.arguments)
    const reply =
      method in results ? { result: results[method] } : { error: { code: -32601, message: 'no such method' } }
    return response
      .writeHead(200, { 'content-type': 'application/json' })
      .end(JSON.stringify({ jsonrpc: '2.0', id, ...reply }))
  })
  const client = await createMCPClient({ transport: { type: 'http', url: mcp.url } })
  t.after(() => client.close())
  const tools = (await client.tools()) as TestSettings['tools']
  await using fixture = await agentFixture(
    [callsTools(['weather', { city: 'Oslo' }]), says('Sunny'), says('Yes')],
    () => ({ tools }),
  )
  assert.equal((await fixture.say('Weather?')).messages[1]?.parts[1]?.type, 'dynamic-tool')
  await fixture.runtime.crash()
  await fixture.say('Sure?')
  assert.deepEqual(called, [{ city: 'Oslo' }])
  assert.match(fixture.server.prompts[2]![2]!.content!, /sunny/)
})

test('the model gets an error result when a tool times out', async () => {
  const wait = tool({ inputSchema: z.object({}), execute: () => new Promise<string>(() => {}) })
  await using fixture = await agentFixture(
    [callsTools(['wait', {}]), says('Late')],
    () => ({ tools: { wait }, timeout: { tools: { waitMs: 50 } } }),
    { activityWaitMs: 0 },
  )
  await fixture.say('Go', 'tool')
  await fixture.runtime.advance(50)
  await fixture.actor.waitFor('idle')
  assert.match(fixture.server.prompts[1]!.at(-1)!.content!, /no result within 50 ms/)
})

function loggingSettings(log: unknown[], stopAt: number): TestSettings {
  const note = (...fields: unknown[]) => void log.push(fields)
  const double = tool({
    inputSchema: z.object({ n: z.number() }),
    contextSchema: z.object({ factor: z.number() }),
    execute: ({ n }, { context, messages }) => {
      note('execute', messages.length)
      return n * context.factor
    },
    toModelOutput: ({ output }) => ({ type: 'text', value: `It is ${output}` }),
  })
  return {
    instructions: 'Be brief',
    temperature: 0.5,
    tools: { double },
    toolsContext: { double: { factor: 2 } } as never,
    runtimeContext: { count: 0 },
    stopWhen: async ({ steps }) => steps.at(-1)?.toolResults[0]?.output === stopAt,
    prepareStep: ({ stepNumber, steps, runtimeContext, responseMessages }) => {
      note('prepare', stepNumber, steps.length, runtimeContext, responseMessages.length)
      return stepNumber === 1
        ? { instructions: 'Hurry', runtimeContext: { count: 1 }, temperature: 0 }
        : undefined
    },
    onStart: () => note('start'),
    onStepStart: ({ stepNumber }) => note('step', stepNumber),
    onLanguageModelCallEnd: ({ usage }) => note('model', usage.totalTokens),
    onToolExecutionStart: ({ toolCall }) => note('tool', toolCall.input),
    onToolExecutionEnd: ({ toolOutput }) => note('tool end', toolOutput.type),
    onStepFinish: ({ stepNumber, text, toolResults, finishReason }) =>
      note('step end', stepNumber, text, toolResults[0]?.output, finishReason),
    onEnd: ({ text, steps, usage, toolCalls, stoppedBy, responseMessages }) =>
      note(
        'end',
        text,
        steps.length,
        usage.totalTokens,
        toolCalls.length,
        stoppedBy,
        responseMessages.length,
      ),
  }
}

for (const [ending, stopAt] of [
  ['the model', 0],
  ['stopWhen', 4],
] as const)
  test(`requests and callbacks are those of ToolLoopAgent when ${ending} ends the answer`, async () => {
    const script = [callsTools(['double', { n: 1 }]), callsTools(['double', { n: 2 }]), says('4')]
    const prompt = [{ role: 'user' as const, content: 'Double twice' }]
    const [expected, found]: [unknown[], unknown[]] = [[], []]
    await using server = await startModelServer(script)
    const { text } = await new ToolLoopAgent({
      ...loggingSettings(expected, stopAt),
      model: modelAt(server.url),
    }).generate({ prompt })
    await using fixture = await agentFixture(script, () => loggingSettings(found, stopAt))
    await fixture.actor.start({ prompt })
    assert.equal((await fixture.actor.output()).text, text)
    assert.deepEqual(found, expected)
    assert.deepEqual(fixture.server.requests, server.requests)
  })

test('a workflow that returns nothing gives the result null, and its record replays', async () => {
  const pause = defineWorkflow({
    type: 'pause',
    schemas: { input: z.object({ prompt: z.string() }) },
    *run({ sleep }, input: { prompt: string }) {
      yield* sleep(input.prompt.length)
    },
  })
  await using fixture = await agentFixture(
    [callsTools(['delegate', { prompt: 'Wait' }]), says('Done')],
    () => ({
      tools: { delegate },
      actors: { delegate: pause },
    }),
  )
  await fixture.say('Go', 'tool')
  await fixture.runtime.advance(4)
  assert.equal(fixture.server.prompts[1]?.at(-1)?.content, 'null')
})
