/** Checks what an agent is sent, and turns it into user messages. Events may come from a browser and are not trusted. */
import { modelMessageSchema, type UIMessage } from 'ai'
import { encodedLength } from '../../actors/codec/codec.js'
import type { ActorEvent } from '../../actors/model/command.js'
import type { Part } from './messages.js'
import type { AgentInput } from './types.js'

/** The type of the part that holds a prompt of model messages. */
export const PROMPT_PART = 'data-prompt'

/** What is wrong with the input; undefined when it is valid. */
export function inputProblem(input: unknown, bytesMax: number): string | undefined {
  if (input === undefined || input === null) return undefined
  const { prompt } = input as AgentInput
  if (typeof prompt !== 'string') {
    if (!Array.isArray(prompt) || prompt.length === 0)
      return 'prompt: expected a string or a non-empty array of model messages'
    const wrong = prompt.findIndex(one => !modelMessageSchema.safeParse(one).success)
    if (wrong !== -1) return `prompt.${wrong}: expected a model message`
  }
  return sizeProblem('the prompt', prompt, bytesMax)
}

/** What is wrong with the event; undefined when it is valid. */
export function eventProblem(event: ActorEvent, bytesMax: number): string | undefined {
  switch (event.type) {
    case 'MESSAGE':
      return messageProblem(event.message, bytesMax)
    case 'TOOL_APPROVAL':
      return (
        typeProblem('toolCallId', event.toolCallId, 'string') ??
        typeProblem('approved', event.approved, 'boolean') ??
        typeProblem('reason', event.reason ?? '', 'string')
      )
    case 'TOOL_OUTPUT':
      return typeProblem('toolCallId', event.toolCallId, 'string')
    case 'STOP':
      return undefined
    default:
      return `type: expected MESSAGE, TOOL_APPROVAL, TOOL_OUTPUT or STOP, found '${event.type}'`
  }
}

function messageProblem(message: unknown, bytesMax: number): string | undefined {
  const parts = typeof message === 'string' ? [] : (message as UIMessage | undefined)?.parts
  if (!Array.isArray(parts)) return 'message: expected a string, or a UIMessage with parts'
  for (const [index, part] of parts.entries()) {
    const problem = partProblem(part)
    if (problem !== undefined) return `message.parts.${index}.${problem}`
  }
  return sizeProblem('the message', message, bytesMax)
}

function partProblem(part: Part | undefined): string | undefined {
  if (part?.type === 'text') return typeProblem('text', part.text, 'string')
  if (part?.type !== 'file') return typeProblem('type', part?.type, 'string')
  if (typeof part.url !== 'string' || !URL.canParse(part.url)) return 'url: expected a URL'
  return (
    typeProblem('mediaType', part.mediaType, 'string') ??
    typeProblem('filename', part.filename ?? '', 'string')
  )
}

function typeProblem(name: string, value: unknown, type: string): string | undefined {
  return typeof value === type ? undefined : `${name}: expected a ${type}, found ${typeof value}`
}

export function sizeProblem(what: string, value: unknown, bytesMax: number): string | undefined {
  const bytes = encodedLength(value)
  return bytes > bytesMax
    ? `${what} has ${bytes} bytes, at most ${bytesMax} are allowed (messageBytesMax)`
    : undefined
}

export function promptParts({ prompt }: AgentInput): Part[] {
  return [typeof prompt === 'string' ? { type: 'text', text: prompt } : { type: PROMPT_PART, data: prompt }]
}

/** Text and files only. Empty for an assistant message, which `useChat` posts back after it has changed a tool part. */
export function userParts(message: string | UIMessage): Part[] {
  if (typeof message !== 'string' && message.role === 'assistant') return []
  const parts = typeof message === 'string' ? promptParts({ prompt: message }) : message.parts
  return parts.flatMap((part): Part[] => {
    if (part.type === 'text' && part.text.trim() !== '') return [{ type: 'text', text: part.text }]
    if (part.type !== 'file') return []
    const { type, url, mediaType, filename } = part
    return [{ type, url, mediaType, ...(filename && { filename }) }]
  })
}
