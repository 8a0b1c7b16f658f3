/** The hook for a list screen: one page of `perdure/client` at a time. */

import { useEffect, useReducer, useState } from 'react'
import type { PerdureError } from '#actors/errors/errors.ts'
import type { Page, Selection } from '#runtime/core/handle/query-types.ts'
import type { Connection } from './connection.ts'
import type {
  ActorIn,
  SelectedRow,
  SelectorIn,
  TypeIn,
  WebClient,
  WebDefinitions,
  WebQuery,
  WebRow,
} from './types.ts'
import { type Fields, tagged } from './values.ts'

/** What `usePage` returns. */
export interface UsedPage<Row> {
  /** The rows of the page. They are undefined until it has arrived, and whenever `error` is set. */
  readonly rows: readonly Row[] | undefined
  /** Why the page could not be read. */
  readonly error: PerdureError | undefined
  /** The cursor of the next page, for a link. */
  readonly cursor: string | undefined
  /** Turns to the next page. It is undefined on the last page, and until the page has arrived. */
  readonly next: (() => void) | undefined
  /** Turns back to the page before. It is undefined on the page with which the hook has begun. */
  readonly previous: (() => void) | undefined
  /** Reads the same page again, as after an action on one of its rows. The rows stay meanwhile. */
  reload(): void
}

interface Loaded {
  /** Says whose page this is, so that no render shows the rows of another query. */
  readonly client: object
  readonly key: string
  readonly page?: Page<unknown>
  readonly error?: PerdureError
}

/**
 * A React hook that returns one page of a list, and functions that turn the page. You may create the query anew in each
 * render, but the client must stay the same object. A changed query begins at its first page, or at its `cursor`. The
 * page is not live, and no request is made during server rendering.
 * @example
 * const { rows, next, previous } = usePage(client, 'order', { order: 'newest', select: 'amount' })
 */
export function usePage<
  Actors extends WebDefinitions,
  Type extends TypeIn<Actors>,
  K extends SelectorIn<ActorIn<Actors, Type>>,
  State extends string = string,
>(
  client: WebClient<Actors>,
  type: Type,
  query: WebQuery<ActorIn<Actors, Type>, State> & Selection<ActorIn<Actors, Type>['selectors'], K>,
): UsedPage<SelectedRow<ActorIn<Actors, Type>, K>>
export function usePage<
  Actors extends WebDefinitions,
  Type extends TypeIn<Actors>,
  State extends string = string,
>(
  client: WebClient<Actors>,
  type: Type,
  query?: WebQuery<ActorIn<Actors, Type>, State>,
): UsedPage<WebRow<ActorIn<Actors, Type>>>
export function usePage(given: object, type: string, options: object = {}): UsedPage<unknown> {
  const client = given as {
    connection: Connection
    page(type: string, query: Fields): Promise<Page<unknown>>
  }
  const { signal: _, argument, ...query } = options as Fields
  const [logins, addLogin] = useReducer((count: number) => count + 1, 0)
  const [reloads, reload] = useReducer((count: number) => count + 1, 0)
  const list = JSON.stringify([logins, type, query, tagged(argument)])
  // The cursors that have led to this page. They are forgotten when the query changes.
  const [turned, setTurned] = useState({ list, cursors: [] as string[] })
  if (turned.list !== list) setTurned({ list, cursors: [] })
  const { cursors } = turned
  const key = JSON.stringify([list, cursors])
  const [loaded, setLoaded] = useState<Loaded>()
  useEffect(() => {
    client.connection.onReconnect.add(addLogin)
    return () => void client.connection.onReconnect.delete(addLogin)
  }, [client])
  useEffect(() => {
    const request = new AbortController()
    const { signal } = request
    const show = (outcome: object) => signal.aborted || setLoaded({ client, key, ...outcome })
    client.page(type, { ...query, argument, cursor: cursors.at(-1) ?? query.cursor, signal }).then(
      page => show({ page }),
      error => show({ error }),
    )
    return () => request.abort()
  }, [client, key, reloads])
  const { page, error } = loaded?.key === key && loaded.client === client ? loaded : {}
  const cursor = page?.cursor
  return {
    rows: page?.rows,
    error,
    cursor,
    next: cursor === undefined ? undefined : () => setTurned({ list, cursors: [...cursors, cursor] }),
    previous: cursors.length === 0 ? undefined : () => setTurned({ list, cursors: cursors.slice(0, -1) }),
    reload: () => reload(),
  }
}
