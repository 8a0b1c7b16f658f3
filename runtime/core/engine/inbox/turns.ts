/**
 * Takes deliveries from several inputs in turn, so that the backlog of one cannot shut out another. Each input keeps
 * its own order.
 */

import type { Delivery, Inbox } from '#actors/ports/inbox.ts'

/**
 * An input's turn is one command from outside, or this many messages from other shards. Such messages continue work
 * that has begun, and one command may cause many of them, so with equal shares they would pile up until asks time out.
 * Their share is still limited, since actors may message each other endlessly.
 */
const SENDS_PER_TURN = 32

type Input = Pick<Inbox, 'shift'>

export class Turns {
  readonly #inputs: readonly Input[]
  #current = 0
  /** How many messages from other shards the current input has given in its turn. */
  #sends = 0

  constructor(inputs: readonly Input[]) {
    this.#inputs = inputs
  }

  shift(): Delivery | undefined {
    const inputs = this.#inputs
    for (let left = inputs.length; left > 0; left--) {
      const next = inputs[this.#current]!.shift()
      // A message from another shard comes from the inbox `sends`, and ends the turn only as the last of its share. Any
      // other delivery ends the turn at once, and so does an input that is empty.
      if (next?.inboxPosition?.inbox !== 'sends' || ++this.#sends === SENDS_PER_TURN) {
        this.#current = (this.#current + 1) % inputs.length
        this.#sends = 0
      }
      if (next !== undefined) return next
    }
    return undefined
  }
}
