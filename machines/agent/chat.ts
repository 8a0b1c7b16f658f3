/** Reads an agent's messages, and its answer as a UI message stream, for `useChat`. Works through any handle. */
import { getToolName, isToolUIPart, type UIMessageChunk } from 'ai'
import { toErrorValue } from '../../actors/codec/codec.js'
import type { ErrorValue } from '../../actors/errors/errors.js'
import { OptionNames } from '../../actors/options/option-names.js'
import { onAbort } from '../../actors/util/on-abort.js'
import { Wakeup } from '../../actors/util/wakeup.js'
import { LIVE_TEXT, type LiveTextEvent, type TextBlock } from './live-text.js'
import {
  asJson,
  joinPieces,
  type Page,
  type Part,
  pageDefinition,
  recentPage,
  type ToolPart,
} from './messages.js'
import type { AgentData, Answer, EndedAnswer } from './state.js'

interface Snapshot<Message = unknown> {
  readonly seq: number
  readonly status: string
  readonly context: { readonly messages: readonly Message[] }
}

/** The part of an agent's handle that is used. */
interface Chat<Message = unknown> {
  getSnapshot(): Promise<Snapshot<Message> | undefined>
  changes(options: { afterSeq: number; signal: AbortSignal }): AsyncIterable<Snapshot>
  on(type: never, listener: never): { unsubscribe(): void }
  child(
    definition: never,
    id: string,
  ): { getSnapshot(): Promise<object | undefined>; waitFor(until: 'done'): Promise<object> }
}

export interface ChatStreamOptions {
  /** Ends the stream. The answer continues. */
  readonly signal?: AbortSignal
  /** When no answer is in progress, replays the last one: it may have ended while the browser was not connected. */
  readonly replay?: boolean
  /** The text that the browser gets for an error. Default: only its code, since a provider's message may contain secrets. */
  readonly onError?: (error: ErrorValue) => string
}

const STREAM_OPTIONS = new OptionNames<ChatStreamOptions>('chatStream', {
  signal: true,
  replay: true,
  onError: true,
})
const MESSAGES_OPTIONS = new OptionNames<Parameters<typeof chatMessages>[1]>('chatMessages', { last: true })

/** The messages of an agent, oldest first, including those that wait for their answer. @param options.last only that many */
export async function chatMessages<Message>(
  chat: Chat<Message>,
  options: { readonly last?: number } = {},
): Promise<Message[]> {
  MESSAGES_OPTIONS.assertForSetup(options)
  const { last = Number.POSITIVE_INFINITY } = options
  if (!(last >= 1)) throw new RangeError(`last: expected a number of at least 1, found ${last}`)
  const data = dataOf(await chat.getSnapshot())
  if (data === undefined) return []
  const ids = new Set<string>()
  const { pieces } = await readBack(chat, data, page => {
    for (const { id } of page.pieces) ids.add(id)
    // The oldest message may begin on an earlier page.
    return ids.size > last
  })
  return [...joinPieces(pieces), ...data.queued.map(one => one.message)].slice(-last) as Message[]
}

/**
 * The answer to the newest message from its beginning, also after a reload or a crash. Ends at once when no answer is in progress.
 * For `createUIMessageStreamResponse` and `pipeUIMessageStreamToResponse`.
 */
export function chatStream(chat: Chat, options: ChatStreamOptions = {}): ReadableStream<UIMessageChunk> {
  STREAM_OPTIONS.assertForSetup(options)
  const reader = new AnswerReader(chat, options)
  const chunks = reader.read()
  let isCancelled = false
  return new ReadableStream({
    async pull(controller) {
      const { done, value } = await chunks.next()
      if (isCancelled) return
      if (done) controller.close()
      else controller.enqueue(value)
    },
    async cancel() {
      isCancelled = true
      reader.stop()
      await chunks.return()
    },
  })
}

/** Chunks are made when they are read, so nothing accumulates for a slow reader. */
class AnswerReader {
  readonly #chat: Chat
  readonly #options: ChatStreamOptions
  readonly #ending = new AbortController()
  readonly #cleanUps: (() => unknown)[] = []
  readonly #wakeup = new Wakeup()

  constructor(chat: Chat, options: ChatStreamOptions) {
    this.#chat = chat
    this.#options = options
    const { signal } = options
    if (signal?.aborted) this.stop()
    else if (signal !== undefined) this.#cleanUps.push(onAbort(signal, () => this.stop()))
  }

  stop(): void {
    this.#ending.abort()
    for (const cleanUp of this.#cleanUps.splice(0)) cleanUp()
    this.#wakeup.notify()
  }

  async *read(): AsyncGenerator<UIMessageChunk, void> {
    try {
      const snapshot = await this.#chat.getSnapshot()
      const data = dataOf(snapshot)
      if (snapshot === undefined || data === undefined || this.#ending.signal.aborted) return
      const current =
        snapshot.status === 'active' ? (data.queued.at(-1)?.answerId ?? data.answer?.id) : undefined
      const id = current ?? (this.#options.replay ? data.lastAnswer?.id : undefined)
      if (id !== undefined) yield* this.#follow(id, snapshot)
      else if (snapshot.status === 'error' && data.error !== undefined) yield this.#errorChunk(data.error)
    } catch (error) {
      // An errored stream would be an unhandled rejection in `pipeUIMessageStreamToResponse`.
      yield this.#errorChunk(toErrorValue(error))
    } finally {
      this.stop()
    }
  }

  async *#follow(id: string, first: Snapshot): AsyncGenerator<UIMessageChunk> {
    const { signal } = this.#ending
    const chunks = new AnswerChunks(id)
    const listener = (event: LiveTextEvent) => {
      chunks.receive(event)
      this.#wakeup.notify()
    }
    const subscription = this.#chat.on(LIVE_TEXT as never, listener as never)
    const changes = this.#chat.changes({ afterSeq: first.seq, signal })[Symbol.asyncIterator]()
    this.#cleanUps.push(
      () => subscription.unsubscribe(),
      () => changes.return?.().catch(() => {}),
    )
    yield { type: 'start', messageId: id }
    for (let snapshot = first; !signal.aborted; ) {
      const data = dataOf(snapshot)!
      const answer = [data.answer, data.lastAnswer].find(one => one?.id === id)
      if (answer !== undefined) yield* await this.#recorded(data, answer, chunks)
      const isOpen = data.answer?.id === id || data.queued.some(one => one.answerId === id)
      if (!isOpen || snapshot.status !== 'active') {
        yield* [...chunks.close(), this.#lastChunk(answer ?? { error: data.error })]
        return
      }
      const next = changes.next()
      yield* this.#liveUntil(next, chunks)
      if (!signal.aborted) snapshot = (await next).value
    }
  }

  async #recorded(
    data: AgentData,
    { question, steps }: Answer,
    chunks: AnswerChunks,
  ): Promise<UIMessageChunk[]> {
    // The last step that was sent may have got tool results since.
    const from = question + Math.max(1, chunks.steps)
    const { first, pieces } = await readBack(this.#chat, data, page => page.first <= from)
    chunks.steps = Math.max(chunks.steps, first - question - 1)
    return pieces.flatMap(({ parts }, index) => {
      const step = first + index - question - 1
      if (step < 0 || step >= steps.length) return []
      return step < chunks.steps ? chunks.tools(parts) : chunks.step(parts.slice(1))
    })
  }

  async *#liveUntil(change: Promise<unknown>, chunks: AnswerChunks): AsyncGenerator<UIMessageChunk> {
    let hasChanged = false
    const changed = () => {
      hasChanged = true
      this.#wakeup.notify()
    }
    change.then(changed, changed)
    while (!hasChanged && !this.#ending.signal.aborted) {
      const woken = this.#wakeup.wait()
      yield* chunks.live()
      await woken
    }
  }

  #lastChunk({ end, error }: Partial<EndedAnswer>): UIMessageChunk {
    if (error !== undefined) return this.#errorChunk(error)
    if (end === undefined || end === 'stopped' || end === 'failed') return { type: 'abort' }
    return { type: 'finish', finishReason: end }
  }

  #errorChunk(error: ErrorValue): UIMessageChunk {
    return { type: 'error', errorText: this.#options.onError?.(error) ?? error.code ?? error.name }
  }
}

/** Undefined for an agent that does not exist, or was started before format 4. */
function dataOf(snapshot: Snapshot | undefined): AgentData | undefined {
  return snapshot?.context.messages === undefined ? undefined : (snapshot.context as AgentData)
}

/** The newest pieces, back to the first page for which `isEnough` holds. */
async function readBack(
  chat: Chat,
  data: AgentData,
  isEnough: (page: Page) => boolean,
): Promise<Pick<Page, 'first' | 'pieces'>> {
  let page = recentPage(data)
  const pages = [page]
  while (!isEnough(page) && page.previous !== undefined) {
    const child = chat.child(pageDefinition as never, page.previous)
    const stored = await (data.archive.storing.includes(page.previous)
      ? child.waitFor('done')
      : child.getSnapshot())
    if (stored === undefined) break
    page = (stored as { context: Page }).context
    pages.push(page)
  }
  return { first: page.first, pieces: pages.reverse().flatMap(one => one.pieces) }
}

/**
 * Turns one answer into the chunks of a UI message stream, by comparing what is known with what was sent. Where a repeated
 * model call gives another text than the one before, `reset-step` takes back what was sent of that step.
 */
export class AnswerChunks {
  /** How many recorded steps were sent. */
  steps = 0
  readonly #id: string
  /** What was sent of the next step; undefined before its `start-step`. */
  #sent: TextBlock[] | undefined
  /** The text of the newest attempt, with the indexes of the blocks that are known to begin with what was sent. */
  #live:
    | { step: string; attempt: string; count: number; blocks: TextBlock[]; compared: Set<number> }
    | undefined
  /** For each block in `compared`, what came after the text that was sent. */
  #unsent: string[] = []
  /** How many chunks were sent for each tool call. */
  readonly #toolChunks = new Map<string, number>()

  constructor(id: string) {
    this.#id = id
  }

  receive(event: LiveTextEvent): void {
    const { step, attempt, count } = event
    const live = this.#live
    if (!step.startsWith(`${this.#id}/`)) return
    if ('blocks' in event || count === 1)
      this.#live = {
        step,
        attempt,
        count,
        blocks: 'blocks' in event ? event.blocks : [event.delta],
        compared: new Set(),
      }
    else if (live?.attempt === attempt && live.count + 1 === count) {
      const { index, delta } = event
      live.count = count
      live.blocks[index] = { type: delta.type, text: (live.blocks[index]?.text ?? '') + delta.text }
      this.#unsent[index] = (this.#unsent[index] ?? '') + delta.text
    }
  }

  /** The live text that was not sent yet. */
  live(): UIMessageChunk[] {
    if (this.#live?.step !== `${this.#id}/${this.steps}`) return []
    const { blocks, compared } = this.#live
    const fits = (sent: TextBlock, index: number) => {
      const block = blocks[index]
      return compared.has(index) || block === undefined || continues(block, sent) || continues(sent, block)
    }
    const isReset = this.#sent?.every(fits) === false
    if (isReset) compared.clear()
    const chunks = this.#open(isReset)
    for (const [index, block] of blocks.entries()) {
      if (block.text.length < (this.#sent![index]?.text.length ?? 0)) break
      chunks.push(...this.#extend(index, block, compared.has(index) ? this.#unsent[index] : undefined))
      compared.add(index)
      this.#unsent[index] = ''
    }
    return chunks
  }

  /** The next recorded step. @param parts without `step-start` */
  step(parts: readonly Part[]): UIMessageChunk[] {
    const chunks = this.#open(this.#sent?.every((sent, index) => continues(parts[index], sent)) === false)
    for (const [index, part] of parts.entries()) {
      if (part.type === 'text' || part.type === 'reasoning') {
        const { type, text: _, state: __, ...details } = part
        chunks.push(...this.#extend(index, part), {
          ...details,
          type: `${type}-end`,
          id: this.#blockId(index),
        })
      } else chunks.push(...(isToolUIPart(part) ? this.tools([part]) : [part as UIMessageChunk]))
    }
    this.steps++
    this.#sent = undefined
    return [...chunks, { type: 'finish-step' }]
  }

  /** Approvals and results that were not sent yet. */
  tools(parts: readonly Part[]): UIMessageChunk[] {
    return parts.filter(isToolUIPart).flatMap(part => {
      const all = toolChunks(part)
      const sent = this.#toolChunks.get(part.toolCallId) ?? 0
      this.#toolChunks.set(part.toolCallId, all.length)
      return asJson(all.slice(sent)) as UIMessageChunk[]
    })
  }

  /** Takes back live text that was never recorded. */
  close(): UIMessageChunk[] {
    return this.#sent === undefined ? [] : [{ type: 'reset-step' }, { type: 'finish-step' }]
  }

  #open(isReset: boolean): UIMessageChunk[] {
    if (this.#sent !== undefined && !isReset) return []
    this.#sent = []
    return [{ type: isReset ? 'reset-step' : 'start-step' }]
  }

  /** @param unsent if known; slicing the text for each delta would copy it each time */
  #extend(index: number, { type, text }: TextBlock, unsent?: string): UIMessageChunk[] {
    const id = this.#blockId(index)
    const sent = this.#sent![index]
    const delta = unsent ?? text.slice(sent?.text.length)
    this.#sent![index] = { type, text }
    const start: UIMessageChunk[] = sent === undefined ? [{ type: `${type}-start`, id }] : []
    return delta === '' ? start : [...start, { type: `${type}-delta`, id, delta }]
  }

  #blockId(index: number): string {
    return `${this.steps}-${index}`
  }
}

function continues(part: Part | undefined, start: TextBlock): boolean {
  return part?.type === start.type && part.text.startsWith(start.text)
}

/** All chunks that lead to the part's state. Those of a later state begin with the same. */
function toolChunks(part: ToolPart): UIMessageChunk[] {
  const { toolCallId, input, title, toolMetadata, providerExecuted, approval } = part
  const call = { toolCallId, providerExecuted, dynamic: part.type === 'dynamic-tool' || undefined }
  const providerMetadata = part.callProviderMetadata
  const chunks: UIMessageChunk[] = [
    {
      type: 'tool-input-available',
      ...call,
      toolName: getToolName(part),
      input,
      title,
      toolMetadata,
      providerMetadata,
    },
  ]
  if (approval !== undefined) {
    const { id: approvalId, requestReason, isAutomatic, approved, reason } = approval
    chunks.push({ type: 'tool-approval-request', approvalId, toolCallId, reason: requestReason, isAutomatic })
    if (approved !== undefined) chunks.push({ type: 'tool-approval-response', approvalId, approved, reason })
  }
  if (part.state === 'output-available')
    chunks.push({ type: 'tool-output-available', ...call, output: part.output })
  if (part.state === 'output-error')
    chunks.push({ type: 'tool-output-error', ...call, errorText: part.errorText })
  if (part.state === 'output-denied') chunks.push({ type: 'tool-output-denied', toolCallId })
  return chunks
}
