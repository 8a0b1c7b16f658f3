/**
 * Turns one answer into the chunks of a UI message stream, by comparing what is known with what was already sent. In
 * this file, "the page" is the chat in the user's browser. A step is one model call with its tool calls. While it is in
 * progress, it consists of blocks, such as a text or a tool's input. Once it is recorded, it consists of parts.
 *
 * A step's text first arrives live, and is sent as it comes. When the step is recorded, only the rest is sent. If a
 * repeated model call gives another response than the attempt before, `reset-step` takes back what was sent of that
 * step.
 */
import { isDeepStrictEqual } from 'node:util'
import { getToolName, isDataUIPart, isToolUIPart, type UIMessage, type UIMessageChunk } from 'ai'
import type { Block, LiveTextEvent, LiveToolEvent } from './live-text.ts'
import { asJson, type Part, piecesOf, recordOf, type StoredToolPart, type ToolPart } from './messages.ts'
import { mayBeMisnamed, type Privacy, publicBlock } from './private-view.ts'
import { isHiddenWhileLive, isSource } from './provider-content.ts'
import type { OpenCall } from './state.ts'

/**
 * The stages of a tool call, which say how much of it was sent: nothing, the start of its input, the whole input, the
 * request for an approval, the decision on that, and the result.
 */
const [NOTHING, STREAMED, INPUT, REQUESTED, DECIDED, RESULT] = [0, 1, 2, 3, 4, 5]

/** The maximum number of progress events of tools that are kept for a slow reader. The oldest are dropped. */
const PROGRESS_MAX = 1_000

export class AnswerChunks {
  /** How many recorded steps were sent. */
  steps = 0
  /** Calls that the page was asked to run for the first time. */
  readonly delivered: string[] = []
  readonly #id: string
  readonly #privacy: Privacy
  /** What was sent of the next step; undefined before its `start-step`. */
  #sent: Block[] | undefined
  /** The blocks of the newest attempt, with the indexes of those that are known to begin with what was sent. */
  #live: { step: string; attempt: string; count: number; blocks: Block[]; compared: Set<number> } | undefined
  /** For each block in `compared`, what came after the text that was sent. */
  #unsent: string[] = []
  readonly #stages = new Map<string, number>()
  /** The tool inputs that the page has posted. The page's edit of an input may have lost against another decision. */
  readonly #postedInputs = new Map<string, unknown>()
  /** The approval ids that were sent, by call. A reset changes them. */
  readonly #approvalIds = new Map<string, string>()
  /** The calls that the page must not run, because this page or another one has already been asked to. */
  readonly #handedOver = new Set<string>()
  /** The data parts as they were sent, by type and id. */
  readonly #data = new Map<string, unknown>()
  #progress: LiveToolEvent[] = []
  /** The chunks that were received from each tool, by attempt and number. */
  readonly #received = new Map<string, Set<string>>()

  constructor(id: string, privacy: Privacy) {
    this.#id = id
    this.#privacy = privacy
  }

  /**
   * Notes what a page already has of the answer, so that the stream continues from there.
   * @param steps how many steps of the answer are recorded
   */
  continueFrom(message: UIMessage, steps: number): void {
    const pieces = piecesOf([message])
    const isStreaming = pieces
      .at(-1)
      ?.parts.some(part => 'state' in part && part.state?.endsWith('streaming'))
    this.steps = Math.min(steps, pieces.length - (isStreaming ? 1 : 0))
    // No text continues this empty block, so the page's unfinished step will be taken back.
    if (this.steps < pieces.length) this.#sent = [{ type: 'file', text: '' }]
    for (const [index, { parts }] of pieces.slice(0, this.steps).entries())
      for (const part of parts) {
        if (isDataUIPart(part)) this.#data.set(`${part.type} ${part.id}`, part.data)
        if (isToolUIPart(part) && part.approval) this.#postedInputs.set(part.toolCallId, part.input)
        // The page may have changed its last step. It gets the decisions and results that count.
        if (isToolUIPart(part)) this.#stages.set(part.toolCallId, index < this.steps - 1 ? RESULT : INPUT)
      }
  }

  /** Notes the calls that a page has got before this stream began. */
  skip(calls: readonly OpenCall[]): void {
    for (const { toolCallId, isDelivered } of calls) if (isDelivered) this.#handedOver.add(toolCallId)
  }

  /** Notes a call that this page must never be asked to run. */
  withhold(toolCallId: string): void {
    this.#handedOver.add(toolCallId)
  }

  /**
   * Takes a live event of a model call. It has either all blocks so far, which come at intervals, or one delta. `count`
   * numbers the deltas of an attempt. After a missed delta, the later ones are ignored until all blocks come again.
   */
  receive(event: LiveTextEvent): void {
    const { step, attempt, count } = event
    const live = this.#live
    if (!step.startsWith(`${this.#id}/`)) return
    if ('blocks' in event || count === 1) {
      const blocks = ('blocks' in event ? event.blocks : [event.delta]).map(block => this.#shown(block))
      this.#live = { step, attempt, count, blocks, compared: new Set() }
    } else if (live?.attempt === attempt && live.count + 1 === count) {
      const { index } = event
      const delta = this.#shown(event.delta)
      const block = live.blocks[index]
      live.count = count
      if (block?.type === 'hidden' || mayBeMisnamed(block?.chunk, this.#privacy.privateTools)) return
      live.blocks[index] = block === undefined ? delta : { ...block, text: block.text + delta.text }
      this.#unsent[index] = (this.#unsent[index] ?? '') + delta.text
    }
  }

  #shown(block: Block): Block {
    if (isHiddenWhileLive(block, this.#privacy)) return { type: 'hidden', text: '' }
    return publicBlock(block, this.#privacy.privateTools)
  }

  /**
   * Takes a preliminary result or a data part of a running tool. Tools repeat these events, so duplicates are dropped.
   */
  receiveProgress(event: LiveToolEvent): void {
    const { toolCallId, attempt, count } = event
    const received = this.#received.get(toolCallId) ?? new Set()
    if (this.#stages.get(toolCallId) === RESULT || received.has(`${attempt}/${count}`)) return
    this.#received.set(toolCallId, received.add(`${attempt}/${count}`))
    if (this.#progress.push(event) > PROGRESS_MAX) this.#progress.shift()
  }

  /** Returns the chunks for what has arrived live and was not sent yet. */
  live(): UIMessageChunk[] {
    const progress = this.#takeProgress()
    if (this.#live?.step !== `${this.#id}/${this.steps}`) return progress
    const { blocks, compared } = this.#live
    // A new attempt may repeat what the page has, and may not have got as far yet. Only a contradiction resets the
    // step.
    const fits = (sent: Block, index: number) => {
      const block = blocks[index]
      return compared.has(index) || block === undefined || continues(block, sent) || continues(sent, block)
    }
    const isReset = this.#sent?.every(fits) === false
    if (isReset) compared.clear()
    const chunks = [...progress, ...this.#open(isReset)]
    for (const [index, block] of blocks.entries()) {
      // A file is not sent live, so it and all later blocks wait until the step is recorded. A block that is still
      // shorter than what the page has waits too.
      if (block.type === 'file' || block.text.length < (this.#sent![index]?.text.length ?? 0)) break
      chunks.push(...this.#extend(index, block, compared.has(index) ? this.#unsent[index] : undefined))
      compared.add(index)
      this.#unsent[index] = ''
    }
    return chunks
  }

  /**
   * Returns the chunks that send or complete the next recorded step.
   * @param calls the tool calls that have no result yet
   */
  step(stored: readonly Part[], calls: readonly OpenCall[] = []): UIMessageChunk[] {
    const parts = stored.filter(part => part.type !== 'step-start' && !isDataUIPart(part))
    // A part with an index continues a block that was sent live. If the blocks do not match the parts, the step is
    // reset and sent whole.
    const live = this.#privacy.privateTools ? parts.filter(part => !isSource(part)) : parts
    const indexes = matchBlocks(this.#sent ?? [], live)
    const chunks = this.#open(indexes === undefined)
    for (const part of parts) {
      const index = indexes?.get(part)
      if (part.type === 'text' || part.type === 'reasoning') {
        const { type, text, state: _, ...details } = part
        const at = index ?? this.#sent!.length
        chunks.push(...this.#extend(at, { type, text }), {
          ...details,
          type: `${type}-end`,
          id: this.#blockId(at),
        })
      } else if (isToolUIPart(part)) {
        this.#stages.set(part.toolCallId, index === undefined ? NOTHING : STREAMED)
        chunks.push(...this.#tool(part, calls))
      } else if (index === undefined) chunks.push(part as UIMessageChunk)
    }
    // `late` is the result of a provider's own tool that was called in an earlier step.
    for (const { late } of recordOf(stored)?.results ?? [])
      if (late !== undefined && this.#stages.has(late.toolCallId))
        chunks.push(...resultChunks(late as ToolPart))
    this.steps++
    this.#sent = undefined
    return asJson([...chunks, ...this.update(stored, calls), { type: 'finish-step' }]) as UIMessageChunk[]
  }

  /** Whether `update` can have a chunk for a part that was sent. */
  mayChange(part: Part): boolean {
    return isToolUIPart(part) ? this.#stages.get(part.toolCallId) !== RESULT : isDataUIPart(part)
  }

  /** Returns the chunks for new approvals, results and data parts of a step that was already sent. */
  update(parts: readonly Part[], calls: readonly OpenCall[] = []): UIMessageChunk[] {
    const progress = this.#takeProgress()
    const changes = parts.flatMap(part =>
      isToolUIPart(part) ? this.#tool(part, calls) : this.#dataChunks(part),
    )
    return [...progress, ...(asJson(changes) as UIMessageChunk[])]
  }

  /** Takes back what came live and was never recorded. */
  close(): UIMessageChunk[] {
    return this.#sent === undefined ? [] : [{ type: 'reset-step' }, { type: 'finish-step' }]
  }

  #takeProgress(): UIMessageChunk[] {
    const stageOf = (event: LiveToolEvent) => this.#stages.get(event.toolCallId) ?? NOTHING
    // An event may arrive before the state in which its call has started. It is then kept until the page has the call's
    // input, and the decision on its approval. Events of a call whose result was sent are dropped.
    const isEarly = (event: LiveToolEvent) => stageOf(event) < INPUT || stageOf(event) === REQUESTED
    const due = this.#progress.filter(event => !isEarly(event) && stageOf(event) < RESULT)
    this.#progress = this.#progress.filter(isEarly)
    return due.flatMap(({ chunk }) =>
      'data' in chunk && !chunk.transient ? this.#dataChunks(chunk) : [chunk],
    )
  }

  #dataChunks(part: Part): UIMessageChunk[] {
    if (!isDataUIPart(part) || isDeepStrictEqual(this.#data.get(`${part.type} ${part.id}`), part.data))
      return []
    this.#data.set(`${part.type} ${part.id}`, part.data)
    return [part]
  }

  /**
   * Returns the chunks that bring the page up to date on one tool call. The page runs a tool when it gets
   * `tool-input-available`, so where it must not run the tool, it gets the input as a delta instead.
   */
  #tool(part: StoredToolPart, calls: readonly OpenCall[]): UIMessageChunk[] {
    const { toolCallId, approval, state } = part
    const stage = this.#stages.get(toolCallId) ?? NOTHING
    if (stage === RESULT) return []
    const open = calls.find(call => call.toolCallId === toolCallId)
    const hasResult = state.startsWith('output-')
    // The page runs the tools whose runner is `event`. Such a call is due once it is ready, unless this stream has
    // already sent it, or a page had got it before this stream began.
    const isForPage = open?.runner === 'event'
    const isDue = isForPage && open.state === 'ready' && !this.#handedOver.has(toolCallId)
    const chunks: UIMessageChunk[] = []
    // If the call has failed before the page got its input, the input and the error are sent in one chunk.
    if (stage < INPUT && state === 'output-error' && approval === undefined && !part.providerExecuted) {
      this.#stages.set(toolCallId, RESULT)
      const { input, errorText, resultProviderMetadata: providerMetadata } = part
      return [
        { ...headOf(part), type: 'tool-input-start' },
        { ...headOf(part), type: 'tool-input-error', input, errorText, providerMetadata },
      ]
    }
    // A quiet call gets no `tool-input-available` at this point: it has ended, or the page may run it only when it is
    // due.
    const isQuiet = !part.providerExecuted && (hasResult || isForPage)
    const available: UIMessageChunk = { ...headOf(part), type: 'tool-input-available', input: part.input }
    const posted = stage === INPUT ? this.#postedInputs.get(toolCallId) : undefined
    // The page shows another input than the one that counts, if an approver has edited it or the page's own edit has
    // lost.
    const isOutdated =
      part.isEdited || (posted !== undefined && !isDeepStrictEqual(posted, asJson(part.input)))
    // The input is sent as a delta in two cases:
    // - The page lacks the input of a quiet call, unless `available` follows below with no approval in between.
    // - The page has an outdated input, and has not been sent the decision yet.
    if (stage < INPUT && !isQuiet) chunks.push(available)
    else if (stage < INPUT ? !(isDue && approval === undefined) : stage < DECIDED && isOutdated)
      chunks.push(
        { ...headOf(part), type: 'tool-input-start' },
        { type: 'tool-input-delta', toolCallId, inputTextDelta: JSON.stringify(part.input) ?? '' },
      )
    if (approval !== undefined) {
      const { id: approvalId, requestReason, isAutomatic, approved, reason } = approval
      if (this.#approvalIds.get(toolCallId) !== approvalId || stage < REQUESTED)
        chunks.push({
          type: 'tool-approval-request',
          approvalId,
          toolCallId,
          reason: requestReason,
          isAutomatic,
        })
      this.#approvalIds.set(toolCallId, approvalId)
      if (stage < DECIDED && approved !== undefined)
        chunks.push({ type: 'tool-approval-response', approvalId, approved, reason })
    }
    if (isDue) {
      chunks.push(available)
      this.#handedOver.add(toolCallId)
      // A call from format 4 has no `isDelivered`, and its delivery is not tracked.
      if (open.isDelivered === false) this.delivered.push(toolCallId)
    }
    const decision = approval?.approved === undefined ? REQUESTED : DECIDED
    this.#stages.set(toolCallId, hasResult ? RESULT : approval === undefined ? INPUT : decision)
    if (hasResult) this.#received.delete(toolCallId)
    return [...chunks, ...resultChunks(part)]
  }

  /** Returns the chunk that begins the next step, or that resets it. Returns none if the step has begun and stays. */
  #open(isReset: boolean): UIMessageChunk[] {
    if (this.#sent !== undefined && !isReset) return []
    this.#sent = []
    return [{ type: isReset ? 'reset-step' : 'start-step' }]
  }

  /**
   * Returns the chunks that begin a block or add its new text.
   * @param unsent the new text, if it is known; slicing the whole text for each delta would copy it each time
   */
  #extend(index: number, block: Block, unsent?: string): UIMessageChunk[] {
    const { type, text, chunk } = block
    const id = this.#blockId(index)
    const sent = this.#sent![index]
    const delta = unsent ?? text.slice(sent?.text.length)
    this.#sent![index] = block
    if (type === 'hidden') return []
    const start = sent === undefined ? [chunk ?? { type: `${type}-start`, id }] : []
    const more =
      chunk?.type === 'tool-input-start'
        ? { type: 'tool-input-delta', toolCallId: chunk.toolCallId, inputTextDelta: delta }
        : { type: `${type}-delta`, id, delta }
    return (delta === '' ? start : [...start, more]) as UIMessageChunk[]
  }

  #blockId(index: number): string {
    return `${this.steps}-${index}`
  }
}

function continues(block: Block, start: Block): boolean {
  return (
    block.type === start.type &&
    block.text.startsWith(start.text) &&
    isDeepStrictEqual(block.chunk, start.chunk)
  )
}

/** The index of the block that each part continues; undefined if a block has no such part. */
function matchBlocks(sent: readonly Block[], parts: readonly Part[]): Map<Part, number> | undefined {
  const indexes = new Map<Part, number>()
  // A tool call is sent where its input begins, but recorded where its input ends, so its place may differ. Calls are
  // therefore matched by id, and all other parts by their order.
  const others = parts.filter(part => !isToolUIPart(part))
  for (const [index, block] of sent.entries()) {
    const { type, text, chunk } = block
    if (type === 'hidden') continue
    const isCall = (candidate: Part) =>
      chunk?.type === 'tool-input-start' &&
      isToolUIPart(candidate) &&
      candidate.toolCallId === chunk.toolCallId &&
      getToolName(candidate) === chunk.toolName
    const part = type === 'tool' ? parts.find(isCall) : others.shift()
    if (part === undefined) return undefined
    const isText = part.type === 'text' || part.type === 'reasoning'
    const fits = isText
      ? part.type === type && part.text.startsWith(text)
      : type === 'tool' || isDeepStrictEqual(part, chunk)
    if (!fits) return undefined
    indexes.set(part, index)
  }
  return indexes
}

function headOf(part: ToolPart) {
  const { toolCallId, title, toolMetadata, providerExecuted, callProviderMetadata: providerMetadata } = part
  const dynamic = part.type === 'dynamic-tool' || undefined
  return {
    toolCallId,
    toolName: getToolName(part),
    providerExecuted,
    dynamic,
    title,
    toolMetadata,
    providerMetadata,
  }
}

function resultChunks(part: ToolPart): UIMessageChunk[] {
  const { toolCallId, providerExecuted } = part
  if (part.state === 'output-denied') return [{ type: 'tool-output-denied', toolCallId }]
  if (part.state !== 'output-available' && part.state !== 'output-error') return []
  const dynamic = part.type === 'dynamic-tool' || undefined
  const call = { toolCallId, providerExecuted, dynamic, providerMetadata: part.resultProviderMetadata }
  return part.state === 'output-available'
    ? [{ type: 'tool-output-available', ...call, output: part.output }]
    : [{ type: 'tool-output-error', ...call, errorText: part.errorText }]
}
