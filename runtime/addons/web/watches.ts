/**
 * The watches of a client. They share one stream, which is opened again when the set of watches changes, when the
 * connection is lost, or when the server asks for it. A stream begins with the current values, so there is no position
 * to keep, and each stream may reach another server.
 */

import type { ActorView } from '#actors/contract/views.ts'
import { OverloadedError, PerdureError, UnavailableError } from '#actors/errors/errors.ts'
import { WATCH_PATH, WATCHES_MAX } from '#runtime/api/http/paths.ts'
import { type Connection, errorIn, type WebRequest } from './connection.ts'
import { pause } from './deadline.ts'
import { Snapshot } from './snapshot.ts'
import type { Live } from './types.ts'
import type { Fields } from './values.ts'

/** Changes of the watches within this time open one stream, and none if they cancel out, as under React's StrictMode. */
const GATHER_MS = 10
/**
 * The longest pause before a refused watch is tried again. Trying again is useful because the caller may have signed
 * in, or the hook that refused it may have failed only once.
 */
const REFUSED_PAUSE_MS_MAX = 30_000

export const PENDING: Live<never> = Object.freeze({ data: undefined, error: undefined, isLive: false })

export type Listener = (live: Live<unknown>) => void

interface Watch {
  readonly listeners: Set<{ readonly notify: Listener }>
  /** For a selector: the request that reads the same value once. A caller with a grant downloads blobs through it. */
  readonly source: WebRequest | undefined
  live: Live<unknown>
  /** The JSON of `live.data`, if there is a value. One that arrives again keeps its identity. */
  text?: string | undefined
}

export class Watches {
  readonly #connection: Connection
  /** The watches, keyed by the JSON that asks for them in the request. */
  readonly #watches = new Map<string, Watch>()
  /** The body of the request for the current stream. The stream is kept as long as the watches give the same body. */
  #body: string | undefined
  #stream: AbortController | undefined
  #isGathering = false

  constructor(connection: Connection) {
    this.#connection = connection
  }

  /** Drops all values, which may be those of another user, and reads them again. */
  reset(): void {
    this.#close()
    for (const watch of this.#watches.values()) {
      watch.text = undefined
      // The watch gets a copy of `PENDING`, because `PENDING` itself would make a hook show its `initialData` again.
      update(watch, { ...PENDING })
    }
    this.#gather()
  }

  /**
   * Adds a listener to a watch, and returns a function that removes the listener.
   * @param source the request that reads the same value once
   */
  add(json: string, source: WebRequest | undefined, notify: Listener): () => void {
    const watch: Watch = this.#watches.get(json) ?? { listeners: new Set(), source, live: PENDING }
    const listener: { notify: Listener } = {
      notify: inOwnContext(live => watch.listeners.has(listener) && notify(live)),
    }
    this.#watches.set(json, watch)
    watch.listeners.add(listener)
    this.#gather()
    const known = watch.live
    // The known value is passed on in a microtask, so that the listener can already use its subscription.
    if (known !== PENDING)
      queueMicrotask(() => watch.live === known && watch.listeners.has(listener) && notify(known))
    return () => {
      watch.listeners.delete(listener)
      this.#gather()
    }
  }

  #close(): void {
    this.#stream?.abort()
    this.#body = undefined
  }

  readonly #gather = (): void => {
    if (!this.#isGathering) setTimeout(() => this.#reopen(), GATHER_MS)
    this.#isGathering = true
  }

  #reopen(): void {
    this.#isGathering = false
    for (const [json, { listeners }] of this.#watches) if (listeners.size === 0) this.#watches.delete(json)
    const watches = [...this.#watches.values()]
    const body = `{"watches":[${[...this.#watches.keys()].slice(0, WATCHES_MAX)}]}`
    for (const watch of watches.splice(WATCHES_MAX))
      fail(watch, new OverloadedError("the client's list of watches", WATCHES_MAX))
    const { page } = this.#connection
    page?.[watches.length > 0 ? 'addEventListener' : 'removeEventListener']('visibilitychange', this.#gather)
    if (page?.hidden) {
      for (const watch of watches) update(watch, { ...watch.live, isLive: false })
      return this.#close()
    }
    if (body === this.#body) return
    this.#body = body
    this.#open(body, watches, 0)
  }

  #open(body: string, watches: readonly Watch[], refusals: number): void {
    this.#stream?.abort()
    this.#stream = new AbortController()
    if (watches.length > 0) void this.#follow(body, watches, refusals, this.#stream.signal)
  }

  /**
   * Reads the stream of these watches until the signal aborts. There are two kinds of retries:
   * - If the connection fails or ends, the loop connects again. `failures` counts that since the last live item.
   * - If the server refuses a watch, the stream goes on for the other watches, and `openLater` replaces it after a
   *   pause, to ask again. `refusals` counts the streams that were replaced for that reason.
   */
  async #follow(
    body: string,
    watches: readonly Watch[],
    refusals: number,
    signal: AbortSignal,
  ): Promise<void> {
    const refused = new Set<Watch>()
    const openLater = async () => {
      // Adding 2 makes the first pause four times as long as that after a lost connection.
      await pause(refusals + 2, signal, { msMax: REFUSED_PAUSE_MS_MAX })
      if (!signal.aborted) this.#open(body, watches, refusals + 1)
    }
    for (let failures = 0; !signal.aborted; failures++) {
      let error: PerdureError = new UnavailableError('the server has closed the connection')
      try {
        for await (const { json } of this.#connection.events({ path: WATCH_PATH, body }, signal)) {
          // The server ends each stream after a while, so that the caller is authorized again.
          if (json.renew) return this.#open(body, watches, refusals)
          const watch = watches[json.index as number]
          if (watch === undefined) continue
          this.#receive(watch, json)
          // An item with `live: false` has an error. The watch counts as refused if that error is not retryable, or if
          // the item asks for another stream with `retry`. The first refused watch schedules the next stream.
          if (json.live) failures = 0
          else if ((json.retry || !Object(json.error).retryable) && refused.add(watch).size === 1)
            void openLater()
        }
      } catch (thrown) {
        error = errorOf(thrown)
      }
      if (signal.aborted) return
      for (const watch of watches) fail(watch, error)
      // All watches are refused, so connecting again now is useless. The pending `openLater` opens the next stream.
      if (refused.size === watches.length) return
      await pause(failures, signal)
    }
  }

  #receive(watch: Watch, json: Fields): void {
    if ('error' in json) return fail(watch, errorIn(this.#connection.revive(json)), json.live === true)
    const text = JSON.stringify([json.actor, json.value, json.granted])
    if (text === watch.text) return update(watch, { ...watch.live, isLive: true })
    try {
      const { actor, value } = this.#connection.revive(json, watch.source)
      watch.text = text
      update(watch, {
        data: actor ? new Snapshot(actor as ActorView) : value,
        error: undefined,
        isLive: true,
      })
    } catch (thrown) {
      fail(watch, errorOf(thrown), true)
    }
  }
}

function errorOf(thrown: unknown): PerdureError {
  return thrown instanceof PerdureError ? thrown : new UnavailableError(String(thrown), undefined, false)
}

/** Reports an error to a watch. An outage leaves the last value in place, while any other error replaces it. */
function fail(watch: Watch, error: PerdureError, isLive = false): void {
  const { live } = watch
  if (error.retryable && live !== PENDING) return update(watch, { ...live, isLive })
  watch.text = undefined
  update(watch, {
    data: undefined,
    error: live.error?.message === error.message ? live.error : error,
    isLive,
  })
}

function update(watch: Watch, live: Live<unknown>): void {
  const { data, error, isLive } = watch.live
  if (Object.is(data, live.data) && error === live.error && isLive === live.isLive) return
  watch.live = live
  for (const listener of watch.listeners) listener.notify(live)
}

/**
 * Wraps a listener so that it is called asynchronously. On a server, the listener keeps the async context of this call,
 * as the callback of a promise does. Browsers have no `AsyncResource`.
 */
function inOwnContext(listener: Listener): Listener {
  const queue: Live<unknown>[] = []
  let wake = () => {}
  const wait = (): void =>
    void new Promise<void>(resolve => {
      wake = resolve
    }).then(() => {
      wait()
      // Each in its own task, so that the platform reports one that throws, and the others are still called.
      for (const live of queue.splice(0)) queueMicrotask(() => listener(live))
    })
  wait()
  return live => {
    queue.push(live)
    wake()
  }
}
