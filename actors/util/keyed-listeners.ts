/**
 * Listeners by key, in the order in which they were added. They come and go all the time, so a removed one is cleared: the old tables of a
 * resized `Map` would keep it in memory until the next full collection.
 */

/** A link in the ring of one key's listeners. */
class Link<Listener> {
  listener: Listener | undefined
  before: Link<Listener> = this
  after: Link<Listener> = this

  constructor(listener: Listener) {
    this.listener = listener
  }
}

export class KeyedListeners<Listener> {
  readonly #firsts = new Map<string, Link<Listener>>()

  get isEmpty(): boolean {
    return this.#firsts.size === 0
  }

  /** Returns a function that removes the listener; calling it twice does no harm. */
  add(key: string, listener: Listener): () => void {
    const link = new Link(listener)
    const first = this.#firsts.get(key)
    if (first === undefined) this.#firsts.set(key, link)
    else {
      link.before = first.before
      link.after = first
      first.before.after = link
      first.before = link
    }
    return () => this.#remove(key, link)
  }

  /** A copy, so that listeners may come and go while it is used. Undefined if there are none. */
  of(key: string): Listener[] | undefined {
    const first = this.#firsts.get(key)
    if (first === undefined) return undefined
    const listeners = [first.listener!]
    for (let link = first.after; link !== first; link = link.after) listeners.push(link.listener!)
    return listeners
  }

  #remove(key: string, link: Link<Listener>): void {
    if (link.listener === undefined) return
    const { before, after } = link
    if (after === link) this.#firsts.delete(key)
    else if (this.#firsts.get(key) === link) this.#firsts.set(key, after)
    before.after = after
    after.before = before
    link.listener = undefined
    link.before = link
    link.after = link
  }
}
