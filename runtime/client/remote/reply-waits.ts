/**
 * Waits for the replies to calls through an `Api`. Calls to one workflow share a stream of its states: with one each, the work would grow
 * with the square of their number.
 */
import type { Api } from '../../../actors/contract/contract.js'
import type { ActorView } from '../../../actors/contract/views.js'
import type { Address } from '../../../actors/model/address.js'
import type { CallOutcome } from '../handle/replies.js'

interface Waiter {
  next(view: ActorView): void
  ended(): void
  failed(error: unknown): void
}

interface Stream {
  readonly waiters: Set<Waiter>
  readonly ending: AbortController
  /** The entry after which the next state comes, and its state once one has come. */
  seq: number
  latest?: ActorView
}

export class ReplyWaits {
  readonly #api: Pick<Api, 'changes'>
  readonly #streams = new Map<Address, Stream>()

  constructor(api: Pick<Api, 'changes'>) {
    this.#api = api
  }

  /** The first outcome in the states after an entry; undefined if the signal aborts or the states end first. */
  first(
    { id: address, seq: after }: ActorView,
    outcomeIn: (view: ActorView) => CallOutcome | undefined,
    signal: AbortSignal,
  ): Promise<CallOutcome | undefined> {
    let stream = this.#streams.get(address)
    if (stream !== undefined && stream.seq > after) {
      const present = stream.latest && outcomeIn(stream.latest)
      if (present !== undefined && 'reply' in present) return Promise.resolve(present)
      // Unless the call is still pending, its reply may be in a state that the stream has passed.
      if (present !== undefined || stream.latest === undefined) stream = undefined
    }
    const joined = stream ?? this.#open(address, after)
    return new Promise((resolve, reject) => {
      const leave = (end: () => void) => {
        signal.removeEventListener('abort', waiter.ended)
        joined.waiters.delete(waiter)
        if (joined.waiters.size === 0) this.#close(address, joined)
        end()
      }
      const waiter: Waiter = {
        next: view => {
          const outcome = view.seq > after ? outcomeIn(view) : undefined
          if (outcome !== undefined) leave(() => resolve(outcome))
        },
        ended: () => leave(() => resolve(undefined)),
        failed: error => leave(() => reject(error)),
      }
      joined.waiters.add(waiter)
      signal.addEventListener('abort', waiter.ended)
    })
  }

  #open(address: Address, after: number): Stream {
    const stream: Stream = { waiters: new Set(), ending: new AbortController(), seq: after }
    if (!this.#streams.has(address)) this.#streams.set(address, stream)
    const all = (end: (waiter: Waiter) => void) => [...stream.waiters].forEach(end)
    const read = async () => {
      for await (const view of this.#api.changes({ address, after, signal: stream.ending.signal })) {
        stream.seq = view.seq
        stream.latest = view
        all(waiter => waiter.next(view))
        if (stream.waiters.size === 0) return
      }
    }
    read().then(
      () => all(waiter => waiter.ended()),
      error => all(waiter => waiter.failed(error)),
    )
    return stream
  }

  #close(address: Address, stream: Stream): void {
    if (this.#streams.get(address) === stream) this.#streams.delete(address)
    stream.ending.abort()
  }
}
