/**
 * The text of a model call in progress, sent to listeners as live events. It is not stored, since a call that a crash cuts off
 * starts again. Besides each delta the full text is sent at intervals, for listeners that came late or missed an event.
 */
import type { ActivityCall } from '../../actors/model/logic.js'
import type { Part } from './messages.js'
import { actorOf } from './state.js'

export const LIVE_TEXT = 'agent.text'

export interface TextBlock {
  readonly type: 'text' | 'reasoning'
  text: string
}

export type LiveTextEvent = {
  readonly type: typeof LIVE_TEXT
  readonly step: string
  /** Differs from one attempt to the next. */
  readonly attempt: string
  /** How many deltas there have been, including this one. */
  readonly count: number
} & ({ readonly blocks: TextBlock[] } | { readonly index: number; readonly delta: TextBlock })

const REPEAT_MS = 200
/** Longer texts are repeated less often, so that a listener gets at most this many characters for each interval. */
const REPEAT_CHARS = 8_192

/** The texts in progress in this process, by actor and step. */
const inProgress = new Map<string, readonly TextBlock[]>()

export class LiveText {
  readonly #call: ActivityCall
  readonly #head: Pick<LiveTextEvent, 'type' | 'step' | 'attempt'>
  readonly #key: string
  readonly #blocks: TextBlock[] = []
  readonly #indexes = new Map<string, number>()
  #count = 0
  #chars = 0
  #timer: NodeJS.Timeout | undefined

  constructor(call: ActivityCall, step: string) {
    this.#call = call
    this.#head = { type: LIVE_TEXT, step, attempt: `${call.idempotencyKey}/${call.attempt}` }
    this.#key = keyOf(call, step)
    inProgress.set(this.#key, this.#blocks)
  }

  append(type: TextBlock['type'], id: string, text: string): void {
    if (text === '') return
    const index = this.#indexes.get(type + id) ?? this.#blocks.push({ type, text: '' }) - 1
    this.#indexes.set(type + id, index)
    this.#blocks[index]!.text += text
    this.#chars += text.length
    this.#call.emit({ ...this.#head, count: ++this.#count, index, delta: { type, text } })
    if (this.#timer === undefined) this.#repeatLater()
  }

  close(): void {
    clearTimeout(this.#timer)
    if (inProgress.get(this.#key) === this.#blocks) inProgress.delete(this.#key)
  }

  #repeatLater(): void {
    const repeat = () => {
      if (this.#call.signal.aborted) return this.close()
      this.#call.emit({ ...this.#head, count: this.#count, blocks: this.#blocks.map(one => ({ ...one })) })
      this.#repeatLater()
    }
    this.#timer = setTimeout(repeat, REPEAT_MS * Math.max(1, this.#chars / REPEAT_CHARS)).unref()
  }
}

/**
 * The activity after STOP: returns the text so far, if the model call ran in this process. It starts in the same dispatch that
 * aborts that call. Reasoning is left out, since providers refuse it without the signature that comes at its end.
 */
export function streamedParts(call: ActivityCall): Part[] {
  const blocks = inProgress.get(keyOf(call, (call.input as { step: string }).step)) ?? []
  return blocks.flatMap(({ type, text }) =>
    type === 'text' && text.trim() !== '' ? { type, text, state: 'done' } : [],
  )
}

function keyOf(call: ActivityCall, step: string): string {
  return `${actorOf(call)} ${step}`
}
