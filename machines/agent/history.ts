/** The history that an activity works with: the question and the newest pieces that fit, read from the state and its pages. */
import { convertToModelMessages, isToolUIPart, type ModelMessage, type ToolSet, type UIMessage } from 'ai'
import { encodedLength } from '../../actors/codec/codec.js'
import { childAddress } from '../../actors/model/address.js'
import { behavior } from '../../actors/model/definition.js'
import type { ActivityCall } from '../../actors/model/logic.js'
import { readWorkflowState } from '../workflow/stored-workflow.js'
import { isOwnId } from './call-ids.js'
import { PROMPT_PART } from './inputs.js'
import { type Page, type Part, pageDefinition, recentPage } from './messages.js'
import { type AgentData, type Answer, actorOf } from './state.js'

/** Roughly, for English and for JSON. */
const BYTES_PER_TOKEN = 4
/** Providers count an image by its pixels, not by its bytes. */
const IMAGE_TOKENS = 1_500

export interface History {
  readonly answer: Answer
  readonly isConversation: boolean
  /** Earlier messages, and then the question. */
  readonly initial: readonly UIMessage[]
  /** The newest steps of the answer; the last one is always among them. */
  readonly steps: readonly UIMessage[]
}

/** To be called before the activity's first `await`: later its shard may have moved. */
export function readHistory(call: ActivityCall, tokensMax: number): History {
  const actor = actorOf(call)
  const data = readWorkflowState(call.storedState!(actor)!).data.context as AgentData
  const { logic } = pageDefinition[behavior]
  const readPage = (id: string | undefined) => {
    const bytes = id === undefined ? undefined : call.storedState!(childAddress(actor, id))
    return bytes && (logic.snapshot(logic.decode(bytes)).context as Page)
  }
  const answer = data.answer!
  const recent = recentPage(data)
  const page = answer.question >= recent.first ? recent : readPage(answer.questionPage)
  const question = page === undefined ? [] : [page.pieces[answer.question - page.first]!]
  const earlier: UIMessage[] = []
  const steps: UIMessage[] = []
  let tokens = tokensOf(question[0]?.parts ?? [])
  for (const [number, piece] of newestFirst(recent, readPage)) {
    if (number === answer.question) continue
    const isStep = number > answer.question
    tokens += tokensOf(piece.parts)
    if (tokens > tokensMax && !(isStep && steps.length === 0)) break
    if (isStep) steps.push(piece)
    else
      earlier.push(
        piece.role === 'user' && earlier.at(-1)?.role !== 'assistant' ? withoutFiles(piece) : piece,
      )
  }
  // Some providers require a user's message first.
  while (earlier.at(-1)?.role === 'assistant') earlier.pop()
  const initial = [...earlier.reverse().filter(one => one.parts.length > 0), ...question]
  return { answer, isConversation: data.isConversation, initial, steps: steps.reverse() }
}

function* newestFirst(
  recent: Page,
  readPage: (id: string | undefined) => Page | undefined,
): Generator<[number, UIMessage]> {
  for (let page: Page | undefined = recent; page !== undefined; page = readPage(page.previous))
    for (let index = page.pieces.length - 1; index >= 0; index--)
      yield [page.first + index, page.pieces[index]!]
}

function tokensOf(parts: readonly Part[]): number {
  const others = parts.filter(part => part.type !== 'file' || !part.mediaType.startsWith('image'))
  return encodedLength(others) / BYTES_PER_TOKEN + (parts.length - others.length) * IMAGE_TOKENS
}

/** For a message that got no answer: a file that the provider refuses would make all later answers fail too. */
function withoutFiles(message: UIMessage): UIMessage {
  return { ...message, parts: message.parts.filter(part => part.type !== 'file') }
}

export async function modelMessages(
  pieces: readonly UIMessage[],
  tools: ToolSet | undefined,
): Promise<ModelMessage[]> {
  const first = pieces[0]?.parts[0]
  if (first?.type === PROMPT_PART)
    return [...(first.data as ModelMessage[]), ...(await modelMessages(pieces.slice(1), tools))]
  const converted = await convertToModelMessages(
    pieces.map(one => ({ ...one, parts: one.parts.map(asDenial) })),
    { tools },
  )
  return converted.map(withoutOwnApprovals).filter(one => one.content.length > 0)
}

/** In this state the SDK tells the model that the call was denied, and not that it failed. */
function asDenial(part: Part): Part {
  return isToolUIPart(part) && part.state === 'output-denied'
    ? { ...part, state: 'approval-responded' }
    : part
}

/** The SDK would act on them again. Those of a provider's own tools stay, since the provider needs them. */
function withoutOwnApprovals(message: ModelMessage): ModelMessage {
  if (typeof message.content === 'string') return message
  const content = message.content.filter(part => !('approvalId' in part && isOwnId(part.approvalId)))
  return { ...message, content } as ModelMessage
}
