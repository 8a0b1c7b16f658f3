/**
 * Lists active actors in pages, sorted by a numeric attribute. A page begins after a cursor, which names the last row
 * of the page before. Unlike a number of rows to skip, a cursor stays right while the staff closes earlier cases.
 */
import { HTTPException } from 'hono/http-exception'
import type { Client } from 'perdure'
import type { CaseKind, sincePrefix } from '../../actors/common/cases.ts'
import { requestApi } from '../http/api.ts'

/** With `-` in front, the largest value comes first. */
export type OrderBy = `${'' | '-'}${SortKey}`

type SortKey = 'caseSince' | 'reviewEuros' | `${typeof sincePrefix}${CaseKind}`

export interface Row {
  /** The actor's address, such as `order/o-1`. */
  readonly id: string
  readonly key: string
  readonly attributes: { readonly [Key in SortKey]?: number }
}

interface RowQuery {
  readonly type: string
  readonly tag?: string
  readonly where: object
  readonly orderBy: OrderBy
  readonly after: string | undefined
  readonly limit: number
}

/** Asks the HTTP API, since `client.list` takes no cursor. */
export async function listRows<Found extends Row>(client: Client, query: RowQuery): Promise<Found[]> {
  const { type, tag, where, orderBy, after, limit } = query
  const search = new URLSearchParams({
    type,
    status: 'active',
    where: JSON.stringify(where),
    orderBy,
    limit: String(limit),
    ...(tag && { tag }),
    ...(after && { after }),
  })
  return (await requestApi<{ actors: Found[] }>(client, 'staff', `/actors?${search}`)).actors
}

function sortValueOf({ attributes }: Row, orderBy: OrderBy): number {
  return attributes[orderBy.replace('-', '') as SortKey]!
}

/**
 * Merges the rows of several types in the API's order, where the address breaks a tie. So one cursor fits all types.
 */
export function mergeRows<Found extends Row>(lists: readonly Found[][], orderBy: OrderBy): Found[] {
  const direction = orderBy.startsWith('-') ? -1 : 1
  const compareValues = (a: Row, b: Row) => direction * (sortValueOf(a, orderBy) - sortValueOf(b, orderBy))
  return lists.flat().sort((a, b) => compareValues(a, b) || (a.id < b.id ? -1 : 1))
}

/** Returns the cursor of the page that follows this row. */
export function cursorAfter(row: Row, orderBy: OrderBy): string {
  return `${row.id},${sortValueOf(row, orderBy)}`
}

/** Reads the cursor in a page's URL. The first page has none. */
export function readCursor(text: string | undefined): string | undefined {
  if (!text) return undefined
  if (/^[\w%~:/-]+,-?\d+(\.\d+)?(e[+-]\d+)?$/.test(text)) return text
  throw new HTTPException(400, { message: 'The link to this page is damaged. Begin with all open cases.' })
}

/** Names a page by an order and the name of one of its signals, so that no signal's value is in a URL. */
export interface SignalView {
  readonly id: string
  readonly signal: string
  /** The cursor of the page. The first page has none. */
  readonly after?: string | undefined
}

export function signalViewQuery({ id, signal, after }: SignalView): URLSearchParams {
  return new URLSearchParams({ id, signal, ...(after && { after }) })
}
