/**
 * Keeps calls in order: one first-in, first-out line for each key. A call enters the line, waits for its turn, and leaves once later calls
 * can no longer overtake it. It may also leave before its turn, as after a timeout; later calls still wait for the earlier ones.
 *
 * Entering and leaving take constant time, and nothing is kept of a call that has left.
 */

export interface Place {
  /** Resolves once all earlier calls have left. Undefined if there were none. */
  readonly turn: Promise<void> | undefined
  /** Must be called exactly once. */
  leave(): void
}

interface Link {
  previous: Link | undefined
  next?: Link | undefined
  wake?: () => void
}

export class Sequencer {
  readonly #last = new Map<string, Link>()

  get isEmpty(): boolean {
    return this.#last.size === 0
  }

  has(key: string): boolean {
    return this.#last.has(key)
  }

  enter(key: string): Place {
    const link: Link = { previous: this.#last.get(key) }
    if (link.previous !== undefined) link.previous.next = link
    this.#last.set(key, link)
    const turn = link.previous && new Promise<void>(resolve => (link.wake = resolve))
    return { turn, leave: () => this.#remove(key, link) }
  }

  /** Delays later calls until `work`, which has begun, has ended. */
  hold(key: string, work: Promise<unknown>): void {
    const { leave } = this.enter(key)
    work.then(leave, leave)
  }

  /** Resolves once the calls that are in the line now have left. Undefined if there are none. */
  passed(key: string): Promise<void> | undefined {
    if (!this.has(key)) return undefined
    const { turn, leave } = this.enter(key)
    return turn?.then(leave)
  }

  /** Unlinks a call from its line. Only the first call of a line wakes the next one when it leaves. */
  #remove(key: string, { previous, next }: Link): void {
    if (previous === undefined) next?.wake?.()
    else previous.next = next
    if (next !== undefined) next.previous = previous
    else if (previous === undefined) this.#last.delete(key)
    else this.#last.set(key, previous)
  }
}
