/**
 * `ToolLoopAgent` judges the agent. Both hold the same generated conversation through a real provider package, and must send the
 * same request bodies, also from their sub-agents, and show a page the same answers, though the agent's requests fail and its
 * runtime crashes. The agent is driven through `chatResponse`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { forwardAnthropicContainerIdFromLastStep } from '@ai-sdk/anthropic'
import {
  convertToModelMessages,
  type FileUIPart,
  hasToolCall,
  isStepCount,
  isToolUIPart,
  type LanguageModel,
  type ModelMessage,
  type PrepareStepFunction,
  pruneMessages,
  readUIMessageStream,
  type StepResult,
  type ToolContent,
  ToolLoopAgent,
  type ToolSet,
  tool,
  toolSearch,
  type UIMessage,
  wrapLanguageModel,
} from 'ai'
import * as fc from 'fast-check'
import { z } from 'zod'
import { type Answer, callsTools, modelAt, says, startModelServer } from '#examples/agents/model-server.ts'
import { type AgentContext, chatMessages, chatResponse, defineAgent } from '#machines/agent/index.ts'
import { agentFixture, SHOW_ALL } from '#test/support/agent-fixture.ts'
import { ChatPage } from '#test/support/chat-page.ts'
import { isFull, isSoak } from '#test/support/effort.ts'
import { FORMATS, type Format, type Item } from '#test/support/provider-formats.ts'
import { until } from '#test/support/until.ts'

globalThis.AI_SDK_LOG_WARNINGS = false

const base64 = (start: string, bytes: number) =>
  Buffer.from(start.padEnd(bytes, '.'), 'latin1').toString('base64')
const png = (bytes: number) => base64('\x89PNG\r\n\x1a\n', bytes)

const FILES: readonly FileUIPart[] = [
  { type: 'file', mediaType: 'image/png', url: `data:image/png;base64,${png(100)}` },
  {
    type: 'file',
    mediaType: 'image/png',
    url: `data:image/png;base64,${png(40_000)}`,
    providerMetadata: { openai: { imageDetail: 'low' }, anthropic: { cacheControl: { type: 'ephemeral' } } },
  },
  {
    type: 'file',
    mediaType: 'application/pdf',
    filename: 'a.pdf',
    url: `data:application/pdf;base64,${base64('%PDF-', 30_000)}`,
  },
  {
    type: 'file',
    mediaType: 'application/pdf',
    url: '',
    providerReference: { openai: 'file-1', anthropic: 'file_1', google: 'https://example.com/files/1' },
  },
]

const CALLS = {
  add: ['add', { a: 1, b: 2 }],
  throws: ['add', { a: -1, b: 2 }],
  invalid: ['add', { a: 'one' }],
  unknown: ['subtract', {}],
  nothing: ['log', {}],
  screenshot: ['screenshot', {}],
  forbidden: ['pay', { cents: 1_000 }],
  automatic: ['pay', { cents: 1 }],
  search: ['search', { query: 'weather' }],
  weather: ['weather', {}],
  approved: ['pay', { cents: 10 }],
  denied: ['pay', { cents: 11 }],
  browser: ['locate', {}],
  url: ['open', { url: 'https://example.com' }],
  subAgent: ['delegate', { prompt: 'add say' }],
  subAgentAnswers: ['delegate', { prompt: 'answer' }],
  subAgentAtLimit: ['delegate', { prompt: 'add add add' }],
  subAgentDelegates: ['delegate', { prompt: 'delegate say' }],
} as const
/** After these the SDK begins a new call, and forgets what `prepareStep` and tool searches did. */
const WAITING = ['approved', 'denied', 'browser', 'mcp']
const SPANNING = ['search', 'weather']

const PREPARE: Record<string, PrepareStepFunction<ToolSet>> = {
  container: forwardAnthropicContainerIdFromLastStep as never,
  responseId: ({ steps }) => ({ instructions: `After ${steps.at(-1)?.response.id ?? 'none'}`.slice(0, 11) }),
  prune: ({ messages }) => ({ messages: pruneMessages({ messages, reasoning: 'before-last-message' }) }),
  compact: ({ messages, stepNumber }) =>
    stepNumber % 2 === 0
      ? undefined
      : { messages: [{ role: 'user', content: `Summary of ${messages.length}` }, ...messages.slice(-2)] },
  annotate: ({ messages }) => {
    messages.at(-1)!.providerOptions = { anthropic: { cacheControl: { type: 'ephemeral' } } }
    return { messages }
  },
}

const faults = fc.array(fc.constantFrom('status', 'cut', 'crash'), { maxLength: 2 })
const step = (kinds: string[]) =>
  fc.record({
    reasoning: fc.constantFrom(undefined, '', 'Let me think'),
    provider: fc.constantFrom(undefined, undefined, 'search', 'failed', 'two', 'late', 'image'),
    text: fc.constantFrom('', 'Here it is', 'long '.repeat(5_000)),
    calls: fc.array(fc.constantFrom(...kinds), { minLength: 1, maxLength: 3 }),
    faults: fc.oneof(fc.constant([]), faults),
    crashesInTool: fc.constantFrom(false, false, true),
  })
const conversations = fc.boolean().chain(waits => {
  const kinds = [...Object.keys(CALLS), 'mcp'].filter(one => !(waits ? SPANNING : WAITING).includes(one))
  const turn = fc.record({
    tenant: fc.constantFrom('acme', 'globex'),
    files: fc.subarray([0, 1, 2, 3], { maxLength: 2 }),
    steps: fc.array(step(kinds), { minLength: 1, maxLength: 4 }),
  })
  return fc.record({
    stream: fc.constantFrom(true, true, false),
    store: fc.boolean(),
    hidesErrors: fc.boolean(),
    prepare: waits ? fc.constant(undefined) : fc.constantFrom(undefined, ...Object.keys(PREPARE)),
    turns: fc.array(turn, { minLength: 1, maxLength: 3 }),
  })
})
type Conversation = typeof conversations extends fc.Arbitrary<infer Value> ? Value : never

/** The model's responses, in order. The last of each turn has no calls. */
function scriptOf({ turns, prepare }: Conversation, provider: string) {
  let count = 0
  return turns.flatMap(({ steps }) => {
    let late: Item[] = []
    return steps.map((step, index) => {
      const isLast = index === steps.length - 1
      const id = () => `id_${++count}`
      const items = late.splice(0)
      const [one, other] = [id(), id()]
      if (step.reasoning !== undefined) items.push({ type: 'reasoning', id: id(), text: step.reasoning })
      if (step.provider === 'image') items.push({ type: 'image', id: one, data: png(50_000) })
      else if (step.provider !== undefined) {
        items.push({ type: 'search', id: one })
        if (step.provider === 'two') items.push({ type: 'search', id: other }, { type: 'found', id: other })
        const result = { type: step.provider === 'failed' ? 'not-found' : 'found', id: one } as const
        // `compact` would cut the call from its result.
        if (step.provider === 'late' && !isLast && prepare !== 'compact') late = [result]
        else items.push(result)
      }
      if (step.text !== '' || isLast) items.push({ type: 'text', id: id(), text: step.text || 'Done' })
      // Beside calls that do not wait, the SDK would skip a provider's request for an approval.
      const isAlone =
        step.calls.includes('mcp') && !step.calls.some(kind => kind !== 'mcp' && WAITING.includes(kind))
      const calls = isLast ? [] : isAlone ? ['mcp'] : step.calls
      for (const kind of calls) {
        const [name, input] = CALLS[kind as keyof typeof CALLS] ?? CALLS.add
        items.push(
          kind === 'mcp' && provider === 'openai'
            ? { type: 'mcp', id: id() }
            : { type: 'call', id: id(), name, input },
        )
      }
      const crashesInTool = step.crashesInTool && !calls.some(kind => WAITING.includes(kind))
      return { items, faults: [...step.faults], crashesInTool }
    })
  })
}

const FOR_TENANT = {
  callOptionsSchema: z.object({ tenant: z.string() }),
  prepareCall: ({ options, ...settings }: { options: { tenant: string } }) => ({
    ...settings,
    instructions: `Work for ${options.tenant}`,
  }),
} as object
const delegate = { inputSchema: z.object({ prompt: z.string() }) }

/** Its model takes the steps that the words of its prompt name. */
async function startSubAgent(tools: ToolSet) {
  const requests = new Set<string>()
  const server = await startModelServer(body => {
    requests.add(JSON.stringify(body))
    const [system, prompt, ...steps] = body.messages
    const next = prompt!.content!.split(' ')[steps.length / 2]!
    if (next === 'say') return says(`${system!.content}: ${steps.at(-1)!.content}`)
    return callsTools([next, { a: 1, b: 2, prompt: 'add say' }])
  })
  const settings = {
    ...FOR_TENANT,
    model: modelAt(server.url),
    tools: { add: tools.add!, delegate, answer: { inputSchema: z.object({ a: z.number() }) } } as ToolSet,
    stopWhen: [isStepCount(3), hasToolCall('answer')],
    toolChoice: 'required' as const,
    // It may also end with a text.
    prepareStep: () => ({ toolChoice: 'auto' as const }),
  }
  return { requests, settings, [Symbol.asyncDispose]: server[Symbol.asyncDispose] }
}

/** A sub-agent as one writes it with the SDK. */
function delegating(
  settings: Awaited<ReturnType<typeof startSubAgent>>['settings'],
  options: never,
): ToolSet[string] {
  return tool({
    ...delegate,
    async execute({ prompt }) {
      const tools: ToolSet = { ...settings.tools, delegate: delegating(settings, options) }
      const {
        text,
        toolCalls: [call],
      } = (await new ToolLoopAgent({ ...settings, tools }).generate({ prompt, options })).finalStep
      if (call === undefined) return text
      if (call.toolName === 'answer') return call.input
      throw 'the sub-agent did not finish: it reached its limit (stopWhen)'
    },
  })
}

function errorOptions({ hidesErrors }: Conversation) {
  return hidesErrors ? { onError: () => 'Something went wrong' } : {}
}

function settingsOf({ store, prepare }: Conversation, format: Format, beforeAdd: () => unknown = () => {}) {
  const none = z.object({})
  const tools = {
    ...format.tools,
    add: tool({
      inputSchema: z.object({ a: z.number(), b: z.number() }),
      async execute({ a, b }) {
        await beforeAdd()
        if (a < 0) throw new RangeError('no negative numbers')
        return { sum: a + b, at: new Date(0) }
      },
    }),
    delegate,
    open: tool({
      inputSchema: z.object({ url: z.string().transform(url => new URL(url)) }),
      execute: ({ url }) => url.hostname,
      toModelOutput: ({ input, output }) => ({ type: 'text', value: `${input.url.protocol} ${output}` }),
    }),
    log: tool({ inputSchema: none, execute: () => {} }),
    screenshot: tool({
      inputSchema: none,
      execute: () => ({ data: png(60_000) }),
      toModelOutput: ({ output: { data } }) => ({
        type: 'content',
        value: [{ type: 'file', mediaType: 'image/png', data: { type: 'data', data } }],
      }),
    }),
    pay: tool({ inputSchema: z.object({ cents: z.number() }), execute: ({ cents }) => `paid ${cents}` }),
    locate: tool({ inputSchema: none, outputSchema: z.string() }),
    search: toolSearch(),
    weather: tool({
      description: 'The weather',
      deferLoading: true,
      inputSchema: none,
      execute: () => 'rain',
    }),
  } as ToolSet
  const pay = ({ cents }: { cents: number }) =>
    cents === 1 ? 'approved' : cents === 1_000 ? { type: 'denied', reason: 'too much' } : 'user-approval'
  return {
    ...FOR_TENANT,
    tools,
    toolApproval: { pay } as never,
    providerOptions: { openai: { store } },
    prepareStep: prepare === undefined ? undefined : PREPARE[prepare],
  }
}

function decisionOn(input: unknown) {
  return Object(input).cents === 11 ? { approved: false, reason: 'not today' } : { approved: true }
}

function respond(
  format: Format,
  items: readonly Item[],
  number: number,
  isStreamed: boolean,
  isCut = false,
): Answer {
  const { body, events } = format.response(items, `resp_${number}`)
  const sent = isCut ? events.slice(0, Math.max(1, events.length - 3)) : events
  const text = isStreamed
    ? sent.map(one => `data: ${JSON.stringify(one)}\n\n`).join('')
    : JSON.stringify(body).slice(0, isCut ? 20 : undefined)
  return response => response.end(text)
}

/** After a wait, the SDK puts the results that waited last. */
function withResultsInCallOrder(model: Exclude<LanguageModel, string>): LanguageModel {
  return wrapLanguageModel({
    model,
    middleware: {
      async transformParams({ params }) {
        const prompt = params.prompt.map((message, index) => {
          const before = params.prompt[index - 1]
          if (message.role !== 'tool' || before?.role !== 'assistant') return message
          const ids = before.content.map(one => one.type === 'tool-call' && one.toolCallId)
          const at = (part: object) => ids.indexOf(Object(part).toolCallId)
          return { ...message, content: message.content.toSorted((one, other) => at(one) - at(other)) }
        })
        return { ...params, prompt }
      },
    },
  })
}

/** What `addToolOutput` and `addToolApprovalResponse` do to the page's message. */
function respondIn({ parts }: UIMessage): void {
  for (const part of parts.filter(isToolUIPart))
    if (part.type === 'tool-locate') Object.assign(part, { state: 'output-available', output: 'Oslo' })
    else if (part.state === 'approval-requested')
      Object.assign(part, {
        state: 'approval-responded',
        approval: { ...part.approval, ...decisionOn(part.input) },
      })
}

/** Without ids, which are the agent's own, and the text of inputs that came as deltas. */
function shown(parts: UIMessage['parts']): unknown {
  const omitted = ['id', 'toolCallId', 'sourceId', 'rawInput']
  const own = parts.map(one => {
    if (!isToolUIPart(one) || one.providerExecuted) return one
    // The SDK copies a call's metadata to its result, and for an invalid call has it only there.
    const { resultProviderMetadata, callProviderMetadata = resultProviderMetadata, ...rest } = Object(one)
    const unknown = one.type === 'tool-subtract' && { type: 'dynamic-tool', toolName: 'subtract' }
    return { ...rest, callProviderMetadata, ...unknown }
  })
  return JSON.parse(JSON.stringify(own, (key, value) => (omitted.includes(key) ? undefined : value)))
}

function repliesTo(part: StepResult<ToolSet>['content'][number]): ToolContent {
  if (part.type === 'tool-approval-request' && !part.isAutomatic) {
    const { input, providerExecuted } = part.toolCall
    return [
      {
        type: 'tool-approval-response',
        approvalId: part.approvalId,
        providerExecuted,
        ...decisionOn(input),
      },
    ]
  }
  if (part.type !== 'tool-call' || part.toolName !== 'locate') return []
  return [
    {
      type: 'tool-result',
      toolCallId: part.toolCallId,
      toolName: 'locate',
      output: { type: 'text', value: 'Oslo' },
    },
  ]
}

async function runSdk(conversation: Conversation, provider: keyof typeof FORMATS) {
  const format = FORMATS[provider]
  const script = scriptOf(conversation, provider)
  await using server = await startModelServer(
    script.map((one, index) => respond(format, one.items, index, conversation.stream)),
  )
  const settings = {
    ...settingsOf(conversation, format),
    model: withResultsInCallOrder(format.model(server.url)),
  }
  await using sub = await startSubAgent(settings.tools)
  const answers: { message: UIMessage; tokens: number }[] = []
  const history: ModelMessage[] = []
  for (const { files, tenant } of conversation.turns) {
    const options = { tenant } as never
    const agent = new ToolLoopAgent({
      ...settings,
      tools: { ...settings.tools, delegate: delegating(sub.settings, options) } as ToolSet,
    })
    const answer = { message: { id: '', role: 'assistant', parts: [] } as UIMessage, tokens: 0 }
    answers.push(answer)
    const parts = [...files.map(index => FILES[index]!), { type: 'text' as const, text: 'Go on' }]
    history.push(...(await convertToModelMessages([{ role: 'user', parts }])))
    for (let replies: ToolContent = []; ; history.push({ role: 'tool', content: replies })) {
      // A chat loads its messages for each request, so `annotate` does not change the stored ones.
      const messages = history.map(one => ({ ...one }))
      const result = conversation.stream
        ? await agent.stream({ messages, options })
        : await agent.generate({ messages, options })
      if ('toUIMessageStream' in result) {
        const stream = result
          .toUIMessageStream({ sendSources: true, ...errorOptions(conversation) })
          .pipeThrough(
            new TransformStream({
              transform: (chunk, out) => out.enqueue(JSON.parse(JSON.stringify(chunk))),
            }),
          )
        for await (const message of readUIMessageStream({
          message: answer.message,
          stream,
          terminateOnError: true,
        }))
          answer.message = message
        respondIn(answer.message)
      }
      answer.tokens += (await result.usage).totalTokens!
      history.push(...(await result.responseMessages).map(({ providerOptions: _, ...one }) => one))
      replies = (await result.finalStep).content.flatMap(repliesTo)
      if (replies.length === 0) break
    }
  }
  assert.equal(server.requests.length, script.length)
  return { requests: server.requests.map(one => one.body), subRequests: sub.requests, answers }
}

function assertSameAnswers(
  messages: UIMessage[],
  expected: { message: UIMessage; tokens: number }[],
  isStreamed: boolean,
): void {
  const answers = messages.filter(one => one.role === 'assistant')
  assert.deepEqual(
    answers.map(one => Object(one.metadata).usage.totalTokens),
    expected.map(one => one.tokens),
  )
  // The SDK gives a page only what it streams.
  if (isStreamed)
    assert.deepEqual(
      answers.map(one => shown(one.parts)),
      expected.map(one => shown(one.message.parts)),
    )
}

async function respondOn(page: ChatPage, waiting: AgentContext['waiting']): Promise<void> {
  for (const { toolCallId, input, for: kind } of waiting) {
    const part = page.lastMessage!.parts.filter(isToolUIPart).findLast(one => one.toolCallId === toolCallId)!
    if (kind === 'output') await page.addToolOutput({ tool: 'locate', toolCallId, output: 'Oslo' })
    else await page.addToolApprovalResponse({ id: part.approval!.id, ...decisionOn(input) })
  }
}

// The page numbers its reasoning parts, and keeps the text of an input that it got as a delta.
const comparable = (messages: unknown) =>
  JSON.parse(
    JSON.stringify(messages, (key, value) =>
      key === 'rawInput' ? undefined : value?.type === 'reasoning' ? { ...value, id: undefined } : value,
    ),
  )

async function compare(conversation: Conversation, provider: keyof typeof FORMATS): Promise<void> {
  const expected = await runSdk(conversation, provider)
  const format = FORMATS[provider]
  const script = scriptOf(conversation, provider)
  const hasFaults = script.some(one => one.faults.length > 0)
  const sent: [number, unknown][] = []
  let next = 0
  let due: 'retry' | 'crash' | undefined
  await using server = await startModelServer(body => {
    sent.push([next, body])
    const { items, faults } = script[next]!
    const fault = faults.shift()
    due = fault && (fault === 'crash' ? 'crash' : 'retry')
    if (fault === undefined) return respond(format, items, next++, conversation.stream)
    const lost: Item = { type: 'text', id: 'lost', text: 'Half an answer' }
    if (fault === 'cut') return respond(format, [lost, ...items], next, conversation.stream, true)
    return response => fault === 'status' && response.writeHead(529).end('{}')
  })
  const beforeAdd = () => {
    if (!script[next - 1]!.crashesInTool) return
    script[next - 1]!.crashesInTool = false
    due = 'crash'
    return new Promise(() => {})
  }
  const settings = {
    ...settingsOf(conversation, format, beforeAdd),
    stream: conversation.stream,
    historyTokens: 1e6,
    model: format.model(server.url),
  }
  await using sub = await startSubAgent(settings.tools)
  const inner = defineAgent({ type: 'inner', ...sub.settings })
  const actors = { delegate: defineAgent({ type: 'outer', ...sub.settings, actors: { delegate: inner } }) }
  let options: unknown
  await using fixture = await agentFixture([], () => ({ ...settings, actors }), { activityWaitMs: 0 })
  const streams: Promise<string>[] = []
  const page = new ChatPage(async request => {
    const response = await chatResponse(fixture.actor, request, {
      ...SHOW_ALL,
      mayApprove: true,
      options,
      ...errorOptions(conversation),
      messageMetadata: all => all,
    })
    streams.push(response.clone().text())
    return response
  })
  const finish = async (sending: Promise<void>) => {
    let isDone: true | undefined
    void sending.then(() => {
      isDone = true
    })
    await until(
      async () => {
        if (due === 'crash') {
          due = 'retry'
          await fixture.runtime.crash()
        } else if (due === 'retry') await fixture.runtime.advance(250)
        return isDone
      },
      () => page.text,
    )
    assert.equal(page.error, undefined)
  }
  for (const { files, tenant } of conversation.turns) {
    options = { tenant }
    await finish(page.sendMessage({ text: 'Go on', files: files.map(index => FILES[index]!) }))
    for (;;) {
      const { waiting } = (await fixture.actor.getSnapshot())!.context
      if (waiting.length === 0) break
      await respondOn(page, waiting)
      await finish(page.sendMessage())
    }
  }
  assert.equal(next, script.length)
  for (const [index, body] of sent) assert.deepEqual(body, expected.requests[index])
  assert.deepEqual(sub.requests, expected.subRequests)
  assertSameAnswers(page.messages, expected.answers, conversation.stream)
  assert.deepEqual(
    comparable(page.messages),
    comparable(
      await chatMessages(fixture.actor, { ...errorOptions(conversation), messageMetadata: all => all }),
    ),
  )
  if (!hasFaults) assert.doesNotMatch((await Promise.all(streams)).join(), /"reset-step"/)
}

test('sub-agents work for the tenant of each message, across a crash, and their errors are hidden from the page', () => {
  const calls = ['throws', 'url', ...Object.keys(CALLS).filter(one => one.startsWith('subAgent'))]
  const one = {
    reasoning: undefined,
    provider: undefined,
    text: '' as const,
    calls,
    faults: [],
    crashesInTool: true,
  }
  const turns = (['acme', 'globex'] as const).map(tenant => ({ tenant, files: [], steps: [one, one] }))
  return compare({ stream: true, store: false, hidesErrors: true, prepare: undefined, turns }, 'anthropic')
})

for (const provider of ['anthropic', 'openai', 'google'] as const)
  test(`${provider}: the agent sends the requests of ToolLoopAgent, and the page shows its answers`, () =>
    fc.assert(
      fc.property(conversations, conversation => compare(conversation, provider)),
      { numRuns: isSoak ? 150 : isFull ? 2 : 1, endOnFailure: true },
    ))
