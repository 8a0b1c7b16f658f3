/**
 * Checks what an agent is sent, and turns it into user messages. Events may come from a browser and are not trusted.
 *
 * A `MESSAGE` with the role `assistant` is ignored with a warning, unless its mode is `append`. There is no warning if
 * the message contains a tool call, because `useChat` routinely posts those messages back to the server. Approvals and
 * tool outputs inside such a message are ignored too: they must come as the events `TOOL_APPROVAL` and `TOOL_OUTPUT`.
 */
import { inspect, isDeepStrictEqual } from 'node:util'
import { modelMessageSchema, type UIMessage } from 'ai'
import type { ActorEvent } from '#actors/model/command.ts'
import { isFile, largestFileBytes, packFiles, storedBytes, withoutFiles } from './files.ts'
import { asJson, type Part } from './messages.ts'
import type { Settings } from './settings.ts'
import type { AgentInput, MessageMode, WaitingCall } from './types.ts'

/** The type of the part that holds a prompt of model messages. */
export const PROMPT_PART = 'data-prompt'
/** The event by which a stream tells the agent that it has asked a browser to run some tool calls. */
export const DELIVERED = 'agent.delivered'

const MODES: readonly unknown[] = ['queue', 'steer', 'append'] satisfies MessageMode[]

type Limits = Pick<Settings, 'messageBytesMax' | 'fileBytesMax'>

/** What is wrong with the input; undefined when it is valid. */
export function inputProblem(input: unknown, limits: Limits): string | undefined {
  if (input === undefined || input === null) return undefined
  const { prompt } = input as AgentInput
  if (typeof prompt !== 'string') {
    if (!Array.isArray(prompt) || prompt.length === 0)
      return 'prompt: expected a string or a non-empty array of model messages'
    const wrong = prompt.findIndex(message => !modelMessageSchema.safeParse(withoutFiles(message)).success)
    if (wrong !== -1) return `prompt.${wrong}: expected a model message`
  }
  return contentProblem('the prompt', prompt, limits)
}

/**
 * Says what is wrong with the event, or returns undefined. It checks only the fields that storage format 4 has, since
 * the replay of an entry of that format ignores the others. `newFieldsProblem` checks those.
 */
export function eventProblem(event: ActorEvent, limits: Limits): string | undefined {
  switch (event.type) {
    case 'MESSAGE':
      return messageProblem(event.message, limits)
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
    case DELIVERED:
      return Array.isArray(event.toolCallIds) ? undefined : 'toolCallIds: expected an array'
    default:
      return `type: expected MESSAGE, TOOL_APPROVAL, TOOL_OUTPUT or STOP, found '${event.type}'`
  }
}

/** Checks the fields that events have gained since format 4. The event must have passed `eventProblem`. */
export function newFieldsProblem(event: ActorEvent, limits: Limits): string | undefined {
  if (event.type === 'TOOL_OUTPUT') return typeProblem('errorText', event.errorText ?? '', 'string')
  if (event.type !== 'MESSAGE') return undefined
  const { replaces = '', interrupts = false, responses = [], message } = event
  if (!Array.isArray(responses)) return 'responses: expected an array'
  const responseProblem = (response: ActorEvent) =>
    /^TOOL_/.test(response?.type)
      ? (eventProblem(response, limits) ?? newFieldsProblem(response, limits))
      : 'responses: expected TOOL_APPROVAL or TOOL_OUTPUT events'
  // The SDK would refuse every later prompt that has such a part.
  const optionsProblem = (part: Part, index: number) => {
    const { providerMetadata, providerReference } = Object(
      part.type === 'text' || part.type === 'file' ? part : {},
    )
    if (!isRecordOf(providerMetadata, isRecord))
      return `message.parts.${index}.providerMetadata: expected an object for each provider`
    if (isRecordOf(providerReference, value => typeof value === 'string')) return undefined
    return `message.parts.${index}.providerReference: expected a string for each provider`
  }
  return [
    typeProblem('replaces', replaces, 'string'),
    typeProblem('interrupts', interrupts, 'boolean'),
    ...responses.map(responseProblem),
    ...(typeof message === 'string' ? [] : (message as UIMessage).parts.map(optionsProblem)),
  ].find(problem => problem !== undefined)
}

/** Says what is wrong with the `mode` of a message. Returns undefined if the message has no mode, or a valid one. */
export function modeProblem({ mode, interrupts }: Readonly<Record<string, unknown>>): string | undefined {
  if (mode === undefined) return undefined
  const found = inspect(mode, { depth: 0, maxStringLength: 100, breakLength: Number.POSITIVE_INFINITY })
  if (!MODES.includes(mode)) return `mode: expected 'queue', 'steer' or 'append', found ${found}`
  return interrupts === true ? `mode: ${found} cannot be combined with interrupts` : undefined
}

/** Returns the mode of a message, unless that is the default. A mode that has a problem is ignored. */
export function storedModeOf(event: Readonly<Record<string, unknown>>): 'steer' | 'append' | undefined {
  const { mode } = event
  return (mode === 'steer' || mode === 'append') && modeProblem(event) === undefined ? mode : undefined
}

/** Whether the event approves one of these calls with another input than it has. */
export function editsInput(event: unknown, waiting: readonly WaitingCall[] = []): boolean {
  const { type, toolCallId, approved, input, responses } = Object(event)
  if (type === 'MESSAGE')
    return Array.isArray(responses) && responses.some(response => editsInput(response, waiting))
  if (type !== 'TOOL_APPROVAL' || approved !== true || input === undefined) return false
  return waiting.some(call => call.toolCallId === toolCallId && !isCopyOf(call.input, input))
}

/** Whether an approver has given a call's own input again. The approver may have got that input as JSON. */
function isCopyOf(input: unknown, given: unknown): boolean {
  try {
    return isDeepStrictEqual(given, input) || isDeepStrictEqual(given, asJson(input))
  } catch {
    // It has no JSON form.
    return false
  }
}

export function isRecord(value: unknown): boolean {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** Whether an optional field is absent, or is an object whose values all pass `isItem`. */
function isRecordOf(value: unknown, isItem: (item: unknown) => boolean): boolean {
  return value === undefined || value === null || (isRecord(value) && Object.values(value).every(isItem))
}

function messageProblem(message: unknown, limits: Limits): string | undefined {
  const parts = typeof message === 'string' ? [] : (message as UIMessage | undefined)?.parts
  if (!Array.isArray(parts)) return 'message: expected a string, or a UIMessage with parts'
  for (const [index, part] of parts.entries()) {
    const problem = partProblem(part)
    if (problem !== undefined) return `message.parts.${index}.${problem}`
  }
  return contentProblem('the message', message, limits)
}

function partProblem(part: Part | undefined): string | undefined {
  if (part?.type === 'text') return typeProblem('text', part.text, 'string')
  if (part?.type !== 'file') return typeProblem('type', part?.type, 'string')
  const { url, providerReference } = part
  // With a provider's reference, the `url` is not used. A `url` that is no string must be a Blob or a packed file, and
  // must not be empty.
  const isValid =
    typeof url === 'string'
      ? URL.canParse(url) || Boolean(providerReference)
      : largestFileBytes(url) > 0 && isFile(url)
  if (!isValid) return 'url: expected a URL or a Blob'
  return (
    typeProblem('mediaType', part.mediaType, 'string') ??
    typeProblem('filename', part.filename ?? '', 'string')
  )
}

function typeProblem(name: string, value: unknown, type: string): string | undefined {
  return typeof value === type ? undefined : `${name}: expected a ${type}, found ${typeof value}`
}

/** Checks the size of each file that is a large value, and of the rest. */
export function contentProblem(what: string, value: unknown, limits: Limits): string | undefined {
  const { messageBytesMax, fileBytesMax } = limits
  const fileBytes = largestFileBytes(value)
  if (fileBytes > fileBytesMax)
    return `${what} has a file of ${fileBytes} bytes, at most ${fileBytesMax} are allowed (fileBytesMax)`
  const bytes = storedBytes(value)
  return bytes > messageBytesMax
    ? `${what} has ${bytes} bytes, at most ${messageBytesMax} are allowed (messageBytesMax)`
    : undefined
}

/** The event with its files as large values. It has not been checked yet. */
export function packEvent<Event extends { readonly type: string }>(event: Event): Event {
  const { type, message, responses, output } = Object(event)
  if (type === 'TOOL_OUTPUT' && output !== undefined) return { ...event, output: packFiles(output) }
  if (type !== 'MESSAGE') return event
  const packed = (part: Part) => (part?.type === 'file' ? packFiles(part) : part)
  return {
    ...event,
    ...(Array.isArray(message?.parts) && { message: { ...message, parts: message.parts.map(packed) } }),
    ...(Array.isArray(responses) && { responses: responses.map(packEvent) }),
  }
}

/** The input with the files of its model messages as large values. */
export function packInput(input: unknown): unknown {
  const { prompt } = Object(input)
  if (!Array.isArray(prompt)) return input
  return { ...(input as object), prompt: prompt.map(packMessage) }
}

/** Turns the files of a model message into large values. A `content` that is a string is text, and stays as it is. */
export function packMessage<Message>(message: Message): Message {
  return typeof Object(message).content === 'string' ? message : packFiles(message)
}

export function promptParts({ prompt }: AgentInput): Part[] {
  return [typeof prompt === 'string' ? { type: 'text', text: prompt } : { type: PROMPT_PART, data: prompt }]
}

/**
 * Returns the text and the files of a user's message. Returns nothing for an assistant's message, which `useChat` posts
 * back after it has changed a tool part.
 */
export function userParts(message: string | UIMessage): Part[] {
  if (typeof message !== 'string' && message.role === 'assistant') return []
  // A message with the role `system` counts as a user's message.
  const parts = typeof message === 'string' ? promptParts({ prompt: message }) : message.parts
  return parts.flatMap((part): Part[] => {
    const { providerMetadata, providerReference } = Object(part)
    const options = providerMetadata && { providerMetadata }
    if (part.type === 'text' && part.text.trim() !== '')
      return [{ type: 'text', text: part.text, ...options }]
    if (part.type !== 'file') return []
    const { type, url, mediaType, filename } = part
    return [
      {
        type,
        url,
        mediaType,
        ...(filename && { filename }),
        ...options,
        ...(providerReference && { providerReference }),
      },
    ]
  })
}

const TEXT = { type: 'string' }
const fields = (properties: object, ...required: string[]) => ({ type: 'object', properties, required })

/**
 * JSON Schemas of an agent's input and events, which the API's verb `definition` shows. They describe only the simple
 * forms: an agent also takes lists of messages, and files.
 */
export const DESCRIBED_INPUTS = {
  input: fields({ prompt: TEXT }, 'prompt'),
  events: [
    { type: 'MESSAGE', schema: fields({ message: TEXT }, 'message') },
    {
      type: 'TOOL_APPROVAL',
      schema: fields(
        { toolCallId: TEXT, approved: { type: 'boolean' }, reason: TEXT, input: {} },
        'toolCallId',
        'approved',
      ),
    },
    { type: 'TOOL_OUTPUT', schema: fields({ toolCallId: TEXT, output: {} }, 'toolCallId') },
    { type: 'STOP', schema: fields({}) },
  ],
}
