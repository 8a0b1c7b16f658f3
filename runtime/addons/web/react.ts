/** `perdure/react`: the watches and pages of `perdure/client` as hooks. */

import { useMemo, useSyncExternalStore } from 'react'
import type { AnyActorLogic } from 'xstate'
import type { SelectedBy, Selection } from '#runtime/core/handle/query-types.ts'
import type { FetchHandle } from './handle.ts'
import type { Live, WebHandle, WebSnapshot } from './types.ts'
import { PENDING } from './watches.ts'

export { type UsedPage, usePage } from './use-page.ts'

/**
 * What `useActor` returns. `send` and `call` work like the handle's methods. They remain the same function objects
 * across renders, as long as the hook watches the same actor.
 */
export type UsedActor<L extends AnyActorLogic, Data> = Live<Data> &
  Pick<WebHandle<L, unknown>, 'send' | 'call'>

const refuse = (): Promise<never> => Promise.reject(new TypeError('useActor has no handle yet'))
const NO_ACTOR: Partial<FetchHandle> = {
  watchJson: () => '',
  watch: () => ({ unsubscribe() {} }),
  send: refuse,
  call: refuse,
}

/**
 * A React hook that returns an actor's snapshot, or the value of a selector, and keeps it up to date. You may create
 * the handle and the options anew in each render, but the client must stay the same object.
 *
 * During server rendering, no request is made and `data` is `initialData`. In the browser, `data` is `initialData`
 * until the first value or refusal arrives.
 *
 * If you do not know the actor's key yet, pass `undefined` as the handle. The hook then watches nothing, and `send` and
 * `call` reject.
 * @example
 * const { data: amount, send } = useActor(client.actor('order', 'o-1'), { select: 'amount' })
 */
export function useActor<L extends AnyActorLogic, S, K extends keyof S>(
  handle: WebHandle<L, S> | null | undefined,
  options: Selection<S, K> & { readonly initialData?: SelectedBy<S[K]> | undefined },
): UsedActor<L, SelectedBy<S[K]>>
export function useActor<L extends AnyActorLogic, S>(
  handle: WebHandle<L, S> | null | undefined,
  options?: { readonly select?: undefined; readonly initialData?: WebSnapshot<L> | undefined },
): UsedActor<L, WebSnapshot<L>>
export function useActor(
  given: object | null | undefined,
  { initialData, ...options }: { readonly initialData?: unknown } = {},
): unknown {
  const handle = (given ?? NO_ACTOR) as FetchHandle
  if (typeof handle.watchJson !== 'function')
    throw new TypeError("useActor expects a handle of perdure/client: client.actor('order', key)")
  // `handle` and `options` may be new objects in each render. The watch stays the same as long as the client's `shared`
  // object and the JSON that describes the watch do.
  const { subscribe, current } = useMemo(
    () => storeOf(handle, options),
    [handle.shared, handle.watchJson(options)],
  )
  const commands = useMemo(
    () => ({ send: handle.send.bind(handle), call: handle.call.bind(handle) }),
    [handle.shared, handle.id],
  )
  const live = useSyncExternalStore(subscribe, current, () => PENDING)
  // A watch has a retryable error only if it has no value to keep, as when the server was never reached. `initialData`
  // stays in place then too.
  const isInitial = initialData !== undefined && (live === PENDING || live.error?.retryable === true)
  return { ...(isInitial ? { ...PENDING, data: initialData } : live), ...commands }
}

function storeOf(handle: FetchHandle, options: object) {
  let live: Live<unknown> = PENDING
  return {
    current: () => live,
    subscribe(changed: () => void): () => void {
      const { unsubscribe } = handle.watch(next => {
        live = next
        changed()
      }, options)
      return () => {
        unsubscribe()
        // A hidden component keeps its state, and subscribes again when it is shown.
        if (live.isLive) live = { ...live, isLive: false }
      }
    },
  }
}
