/** What a server gives to `useChat`: the messages of an agent, and its answer as a stream. Works through any handle. */

import type { UIMessageChunk } from 'ai'
import { toErrorValue } from '../../actors/codec.js'
import type { ErrorValue } from '../../actors/errors.js'
import { onAbort } from '../../actors/on-abort.js'
import { OptionNames } from '../../actors/option-names.js'
import { Wakeup } from '../../actors/wakeup.js'
import { AnswerChunks } from './answer-chunks.js'
import { LIVE_TEXT, type LiveTextEvent } from './live-text.js'
import { joinPieces, type Page, pageDefinition, recentPage } from './messages.js'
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
  /** When no answer is in progress, plays the last one: it may have ended while the browser was not connected. */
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
