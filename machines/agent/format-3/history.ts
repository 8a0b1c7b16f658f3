/**
 * The messages that the model is sent: the prompt, then the newest steps that there is room for. A step is the assistant's
 * message with the results of its tool calls; providers refuse one without the other, so they stay together.
 */
import type { ModelMessage } from 'ai'

/** Roughly, in English and in JSON. */
const BYTES_PER_TOKEN = 4

export class History {
  readonly #prompt: readonly ModelMessage[]
  readonly #steps: { readonly messages: readonly ModelMessage[]; readonly tokens: number }[] = []
  /** For steps. */
  readonly #tokensMax: number
  #tokens = 0

  constructor(prompt: string | readonly ModelMessage[], tokensMax: number) {
    this.#prompt = typeof prompt === 'string' ? [{ role: 'user', content: prompt }] : prompt
    this.#tokensMax = tokensMax - tokensOf(this.#prompt)
  }

  /** The newest step is always kept. */
  add(messages: readonly ModelMessage[]): void {
    const tokens = tokensOf(messages)
    this.#steps.push({ messages, tokens })
    this.#tokens += tokens
    while (this.#steps.length > 1 && this.#tokens > this.#tokensMax)
      this.#tokens -= this.#steps.shift()!.tokens
  }

  get messages(): ModelMessage[] {
    return [...this.#prompt, ...this.#steps.flatMap(one => one.messages)]
  }
}

function tokensOf(messages: readonly ModelMessage[]): number {
  return Math.ceil(Buffer.byteLength(JSON.stringify(messages)) / BYTES_PER_TOKEN)
}
