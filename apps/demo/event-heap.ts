/**
 * A binary heap of future events, earliest first. Events at the same time keep the order in which they were added.
 */
import TinyQueue from 'tinyqueue'

export interface Dated {
  /** Milliseconds since 1970. */
  readonly at: number
}

interface Entry<Item> {
  readonly item: Item
  readonly rank: number
}

export class EventHeap<Item extends Dated> {
  readonly #entries = new TinyQueue<Entry<Item>>([], (a, b) => a.item.at - b.item.at || a.rank - b.rank)
  #rank = 0

  get size(): number {
    return this.#entries.length
  }

  /** Time of the earliest event; Infinity for none. */
  get nextAt(): number {
    return this.#entries.peek()?.item.at ?? Number.POSITIVE_INFINITY
  }

  push(item: Item): void {
    this.#entries.push({ item, rank: this.#rank++ })
  }

  pop(): Item | undefined {
    return this.#entries.pop()?.item
  }
}
