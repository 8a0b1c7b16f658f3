/** Settings that depend on the user: call options, the actor's key, a message's metadata, and services. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Output, type OutputInterface, type ToolSet, tool, type UIMessage } from 'ai'
import { z } from 'zod'
import { callsTools, hangs, modelAt, says, startModelServer } from '#examples/agents/model-server.ts'
import {
  type AgentSettings,
  chatMessages,
  chatResponse,
  defineAgent,
  toolScope,
} from '#machines/agent/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { SHOW_ALL } from '#test/support/agent-fixture.ts'
import { ChatPage } from '#test/support/chat-page.ts'
import { ownServices } from '#test/support/own-services.ts'
import { until } from '#test/support/until.ts'

test('prepareCall chooses model, instructions and tools once for each answer', async () => {
  await using server = await startModelServer([callsTools(['who', {}]), says('Ann'), says('Hi')])
  const log: unknown[] = []
  const who = tool({
    inputSchema: z.object({}),
    execute: (_, options) => {
      const { actor, metadata, services } = toolScope(options)
      return [actor.key, metadata, Object(services).db]
    },
  })
  const clerk = defineAgent({
    type: 'clerk',
    model: modelAt(server.url),
    tools: { who },
    callOptionsSchema: z.object({ plan: z.enum(['free', 'premium']), tone: z.string().default('kind') }),
    prepareCall: ({ options, actor, metadata, ...settings }) => {
      log.push(['call', actor.key, metadata, options])
      const { plan, tone } = options
      return {
        ...settings,
        model: modelAt(server.url, plan),
        instructions: `Be ${tone}`,
        activeTools: plan === 'free' ? [] : ['who'],
      }
    },
    prepareStep: ({ actor, metadata, stepNumber }) => void log.push([stepNumber, actor.key, metadata]),
  })
  await using runtime = await createTestRuntime({ actors: [clerk], services: ownServices({ db: 'the db' }) })
  const chat = runtime.actor(clerk, 'ann')
  const metadata = { language: 'no' }
  const page = new ChatPage(request =>
    chatResponse(chat, request, { ...SHOW_ALL, options: { plan: 'premium' } }),
  )
  await page.sendMessage({ text: 'Who am I?', metadata })
  assert.deepEqual(log, [
    ['call', 'ann', metadata, { plan: 'premium', tone: 'kind' }],
    [0, 'ann', metadata],
    [1, 'ann', metadata],
  ])
  assert.deepEqual((await chatMessages(chat))[0]!.metadata, metadata)
  await chat.ask(
    { type: 'MESSAGE', message: 'Hi', options: { plan: 'free', tone: 'brief' } },
    { until: 'idle' },
  )
  assert.deepEqual(
    server.requests.map(({ body }) => [
      body.model,
      body.messages[0]!.content,
      body.tools?.length,
      body.messages.at(-1)!.content,
    ]),
    [
      ['premium', 'Be kind', 1, 'Who am I?'],
      ['premium', 'Be kind', 1, '["ann",{"language":"no"},"the db"]'],
      ['free', 'Be brief', undefined, 'Hi'],
    ],
  )
  await assert.rejects(
    // @ts-expect-error there is no such plan
    chat.send({ type: 'MESSAGE', message: 'Hi', options: { plan: 'gold', tone: '' } }),
    /options: .*plan/s,
  )
})

test('an answer that is resumed after timeout.totalMs uses the new options', async () => {
  await using server = await startModelServer([callsTools(['look', {}]), hangs, says('Done')])
  let looks = 0
  const clerk = defineAgent({
    type: 'clerk',
    model: modelAt(server.url),
    tools: { look: tool({ inputSchema: z.object({}), execute: () => ++looks }) },
    timeout: { totalMs: 10_000 },
    callOptionsSchema: z.object({ plan: z.string() }),
    prepareCall: ({ options, ...settings }) => ({ ...settings, model: modelAt(server.url, options.plan) }),
  })
  await using runtime = await createTestRuntime({ actors: [clerk] })
  const chat = runtime.actor(clerk, 'ann')
  const message: UIMessage = { id: 'question', role: 'user', parts: [{ type: 'text', text: 'Go' }] }
  await chat.send({ type: 'MESSAGE', message, options: { plan: 'slow' } })
  await until(() => server.requests[1])
  await runtime.advance('10s')
  await chat.waitFor(({ context }) => context.error?.code === 'Timeout')
  await chat.ask({ type: 'MESSAGE', message, options: { plan: 'fast' } }, { until: 'idle' })
  assert.deepEqual([server.requests.map(({ body }) => body.model), looks], [['slow', 'slow', 'fast'], 1])
})

test('settings keep the types that they have in ToolLoopAgent', () => {
  const pay = tool({ inputSchema: z.object({ cents: z.number() }), execute: () => 'paid' })
  const lookUp = tool({
    inputSchema: z.object({}),
    contextSchema: z.object({ key: z.string() }),
    execute: () => 1,
  })
  const shared = { type: 'clerk', model: modelAt('') }
  const clerk = defineAgent({
    ...shared,
    tools: { pay, lookUp },
    toolsContext: { lookUp: { key: 'k' } },
    toolChoice: { type: 'tool', toolName: 'pay' },
    activeTools: ['pay'],
    output: Output.object({ schema: z.object({ total: z.number() }) }),
    toolApproval: { pay: () => 'user-approval' },
    prepareStep: () => ({ toolChoice: 'none', activeTools: ['pay'] }),
    repairToolCall: async () => ({ type: 'tool-call', toolCallId: 'a', toolName: 'pay', input: '{}' }),
    stopWhen: ({ steps }) => steps[0]!.staticToolResults[0]!.output === 'paid',
  })
  // @ts-expect-error the tool needs its context
  defineAgent({ ...shared, tools: { lookUp } })
  // @ts-expect-error there is no such tool
  defineAgent({ ...shared, tools: { pay }, activeTools: ['steal'] })
  const generic = <Tools extends ToolSet>(settings: AgentSettings<Tools, OutputInterface>) =>
    defineAgent(settings)
  assert.equal(generic({ ...shared, tools: { pay } }).type, clerk.type)
})

test('the prompt that prepareCall returns stays for the answer, and tools get it', async () => {
  await using server = await startModelServer([callsTools(['echo', {}]), says('Done')])
  const clerk = defineAgent({
    type: 'clerk',
    model: modelAt(server.url),
    tools: { echo: tool({ inputSchema: z.object({}), execute: (_, { messages }) => messages[0]!.content }) },
    prepareCall: settings => ({ ...settings, prompt: `In Norwegian: ${settings.prompt}` }),
  })
  await using runtime = await createTestRuntime({ actors: [clerk] })
  await runtime.actor(clerk, 'a').start({ prompt: 'Go' })
  assert.equal((await runtime.actor(clerk, 'a').output()).finishReason, 'stop')
  assert.deepEqual(
    server.prompts[1]!.map(one => one.content),
    ['In Norwegian: Go', null, 'In Norwegian: Go'],
  )
})

test('call options may hold a Blob, and prepareCall still runs once', async () => {
  await using server = await startModelServer([callsTools(['look', {}]), says('Done')])
  const sizes: number[] = []
  const clerk = defineAgent({
    type: 'clerk',
    model: modelAt(server.url),
    tools: { look: tool({ inputSchema: z.object({}), execute: () => 1 }) },
    callOptionsSchema: z.object({ file: z.instanceof(Blob) }),
    prepareCall: ({ options, ...settings }) => {
      sizes.push(options.file.size)
      return settings
    },
  })
  await using runtime = await createTestRuntime({ actors: [clerk] })
  const options = { file: new Blob(['x'.repeat(100_000)]) }
  const { snapshot } = await runtime
    .actor(clerk, 'a')
    .ask({ type: 'MESSAGE', message: 'Go', options }, { until: 'idle' })
  assert.deepEqual([snapshot.context.error, sizes, server.requests.length], [undefined, [100_000], 2])
})
