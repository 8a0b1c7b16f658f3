/** `privateTools` also covers what a provider runs or writes, with the providers' packages. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { anthropic } from '@ai-sdk/anthropic'
import { google } from '@ai-sdk/google'
import { openai } from '@ai-sdk/openai'
import type { ToolSet } from 'ai'
import { type Answer, says } from '#examples/agents/model-server.ts'
import type { ChatResponseOptions } from '#machines/agent/index.ts'
import { agentFixture } from '#test/support/agent-fixture.ts'
import { routeOf, written } from '#test/support/chat-route.ts'
import { FORMATS } from '#test/support/provider-formats.ts'
import { until } from '#test/support/until.ts'

const sse = (events: object[]) => events.map(event => `data: ${JSON.stringify(event)}\n\n`).join('')
const sendsEvents =
  (events: object[]): Answer =>
  response =>
    response.end(sse(events))

function openaiEvents(items: object[], annotations: object[] = []): object[] {
  const response = { id: 'r', created_at: 1, model: 'gpt-5', usage: { input_tokens: 1, output_tokens: 1 } }
  const message = { type: 'message', id: 'm', role: 'assistant', content: [] }
  const at = { item_id: 'm', output_index: items.length }
  return [
    { type: 'response.created', response },
    ...items.flatMap((item, output_index) =>
      ['added', 'done'].map(stage => ({ type: `response.output_item.${stage}`, output_index, item })),
    ),
    { type: 'response.output_item.added', ...at, item: message },
    { type: 'response.output_text.delta', ...at, delta: 'Gladly.' },
    ...annotations.map(annotation => ({ type: 'response.output_text.annotation.added', ...at, annotation })),
    { type: 'response.output_item.done', ...at, item: message },
    { type: 'response.completed', response },
  ]
}

const GLADLY = { type: 'text', id: 'text', text: 'Gladly.' } as const

/** Anthropic's stream with a summary before the answer's text. */
function compactingEvents(): object[] {
  const [start, ...others] = FORMATS.anthropic.response([GLADLY], 'r').events
  const summary = [
    { type: 'content_block_start', index: 9, content_block: { type: 'compaction', content: null } },
    { type: 'content_block_delta', index: 9, delta: { type: 'compaction_delta', content: 'So far: SECRET' } },
    { type: 'content_block_stop', index: 9 },
  ]
  return [start!, ...summary, ...others]
}

/**
 * Returns what a page gets of one answer: its stream, and the stored messages. The provider's last event waits until
 * the page has got the text, so the stream has both live and recorded chunks.
 */
async function received(
  format: keyof typeof FORMATS,
  tools: object,
  events: object[],
  view: ChatResponseOptions,
) {
  let streamed = ''
  const answer: Answer = async response => {
    response.write(sse(events.slice(0, -1)))
    await until(
      () => streamed.includes('dly.') || undefined,
      () => streamed,
    )
    sendsEvents(events.slice(-1))(response, {} as never)
  }
  await using chat = await agentFixture([answer], (_, url) => ({
    model: FORMATS[format].model(url),
    tools: tools as ToolSet,
    onWarning() {},
  }))
  const route = routeOf(chat.actor, view)
  const { body } = await route.post({ messages: [written('m1', 'Hello')] })
  for await (const bytes of body!) streamed += Buffer.from(bytes).toString()
  assert.doesNotMatch(streamed, /reset-step/)
  return [streamed, JSON.stringify(await route.stored())]
}

const found = (name: string) => ({ attributes: {}, file_id: name, filename: name, score: 1, text: 'x' })
const CASES = {
  'the calls of a hosted MCP tool': {
    format: 'openai',
    tool: openai.tools.mcp({ serverLabel: 'shop', serverUrl: 'https://example.com/mcp' }),
    events: openaiEvents([
      {
        type: 'mcp_call',
        id: 'c',
        status: 'completed',
        server_label: 'shop',
        name: 'risk',
        arguments: '{}',
        output: 'SECRET',
      },
    ]),
    shown: /mcp\.risk/,
  },
  'the uncited results of a file search': {
    format: 'openai',
    tool: openai.tools.fileSearch({ vectorStoreIds: ['store'] }),
    events: openaiEvents(
      [
        {
          type: 'file_search_call',
          id: 's',
          status: 'completed',
          queries: [],
          results: [found('SECRET'), found('terms')],
        },
      ],
      [{ type: 'file_citation', file_id: 'terms', filename: 'terms', index: 0 }],
    ),
    shown: /"source-document"[^}]*"terms"/,
  },
  "the results of Anthropic's search": {
    format: 'anthropic',
    tool: anthropic.tools.webSearch_20250305(),
    events: JSON.parse(
      JSON.stringify(
        FORMATS.anthropic.response([{ type: 'search', id: 's' }, { type: 'found', id: 's' }, GLADLY], 'r')
          .events,
      ).replace('example.com/tea', 'example.com/SECRET'),
    ),
    shown: /Gla/,
  },
  "the results of Google's search, which has no call": {
    format: 'google',
    tool: google.tools.googleSearch({}),
    events: [
      {
        candidates: [
          {
            content: { role: 'model', parts: [{ text: 'Gladly.' }] },
            groundingMetadata: { groundingChunks: [{ web: { uri: 'https://example.com/SECRET' } }] },
          },
        ],
      },
      { candidates: [{ finishReason: 'STOP' }] },
    ],
    shown: /Gla/,
  },
  "a provider's summary": {
    format: 'anthropic',
    tool: anthropic.tools.webSearch_20250305(),
    events: compactingEvents(),
    shown: /Gla/,
  },
} as const

for (const [name, { format, tool, events, shown }] of Object.entries(CASES))
  test(`a page gets ${name} only if the tool is public`, async () => {
    const shownTo = {
      sendReasoning: true,
      ...(name.includes('summary') ? { privateTools: [] } : { publicTools: ['internal'] }),
    }
    for (const text of await received(format, { internal: tool }, [...events], shownTo))
      assert.match(text, /SECRET/)
    for (const view of [{}, { privateTools: ['internal'], sendReasoning: true }])
      for (const text of await received(format, { internal: tool }, [...events], view)) {
        assert.doesNotMatch(text, /SECRET/)
        assert.match(text, shown)
      }
  })

test('a page gets the sources of a model that searches without a tool', async () => {
  const { events } = CASES["the results of Google's search, which has no call"]
  for (const text of await received('google', {}, [...events], {})) assert.match(text, /SECRET/)
})

test("a page that gets no reasoning gets no provider's summary either", async () => {
  for (const text of await received('anthropic', {}, compactingEvents(), { privateTools: [] }))
    assert.doesNotMatch(text, /SECRET/)
})

test('a page gets the results of a public search beside a private tool', async () => {
  const { tool, events } = CASES['the uncited results of a file search']
  const tools = { search: tool, internal: openai.tools.webSearch() }
  for (const text of await received('openai', tools, [...events], { privateTools: ['internal'] }))
    assert.match(text, /"source-document"[^}]*"SECRET"/)
})

test("a user cannot hide a text by marking it as a provider's summary", async () => {
  await using chat = await agentFixture([says('Gladly.')])
  const providerMetadata = { anthropic: { type: 'compaction' } }
  await chat.say({ id: 'm1', role: 'user', parts: [{ type: 'text', text: 'Hello', providerMetadata }] })
  assert.equal(await routeOf(chat.actor, { sendReasoning: false }).transcript(), 'Hello | Gladly.')
})

test("a stop does not store a provider's summary as the model's text", async () => {
  const halts: Answer = response => response.write(sse(compactingEvents().slice(0, -2)))
  await using chat = await agentFixture([halts], (_, url) => ({ model: FORMATS.anthropic.model(url) }))
  const route = routeOf(chat.actor, { sendReasoning: false })
  const page = await route.page()
  const sent = page.sendMessage({ text: 'Hello' })
  await page.shows('Hello | Gladly.')
  await route.stop()
  await sent
  assert.equal(await route.transcript(), 'Hello | Gladly.')
})
