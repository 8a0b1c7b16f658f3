/** Responses in the wire formats of Anthropic's Messages API, OpenAI's Responses API and Google's generateContent. */
import { anthropic, createAnthropic } from '@ai-sdk/anthropic'
import { createGoogleGenerativeAI, google } from '@ai-sdk/google'
import { createOpenAI, openai } from '@ai-sdk/openai'
import type { LanguageModel, ToolSet } from 'ai'

/** A part of a response. A format leaves out those that it does not have. */
export type Item = { readonly id: string } & (
  | { readonly type: 'text' | 'reasoning'; readonly text: string }
  | { readonly type: 'call'; readonly name: string; readonly input: object }
  /** A call of the provider's own tool, and its result, which may come in a later response. */
  | { readonly type: 'search' | 'found' | 'not-found' }
  | { readonly type: 'image'; readonly data: string }
  /** The provider asks for the approval of its own tool. */
  | { readonly type: 'mcp' }
)

export interface Format {
  model(baseURL: string): Exclude<LanguageModel, string>
  readonly tools: ToolSet
  /** The body of a response, and the events of its stream. */
  response(items: readonly Item[], id: string): { readonly body: object; readonly events: readonly object[] }
}

const apiKey = 'test'
const SOURCE = { url: 'https://example.com/tea', title: 'Tea' }

const halves = (text: string) => [text.slice(0, text.length >> 1), text.slice(text.length >> 1)]

const anthropicFormat: Format = {
  model: baseURL => createAnthropic({ baseURL, apiKey })('claude-sonnet-4-5'),
  tools: { web_search: anthropic.tools.webSearch_20250305() } as ToolSet,
  response(items, id) {
    const blocks = items.flatMap(anthropicBlock)
    const usage = { input_tokens: 10, output_tokens: 5 }
    const end = {
      stop_reason: items.some(one => one.type === 'call') ? 'tool_use' : 'end_turn',
      container: { id: `container_${id}`, expires_at: '2030-01-01T00:00:00Z' },
    }
    const message = { type: 'message', id, role: 'assistant', model: 'claude-sonnet-4-5', usage }
    const events = blocks.flatMap(({ block, start = block, deltas = [] }, index) => [
      { type: 'content_block_start', index, content_block: start },
      ...deltas.map(delta => ({ type: 'content_block_delta', index, delta })),
      { type: 'content_block_stop', index },
    ])
    return {
      body: { ...message, ...end, content: blocks.map(one => one.block) },
      events: [
        { type: 'message_start', message },
        ...events,
        { type: 'message_delta', delta: end, usage },
        { type: 'message_stop' },
      ],
    }
  },
}

function anthropicBlock(item: Item): { block: object; start?: object; deltas?: object[] }[] {
  const { id } = item
  const call = (head: object, input: object) => ({
    block: { ...head, id, input },
    start: { ...head, id, input: {} },
    deltas: halves(JSON.stringify(input)).map(partial_json => ({ type: 'input_json_delta', partial_json })),
  })
  const result = (content: object) => ({
    block: { type: 'web_search_tool_result', tool_use_id: id, content },
  })
  switch (item.type) {
    case 'text': {
      const deltas = halves(item.text).map(text => ({ type: 'text_delta', text }))
      return [{ block: { type: 'text', text: item.text }, start: { type: 'text', text: '' }, deltas }]
    }
    case 'reasoning': {
      const [type, thinking, signature] = ['thinking', item.text, `signed ${id}`]
      if (thinking === '') return [{ block: { type: 'redacted_thinking', data: signature } }]
      const deltas = [
        { type: 'thinking_delta', thinking },
        { type: 'signature_delta', signature },
      ]
      return [{ block: { type, thinking, signature }, start: { type, thinking: '' }, deltas }]
    }
    case 'call':
      return [call({ type: 'tool_use', name: item.name }, item.input)]
    case 'search':
      return [call({ type: 'server_tool_use', name: 'web_search' }, { query: 'tea' })]
    case 'found':
      return [
        result([{ type: 'web_search_result', ...SOURCE, encrypted_content: `secret ${id}`, page_age: null }]),
      ]
    case 'not-found':
      return [result({ type: 'web_search_tool_result_error', error_code: 'unavailable' })]
    default:
      return []
  }
}

const openaiFormat: Format = {
  model: baseURL => createOpenAI({ baseURL, apiKey }).responses('gpt-5'),
  tools: {
    web_search: openai.tools.webSearch(),
    draw: openai.tools.imageGeneration(),
    mcp: openai.tools.mcp({
      serverLabel: 'shop',
      serverUrl: 'https://example.com/mcp',
      requireApproval: 'always',
    }),
  } as ToolSet,
  response(items, id) {
    const outputs = items.flatMap(openaiOutput)
    const response = { id, created_at: 1, model: 'gpt-5', usage: { input_tokens: 10, output_tokens: 5 } }
    const events = outputs.flatMap(({ item, deltas = [] }, output_index) => [
      { type: 'response.output_item.added', output_index, item: { ...item, arguments: '' } },
      ...deltas.map(delta => ({ ...delta, item_id: item.id, output_index })),
      { type: 'response.output_item.done', output_index, item },
    ])
    return {
      body: { ...response, output: outputs.map(one => one.item) },
      events: [{ type: 'response.created', response }, ...events, { type: 'response.completed', response }],
    }
  },
}

function openaiOutput(item: Item): { item: { id: string }; deltas?: object[] }[] {
  const output = (type: string, fields: object, deltas?: object[]) => [
    { item: { type, id: `item_${item.id}`, status: 'completed', ...fields }, deltas },
  ]
  switch (item.type) {
    case 'text': {
      const content = [{ type: 'output_text', text: item.text, annotations: [] }]
      const deltas = halves(item.text).map(delta => ({ type: 'response.output_text.delta', delta }))
      return output('message', { role: 'assistant', content }, deltas)
    }
    case 'reasoning': {
      const summary = item.text === '' ? [] : [{ type: 'summary_text', text: item.text }]
      const deltas = summary.flatMap(({ text }) => [
        { type: 'response.reasoning_summary_part.added', summary_index: 0 },
        { type: 'response.reasoning_summary_text.delta', summary_index: 0, delta: text },
        { type: 'response.reasoning_summary_part.done', summary_index: 0 },
      ])
      return output('reasoning', { summary, encrypted_content: `secret ${item.id}` }, deltas)
    }
    case 'call': {
      const json = JSON.stringify(item.input)
      const deltas = halves(json).map(delta => ({ type: 'response.function_call_arguments.delta', delta }))
      return output('function_call', { call_id: item.id, name: item.name, arguments: json }, deltas)
    }
    case 'search':
      return output('web_search_call', { action: { type: 'search', query: 'tea' } })
    case 'image':
      return output('image_generation_call', { result: item.data })
    case 'mcp':
      return output('mcp_approval_request', { server_label: 'shop', name: 'order', arguments: '{}' })
    default:
      return []
  }
}

const googleFormat: Format = {
  model: baseURL =>
    createGoogleGenerativeAI({ baseURL, apiKey, generateId: () => 'generated' })('gemini-3-pro-preview'),
  tools: { google_search: google.tools.googleSearch({}) } as ToolSet,
  response(items, responseId) {
    const parts = items.flatMap(googleParts)
    const chunk = (some: object[], finishReason?: string) => ({
      responseId,
      candidates: [{ content: { role: 'model', parts: some }, finishReason }],
      usageMetadata: { promptTokenCount: 10, candidatesTokenCount: 5 },
    })
    return { body: chunk(parts, 'STOP'), events: [...parts.map(part => chunk([part])), chunk([], 'STOP')] }
  },
}

function googleParts(item: Item): object[] {
  const { id } = item
  const thoughtSignature = `signed ${id}`
  const toolType = 'GOOGLE_SEARCH_WEB'
  switch (item.type) {
    case 'text':
      return halves(item.text).map(text => ({ text }))
    case 'reasoning':
      return [{ text: item.text, thought: true, thoughtSignature }]
    case 'call':
      return [{ functionCall: { id, name: item.name, args: item.input }, thoughtSignature }]
    case 'search':
      return [
        { toolCall: { id, toolType, args: { queries: ['tea'] } }, thoughtSignature },
        { toolResponse: { id, toolType, response: SOURCE }, thoughtSignature },
      ]
    case 'image':
      return [{ inlineData: { mimeType: 'image/png', data: item.data }, thoughtSignature }]
    default:
      return []
  }
}

export const FORMATS = { anthropic: anthropicFormat, openai: openaiFormat, google: googleFormat }
