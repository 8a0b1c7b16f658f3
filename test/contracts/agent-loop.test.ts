/**
 * `ToolLoopAgent` judges the agent. Both hold the same generated conversation through a real provider package, and must send the
 * same request bodies, though the agent's requests fail and its runtime crashes. The agent is driven through `chatResponse`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { forwardAnthropicContainerIdFromLastStep } from '@ai-sdk/anthropic'
import {
  convertToModelMessages,
  type FileUIPart,
  isToolUIPart,
  type LanguageModel,
  type ModelMessage,
  type PrepareStepFunction,
  pruneMessages,
  type ToolContent,
  ToolLoopAgent,
  type ToolSet,
  tool,
  toolSearch,
  wrapLanguageModel,
} from 'ai'
import fc from 'fast-check'
import { z } from 'zod'
import { type Answer, startModelServer } from '../../examples/agents/model-server.js'
import { chatMessages, chatResponse } from '../../machines/agent/index.js'
import { agentFixture } from '../support/agent-fixture.js'
import { ChatPage } from '../support/chat-page.js'
import { isFull, isSoak } from '../support/effort.js'
import { FORMATS, type Format, type Item } from '../support/provider-formats.js'
import { until } from '../support/until.js'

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
    files: fc.subarray([0, 1, 2, 3], { maxLength: 2 }),
    steps: fc.array(step(kinds), { minLength: 1, maxLength: 4 }),
  })
  return fc.record({
    stream: fc.constantFrom(true, true, false),
    store: fc.boolean(),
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
    instructions: 'Be brief',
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

async function requestsOfSdk(conversation: Conversation, provider: keyof typeof FORMATS): Promise<unknown[]> {
  const format = FORMATS[provider]
  const script = scriptOf(conversation, provider)
  await using server = await startModelServer(
    script.map((one, index) => respond(format, one.items, index, conversation.stream)),
  )
  const agent = new ToolLoopAgent({
    ...settingsOf(conversation, format),
    model: withResultsInCallOrder(format.model(server.url)),
  })
  const history: ModelMessage[] = []
  for (const { files } of conversation.turns) {
    const parts = [...files.map(index => FILES[index]!), { type: 'text' as const, text: 'Go on' }]
    history.push(...(await convertToModelMessages([{ role: 'user', parts }])))
    for (let replies: ToolContent = []; ; history.push({ role: 'tool', content: replies })) {
      // A chat loads its messages for each request, so `annotate` does not change the stored ones.
      const messages = history.map(one => ({ ...one }))
      const result = conversation.stream
        ? await agent.stream({ messages })
        : await agent.generate({ messages })
      history.push(...(await result.responseMessages).map(({ providerOptions: _, ...one }) => one))
      replies = (await result.finalStep).content.flatMap((part): ToolContent => {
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
      })
      if (replies.length === 0) break
    }
  }
  assert.equal(server.requests.length, script.length)
  return server.requests.map(one => one.body)
}

async function compare(conversation: Conversation, provider: keyof typeof FORMATS): Promise<void> {
  const expected = await requestsOfSdk(conversation, provider)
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
    if (fault === 'cut')
      return respond(
        format,
        [{ type: 'text', id: 'lost', text: 'Half an answer' }, ...items],
        next,
        conversation.stream,
        true,
      )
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
  }
  await using fixture = await agentFixture([], () => ({ ...settings, model: format.model(server.url) }), {
    patienceMs: 0,
  })
  const streams: Promise<string>[] = []
  const page = new ChatPage(async request => {
    const response = await chatResponse(fixture.actor, request, { mayApprove: true })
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
  for (const { files } of conversation.turns) {
    await finish(page.sendMessage({ text: 'Go on', files: files.map(index => FILES[index]!) }))
    for (;;) {
      const { waiting } = (await fixture.actor.getSnapshot())!.context
      if (waiting.length === 0) break
      for (const { toolCallId, input, for: kind } of waiting) {
        const part = page
          .lastMessage!.parts.filter(isToolUIPart)
          .findLast(one => one.toolCallId === toolCallId)!
        if (kind === 'output') await page.addToolOutput({ tool: 'locate', toolCallId, output: 'Oslo' })
        else await page.addToolApprovalResponse({ id: part.approval!.id, ...decisionOn(input) })
      }
      await finish(page.sendMessage())
    }
  }
  assert.equal(next, script.length)
  for (const [index, body] of sent) assert.deepEqual(body, expected[index])
  // The page numbers its reasoning parts, and keeps the text of an input that it got as a delta.
  const comparable = (messages: unknown) =>
    JSON.parse(
      JSON.stringify(messages, (key, value) =>
        key === 'rawInput' ? undefined : value?.type === 'reasoning' ? { ...value, id: undefined } : value,
      ),
    )
  assert.deepEqual(comparable(page.messages), comparable(await chatMessages(fixture.actor)))
  if (!hasFaults) assert.doesNotMatch((await Promise.all(streams)).join(), /"reset-step"/)
}

for (const provider of ['anthropic', 'openai', 'google'] as const)
  test(`${provider}: the agent sends the requests of ToolLoopAgent, and the page shows what is stored`, () =>
    fc.assert(
      fc.asyncProperty(conversations, conversation => compare(conversation, provider)),
      { numRuns: isSoak ? 150 : isFull ? 4 : 1, endOnFailure: true },
    ))
