/** How providers refuse requests, for a stand-in behind their real packages. The rules come from public reports. */
import { type Answer, type ChatRequest, status } from '#examples/agents/model-server.ts'
import { FORMATS, type Item } from './provider-formats.ts'

interface ClaudeMessage {
  role: string
  content: { type: string; text?: string; id?: string; tool_use_id?: string }[]
}

export const FILTERED = status(400, {}, 'The prompt has triggered the content management policy')

/** Responds with these items in a provider's format, streamed or not. */
function sends(format: keyof typeof FORMATS, items: Item[], edit = (json: string) => json): Answer {
  return (response, { stream }) => {
    const { body, events } = FORMATS[format].response(items, 'response')
    const text = stream
      ? events.map(event => `data: ${JSON.stringify(event)}\n\n`).join('')
      : JSON.stringify(body)
    response.end(edit(text))
  }
}

export const claudeSends = (...items: Item[]) => sends('anthropic', items)

/** Anthropic's filter refuses with an empty response. */
export const claudeRefuses = sends('anthropic', [], json => json.replace('end_turn', 'refusal'))

/** Says which rule for the form of messages a request breaks. */
export function formProblem(
  provider: 'azure' | 'claude' | 'mistral',
  request: ChatRequest,
): string | undefined {
  if (JSON.stringify(request.messages).includes('image/heic')) return 'You uploaded an unsupported image'
  if (provider === 'claude') return claudeProblem(request.messages as never)
  return completionsProblem(request) ?? (provider === 'mistral' ? mistralProblem(request) : undefined)
}

function completionsProblem({ messages }: ChatRequest): string | undefined {
  const calls = messages.flatMap(({ tool_calls = [] }, index) => tool_calls.map(({ id }) => ({ id, index })))
  for (const [index, { tool_calls = [], tool_call_id }] of messages.entries()) {
    const results = messages.slice(index + 1, index + 1 + tool_calls.length).map(next => next.tool_call_id)
    if (tool_calls.some(({ id }) => !results.includes(id)))
      return 'a tool call must be followed by its result'
    if (tool_call_id !== undefined && !calls.some(call => call.id === tool_call_id && call.index < index))
      return 'a result must follow its call'
  }
  return undefined
}

function mistralProblem({ messages }: ChatRequest): string | undefined {
  if (messages.some(({ role }, index) => role === 'user' && messages[index - 1]?.role === 'tool'))
    return "Unexpected role 'user' after role 'tool'"
  return messages.at(-1)?.role === 'assistant'
    ? 'Expected last role User or Tool but got assistant'
    : undefined
}

function claudeProblem(messages: ClaudeMessage[]): string | undefined {
  if (messages[0]?.role !== 'user') return 'the first message must use the user role'
  if (messages.at(-1)?.role !== 'user') return 'This model does not support assistant message prefill'
  for (const [index, { content }] of messages.entries()) {
    const results = messages[index + 1]?.content.map(block => block.tool_use_id) ?? []
    if (content.length === 0) return 'all messages must have non-empty content'
    if (content.some(block => block.text?.trim() === '')) return 'text content blocks must be non-empty'
    if (content.some(block => block.type === 'tool_use' && !results.includes(block.id)))
      return 'tool_use ids were found without tool_result blocks immediately after'
  }
  return undefined
}
