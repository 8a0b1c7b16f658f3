/**
 * Serves the current states or selected values of several actors in one stream, since a browser opens only six connections to a host.
 * Each watch is authorized, and fails, by itself.
 *
 * Invariant: a watch has at most one item waiting, so a slow client skips values. An unchanged value is not sent, so a selector does not
 * reveal when the rest of its actor changes.
 */

import { hash } from 'node:crypto'
import type { Api } from '#actors/contract/contract.ts'
import { NoStateError, type PerdureError, UnavailableError } from '#actors/errors/errors.ts'
import { asPublicError, internalError, toWireError, type WireError } from '#actors/errors/wire-error.ts'
import { type Address, addressOf } from '#actors/model/address.ts'
import { defined } from '#actors/util/defined.ts'
import { onAbort, Wakeup } from '#actors/util/listeners.ts'
import type { StateSource } from '#runtime/core/handle/service.ts'
import { Queue } from '#runtime/core/util/queue.ts'
import { callByName } from '#runtime/core/views/forwarding-api.ts'
import type { Guard } from './access.ts'
import type { HttpRequest, HttpResponse } from './exchange.ts'
import { callGranted, type Grant, shownError } from './grants.ts'
import { WATCHES_MAX } from './paths.ts'
import { bodyOf } from './read-input.ts'
import { badRequest, jsonText } from './replies.ts'
import { type StreamDeps, stream } from './stream.ts'

/** How many watches are authorized at once. Each call of the hook may be a query of the application's database. */
const AUTHORIZED_AT_ONCE = 8
const RETRY_MS = 1_000
/**
 * How long a stream lasts. The client must then ask again, with its current credentials and through the application's
 * middleware. The new stream also shows what changes without a step: the removal of an actor, and a selector that reads
 * the time.
 */
export const RENEW_MS = 60_000

interface WatchDeps extends StreamDeps {
  readonly guard: Guard | undefined
  readonly watch?: StateSource['watch']
}

interface Watched {
  /** The position of the watch in the request. Each item has it, so that the client knows which watch is meant. */
  readonly index: number
  /** The verb under which the watch is authorized. */
  readonly verb: 'changes' | 'select' | 'selectWith'
  readonly input: { readonly address: Address; readonly selector?: string; readonly argument?: unknown }
  /** Set if `authorize` has allowed the caller only certain selectors of the actor. */
  grant?: Grant
  /** The hash of the last item. */
  sent?: string
}

export async function serveWatches(
  api: Api,
  request: HttpRequest,
  response: HttpResponse,
  deps: WatchDeps,
): Promise<void> {
  const watches = await bodyOf(request, deps.limits)
    .then(watchesIn)
    .catch(async (error: unknown) => {
      // Only a caller with the role learns what is wrong with its request.
      await deps.guard?.any(request, { verb: 'changes', role: 'view' })
      throw error
    })
  if (response.destroyed) return
  const watching = new WatchStream(api, request, deps)
  response.once('close', () => watching.end())
  return stream(
    request,
    response,
    watching.items(watches),
    { event: 'value', idOf: () => undefined, isPacked: false },
    deps,
  )
}

/** @throws HttpRefusal 400, InvalidKeyError */
function watchesIn(body: unknown): Watched[] {
  const { watches } = Object(body)
  if (!Array.isArray(watches) || watches.length > WATCHES_MAX)
    throw badRequest(
      "'watches'",
      `an array of at most ${WATCHES_MAX}`,
      Array.isArray(watches) ? `${watches.length}` : typeof watches,
    )
  return watches.map((watch, index) => {
    const { type, key, selector, argument, ...others } = Object(watch)
    const [other] = Object.keys(others)
    if (other !== undefined) throw badRequest('watch', 'type, key, selector and argument', `'${other}'`)
    if (typeof selector !== 'string' && (selector !== undefined || argument !== undefined))
      throw badRequest("'selector'", 'a string', typeof selector)
    const verb = selector === undefined ? 'changes' : argument === undefined ? 'select' : 'selectWith'
    return { index, verb, input: { address: addressOf(type, key), ...defined({ selector, argument }) } }
  })
}

/**
 * The watches of one request. Once a watch is authorized, it runs its own loop (`#follow`), which puts an item into
 * `#waiting` and pauses until the item is taken. `items` takes the items from there as fast as the client reads.
 */
class WatchStream {
  readonly #api: Api
  readonly #request: HttpRequest
  readonly #deps: WatchDeps
  readonly #waiting = new Queue<{ readonly item: object; taken(): void }>()
  readonly #changed = new Wakeup()
  readonly #ended = new AbortController()
  /** The number of watches that have not ended. */
  #open = 0

  constructor(api: Api, request: HttpRequest, deps: WatchDeps) {
    this.#api = api
    this.#request = request
    this.#deps = deps
  }

  /** Ends when the client or the runtime is gone, every watch has failed for good, or it must be renewed. */
  async *items(watches: readonly Watched[]): AsyncGenerator<object> {
    const stop = this.#deps.onEnd(() => this.end())
    let isExpired = false
    const cancel = this.#deps.clock.after(RENEW_MS, () => {
      isExpired = true
      this.end()
    })
    // All lanes read from this one iterator, so each watch is authorized by exactly one of them.
    const unauthorized = watches.values()
    this.#open = watches.length
    for (let lane = 0; lane < AUTHORIZED_AT_ONCE; lane++) void this.#authorize(unauthorized)
    try {
      while (this.#open > 0 && !this.#isEnded) {
        const next = this.#waiting.shift()
        if (next === undefined) await this.#changed.wait()
        else yield next.item
        next?.taken()
      }
      if (isExpired) yield { renew: true }
    } finally {
      cancel()
      stop()
      this.end()
    }
  }

  end(): void {
    this.#ended.abort()
    this.#changed.notify()
  }

  get #isEnded(): boolean {
    return this.#ended.signal.aborted
  }

  async #authorize(watches: Iterable<Watched>): Promise<void> {
    const close = () => {
      this.#open--
      this.#changed.notify()
    }
    for (const watched of watches) {
      if (this.#isEnded) return
      try {
        const allowed = await this.#deps.guard?.verb(this.#request, watched.verb, watched.input)
        // The guard returns either the caller's name, if it has the full permission, or a limited grant.
        if (typeof allowed === 'object') watched.grant = allowed
        void this.#follow(watched).catch(this.#deps.unexpected).finally(close)
      } catch (thrown) {
        const error = this.#wireError(watched, thrown)
        // This stream does not authorize the watch again, so `retry` tells the client to open another.
        void this.#send(watched, { error, live: false, ...(error.retryable && { retry: true }) })
          .catch(this.#deps.unexpected)
          .finally(close)
      }
    }
  }

  /** Follows one watch, and subscribes again after the outage of a shard. The other watches go on meanwhile. */
  async #follow(watched: Watched): Promise<void> {
    while (!this.#isEnded) {
      try {
        await this.#subscribe(watched)
      } catch (thrown) {
        const error = this.#wireError(watched, thrown)
        // This process may be closing for good, but the client's next request can reach another.
        const retryable = error.retryable || error.code === 'Unavailable'
        await this.#send(watched, { error: { ...error, retryable }, live: false })
        if (!error.retryable) return
        // A host that has ended never recovers. The stream must end, so that the client reconnects.
        if (this.#deps.hasEnded?.()) return
        let cancel = () => {}
        await this.#until(done => {
          cancel = this.#deps.clock.after(RETRY_MS, done)
        })
        cancel()
      }
    }
  }

  /**
   * Sends the watch's value now, and again after each change of its actor. Changes that happen while an item waits only
   * set `isStale`, so they lead to one further read.
   */
  async #subscribe(watched: Watched): Promise<void> {
    if (this.#deps.watch === undefined)
      throw new UnavailableError('this server cannot watch actors', undefined, false)
    let isStale = true
    let failure: PerdureError | undefined
    let wake = () => {}
    const changed = (error?: PerdureError) => {
      isStale = true
      failure ??= error
      wake()
    }
    const subscription = this.#deps.watch(watched.input.address, { next: () => changed(), lost: changed })
    try {
      await subscription.now()
      while (!this.#isEnded) {
        if (failure !== undefined) throw failure
        isStale = false
        await this.#send(watched, { ...(await this.#read(watched)), live: true })
        if (!isStale)
          await this.#until(done => {
            wake = done
          })
      }
    } finally {
      subscription.stop()
    }
  }

  /**
   * Reads a watch's value. A lasting error is sent as an item, and the watch goes on, since an actor that is missing or
   * whose selector throws may have a value after its next step.
   */
  async #read(watched: Watched): Promise<object> {
    const { verb, input, grant } = watched
    try {
      if (grant !== undefined) return await callGranted(this.#api, grant, verb, input)
      if (verb !== 'changes') return { value: await callByName(this.#api, verb, input) }
      const actor = await this.#api.get(input)
      if (actor === undefined) throw new NoStateError(input.address)
      return { actor }
    } catch (thrown) {
      const error = this.#wireError(watched, thrown)
      if (error.retryable) throw thrown
      return { error }
    }
  }

  #wireError({ grant, input }: Watched, thrown: unknown): WireError {
    const error = asPublicError(grant === undefined ? thrown : shownError(thrown, input))
    if (error === undefined) this.#deps.unexpected(thrown)
    return toWireError(error ?? internalError('the watch'))
  }

  /** Resolves when the client has taken the item. */
  async #send(watched: Watched, fields: object): Promise<void> {
    const item = { index: watched.index, ...fields }
    const digest = hash('sha256', jsonText(this.#request, item), 'base64')
    if (digest === watched.sent) return
    watched.sent = digest
    await this.#until(taken => {
      this.#waiting.push({ item, taken })
      this.#changed.notify()
    })
  }

  /** Waits for a callback, or for the end of the stream. */
  #until(begin: (done: () => void) => void): Promise<void> {
    return new Promise(resolve => {
      if (this.#isEnded) return resolve()
      const stop = onAbort(this.#ended.signal, resolve)
      begin(() => {
        stop()
        resolve()
      })
    })
  }
}
