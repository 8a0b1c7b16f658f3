/** Reads a stream ahead of its consumer, and keeps a limited number of its items. */

import { Wakeup } from '#actors/util/listeners.ts'
import { Queue } from './queue.ts'

export class ReadAhead<Item> {
  /** Notified when an item was added or taken, and when the stream has ended. */
  readonly changed = new Wakeup()
  readonly #items = new Queue<Item>()
  #itemsMax: number
  #isClosed = false
  /** Set once the stream has ended or failed. Items may still be waiting. */
  end: { readonly hasFailed: boolean; readonly error?: unknown } | undefined

  /** @param onRead called for each item when the stream yields it */
  constructor(stream: AsyncIterable<Item>, itemsMax: number, onRead: (item: Item) => void) {
    this.#itemsMax = itemsMax
    void this.#read(stream, onRead)
  }

  take(): Item | undefined {
    this.changed.notify()
    return this.#items.shift()
  }

  raiseLimit(items: number): void {
    this.#itemsMax += items
    this.changed.notify()
  }

  /** Stops reading. If the stream is waiting for its next item, the caller must also end the stream. */
  close(): void {
    this.#isClosed = true
    this.changed.notify()
  }

  async #read(stream: AsyncIterable<Item>, onRead: (item: Item) => void): Promise<void> {
    try {
      for await (const item of stream) {
        if (this.#isClosed) break
        onRead(item)
        this.#items.push(item)
        this.changed.notify()
        while (this.#items.size >= this.#itemsMax && !this.#isClosed) await this.changed.wait()
        if (this.#isClosed) break
      }
      this.end = { hasFailed: false }
    } catch (error) {
      this.end = { hasFailed: true, error }
    }
    this.changed.notify()
  }
}
