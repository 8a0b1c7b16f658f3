/** The time limit of one call of a handle, and the pauses between its attempts. */

import { withCallerStack } from '#actors/errors/caller-stack.ts'
import { InvalidEventError, TimeoutError } from '#actors/errors/errors.ts'
import { A_DURATION, toMs } from '#actors/options/duration.ts'
import { onAbort } from '#actors/util/listeners.ts'
import type { Wait } from '#runtime/core/handle/types.ts'

const TIMER_MS_MAX = 2 ** 31 - 1
const FIRST_PAUSE_MS = 100
const PAUSE_MS_MAX = 5_000

export interface Deadline {
  readonly signal: AbortSignal
  readonly ms: number
  /** Why the latest attempt has failed. */
  problem?: string | undefined
}

/**
 * Runs the work with a time limit. Rejects with the signal's reason or with a `Timeout`, even if the work does not
 * react to its deadline.
 */
export async function within<Result>(
  actorId: string,
  { timeoutMs, signal, id }: Wait & { readonly id?: string },
  work: (deadline: Deadline) => Promise<Result>,
): Promise<Result> {
  const ms = toMs(timeoutMs)
  if (typeof ms !== 'number' || !(ms >= 0))
    throw new InvalidEventError(actorId, `${A_DURATION} as 'timeoutMs'`, String(ms))
  signal?.throwIfAborted()
  const ending = new AbortController()
  const deadline: Deadline = { signal: ending.signal, ms }
  let timer: ReturnType<typeof setTimeout> | undefined
  const expire = () => ending.abort(new TimeoutError(actorId, 'the request', ms, id, deadline.problem))
  const expireIn = (left: number) => {
    timer = setTimeout(
      left > TIMER_MS_MAX ? () => expireIn(left - TIMER_MS_MAX) : expire,
      Math.min(left, TIMER_MS_MAX),
    )
  }
  expireIn(ms)
  const stop = signal && onAbort(signal, () => ending.abort(signal.reason))
  try {
    return await unlessAborted(ending.signal, () => work(deadline))
  } catch (error) {
    throw withCallerStack(error, signal)
  } finally {
    clearTimeout(timer)
    stop?.()
  }
}

export function unlessAborted<Result>(
  signal: AbortSignal,
  work: () => Result | Promise<Result>,
): Promise<Result> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted()
    const stop = onAbort(signal, () => reject(signal.reason))
    Promise.resolve(work()).then(resolve, reject).finally(stop)
  })
}

export type Page = EventTarget & { readonly hidden: boolean }

/** Listens to a browser event, and does nothing outside a browser. Returns a function that stops listening. */
export function listen(
  event: 'online' | 'offline' | 'visibilitychange',
  listener: () => void,
  scope = globalThis as Partial<EventTarget>,
): () => void {
  scope.addEventListener?.(event, listener)
  return () => scope.removeEventListener?.(event, listener)
}

/**
 * Waits before the next attempt. The pause grows with the number of failures, and is partly random so that clients do
 * not all return at once. It ends early when the network is back, or when `page` is shown or hidden.
 */
export function pause(
  failures: number,
  signal: AbortSignal | undefined,
  { msMax = PAUSE_MS_MAX, page }: { readonly msMax?: number; readonly page?: Page | undefined } = {},
): Promise<void> {
  return new Promise(resolve => {
    if (signal?.aborted) return resolve()
    const end = () => {
      clearTimeout(timer)
      for (const stop of stops) stop?.()
      resolve()
    }
    const timer = setTimeout(end, Math.min(FIRST_PAUSE_MS * 2 ** failures, msMax) * (1 - Math.random() / 2))
    const stops = [
      listen('online', end),
      page && listen('visibilitychange', end, page),
      signal && onAbort(signal, end),
    ]
  })
}
