/** Keeps what views show up to date: queries are repeated while the tab is visible, and after every action. */
import { signal } from '@preact/signals'
import { QueryCache, QueryClient, QueryObserver, type QueryObserverOptions } from '@tanstack/query-core'
import { useEffect, useLayoutEffect, useReducer, useRef, useState } from 'preact/hooks'
import type { Input } from '#actors/contract/contract.ts'
import type { ActorView } from '#actors/contract/views.ts'
import { ApiError, type Callable, call, isTemporary, type Output, send } from './client.ts'
import { FILLERS, type Filler } from './pages.ts'
import { isFrozen } from './unanswered.ts'

const EVERY_MS = 2_000
/** The changes of a busy actor are shown this often at most. */
const CHANGES_MS = 250
const RECONNECT_MS = 5_000

/** Whether the last request reached the server. */
export const isConnected = signal(true)

const client = new QueryClient({
  queryCache: new QueryCache({
    onSettled(_, error) {
      isConnected.value = !(error instanceof ApiError && error.status === 0)
    },
  }),
  // Queries also run while the browser is offline, because a server on this machine can be reached without a network.
  defaultOptions: { queries: { retry: false, networkMode: 'always', gcTime: 60_000 } },
})
client.mount()

export interface QueryOptions<Data> {
  /** Milliseconds between requests; false for data that does not change. Default: 2,000. */
  readonly everyMs?: number | false
  readonly enabled?: boolean
  /** The first result is kept, even after an action. */
  readonly isFixed?: boolean
  /** Whether a result will not change any more, which ends the requests. */
  isFinal?(data: Data): boolean
  /** Keeps the previous data while that of a new input loads. */
  readonly keepsPrevious?: boolean
}

export interface Query<Data> {
  /** The last result. It stays when a later request fails. */
  readonly data: Data | undefined
  /** Whether there is a result, which may be undefined. */
  readonly isLoaded: boolean
  /** Whether the result is that of a previous input. */
  readonly isPrevious: boolean
  readonly error: Error | undefined
  refetch(): void
}

export function useQuery<Name extends Callable>(
  name: Name,
  input: Input<Name>,
  options?: QueryOptions<Output<Name>>,
): Query<Output<Name>> {
  const fill: Filler<Name> = FILLERS[name] ?? (read => read(input))
  return useLoaded([name, input], abort => fill(request => call(name, request, abort), input), options)
}

/**
 * Keeps the result of `load` up to date, which may make several requests. `key` must hold everything that `load`
 * depends on, as JSON.
 */
export function useLoaded<Data>(
  key: readonly unknown[],
  load: (signal: AbortSignal) => Promise<Data>,
  { everyMs = EVERY_MS, enabled = true, keepsPrevious = false, isFixed, isFinal }: QueryOptions<Data> = {},
): Query<Data> {
  const options = client.defaultQueryOptions({
    queryKey: key,
    // The result is wrapped because it may be undefined, which the library does not accept as data.
    queryFn: async context => ({ value: await load(context.signal) }),
    enabled,
    // After a temporary error, even a query that is otherwise not repeated is tried again. `false` ends the repeats.
    refetchInterval: ({ state }) =>
      isTemporary(state.error)
        ? EVERY_MS
        : !(state.data !== undefined && isFinal?.(state.data.value)) && everyMs,
    staleTime: isFixed ? 'static' : everyMs === false ? Number.POSITIVE_INFINITY : 500,
    placeholderData: keepsPrevious ? previous => previous : undefined,
  } as QueryObserverOptions<{ value: Data }>)
  const [observer] = useState(() => new QueryObserver(client, options))
  const [, render] = useReducer<number, void>(count => count + 1, 0)
  useLayoutEffect(() => observer.setOptions(options))
  useLayoutEffect(() => observer.subscribe(() => render()), [observer])
  const result = observer.trackResult(observer.getOptimisticResult(options))
  // The last error is kept here, because the library forgets the error of a query without data while it tries again.
  const [failed] = useState<{ hash?: string; error?: Error }>({})
  const { data, error, isPlaceholderData } = result
  // With `keepsPrevious`, `data` may be a placeholder: the result of the previous key. The kept error is replaced when
  // there is a new one, and cleared when this key has its own data or the key changes.
  const hasOwnData = data !== undefined && !isPlaceholderData
  if (error !== null || hasOwnData || failed.hash !== options.queryHash)
    Object.assign(failed, { hash: options.queryHash, error: error ?? undefined })
  // A placeholder is shown only until the request for the new key fails.
  const isLoaded = hasOwnData || (data !== undefined && failed.error === undefined)
  return useUnlessFrozen(options.queryHash, {
    data: isLoaded ? data?.value : undefined,
    isLoaded,
    isPrevious: isPlaceholderData,
    error: failed.error,
    refetch: () => void observer.refetch(),
  })
}

/** While the outcome of a request is unknown, returns the last result for the same input (unanswered.ts). */
function useUnlessFrozen<Data>(hash: string, query: Query<Data>): Query<Data> {
  const shown = useRef({ hash, query })
  const last = shown.current
  const isKept = isFrozen.value && last.hash === hash && last.query.isLoaded && !last.query.isPrevious
  if (!isKept) shown.current = { hash, query }
  return shown.current.query
}

/** An actor with the number that tells it from earlier and later actors with its key. */
export type Incarnated = Pick<ActorView, 'id'> & { readonly incarnation?: number | undefined }

export function useActor(address: string, enabled: boolean): Query<(ActorView & Incarnated) | undefined> {
  const load = async (signal: AbortSignal) => {
    const actor = await call('get', { address }, signal)
    if (actor === undefined) return undefined
    // Only a page of published events has the incarnation. This one is empty.
    const page = await call('published', { address, after: actor.seq, limit: 1 }, signal).catch(error =>
      // `authorize` may refuse a single verb.
      error.status === 403 ? undefined : Promise.reject(error),
    )
    return { ...actor, incarnation: page?.incarnation }
  }
  return useLoaded(['actor', address], load, { enabled })
}

/** Loads an actor's past, which never changes. The next actor with the same key has a past of its own. */
export function usePastOf<Data>(
  { id, incarnation }: Incarnated,
  what: string,
  load: (signal: AbortSignal) => Promise<Data>,
  enabled = true,
): Query<Data> {
  // `useChanges` repeats each query whose key has the address as a separate string, so the address is joined.
  return useLoaded([`${what} of ${id} ${incarnation}`], load, { everyMs: false, enabled })
}

/** Repeats the queries that are shown. */
export function refresh(): Promise<void> {
  return client.invalidateQueries()
}

export interface Action<Arguments extends unknown[]> {
  /** Resolves to whether it succeeded. While it runs, another call does nothing. */
  run(...given: Arguments): Promise<boolean>
  readonly isPending: boolean
  readonly error: Error | undefined
}

/** Runs something that changes the system, and then repeats the queries. */
export function useAction<Arguments extends unknown[]>(
  perform: (...given: Arguments) => Promise<unknown>,
): Action<Arguments> {
  const [state, setState] = useState<{ isPending: boolean; error?: Error }>({ isPending: false })
  const isRunning = useRef(false)
  return {
    isPending: state.isPending,
    error: state.error,
    async run(...given) {
      if (isRunning.current) return false
      isRunning.current = true
      setState({ isPending: true })
      try {
        await perform(...given)
        setState({ isPending: false })
        return true
      } catch (error) {
        setState({ isPending: false, error: error as Error })
        return false
      } finally {
        isRunning.current = false
        void refresh()
      }
    },
  }
}

/** A browser has six connections to a server for all its tabs, so a tab has one stream at most, and none while hidden. */
let stream: AbortController | undefined

/** Repeats the queries whose key contains the address as soon as that actor changes. Without the stream they are still polled. */
export function useChanges(address: string | undefined): void {
  useEffect(() => {
    if (address === undefined) return undefined
    let own: AbortController | undefined
    const connect = () => {
      stream?.abort()
      if (document.hidden) return
      own = stream = new AbortController()
      void follow(address, own.signal)
    }
    connect()
    document.addEventListener('visibilitychange', connect)
    return () => {
      document.removeEventListener('visibilitychange', connect)
      own?.abort()
    }
  }, [address])
}

/**
 * Repeats the actor's queries whenever its stream of changes delivers anything. The events themselves are not parsed.
 */
async function follow(address: string, signal: AbortSignal): Promise<void> {
  const pause = (ms: number) => new Promise(resolve => setTimeout(resolve, ms))
  const predicate = ({ queryHash }: { queryHash: string }) => queryHash.includes(JSON.stringify(address))
  while (!signal.aborted) {
    try {
      const response = await send('changes', { address }, signal)
      const reader = response.body!.getReader()
      while (!(await reader.read()).done && response.ok) {
        await client.invalidateQueries({ predicate }, { cancelRefetch: false })
        await pause(CHANGES_MS)
      }
    } catch {
      // The polled queries report what is wrong.
    }
    await pause(RECONNECT_MS)
  }
}
