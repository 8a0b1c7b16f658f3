/**
 * Turns one answer into the chunks of a UI message stream, by comparing what is known with what was sent. Where a repeated
 * model call gives another text than the one before, `reset-step` takes back what was sent of that step.
 */
import { getToolName, isToolUIPart, type UIMessageChunk } from 'ai'
import type { LiveTextEvent, TextBlock } from './live-text.js'
import { asJson, type Part, type ToolPart } from './messages.js'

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
