/**
 * Joins several responses into one full page. An owner cuts each response at its own `pageRowsMax`, so a short response
 * does not mean that the list has ended.
 */
import { rowPositionOf } from '../model/list.ts'
import type { Api, Input } from './contract.ts'
import type { ListedView } from './views.ts'

/**
 * Reads until it has `limit` rows or there are no more. A request without a `limit` is made only once. A row that comes
 * twice, because it has moved between two requests, is kept once.
 * @param positionAfter returns the `after` of the request that continues behind a row
 */
export async function filledPage<Request extends Pick<Input<'list'>, 'after' | 'limit'>, Row>(
  read: (request: Request) => Promise<readonly Row[]>,
  request: Request,
  idOf: (row: Row) => string,
  positionAfter = idOf,
): Promise<readonly Row[]> {
  const { limit = 0 } = request
  const rows = new Map<string, Row>()
  for (let page = await read(request); ;) {
    const known = rows.size
    for (const row of page) if (!rows.has(idOf(row))) rows.set(idOf(row), row)
    const last = page.at(-1)
    // A page without a new row ends the loop too, so that a server that repeats itself is not asked forever.
    if (last === undefined || rows.size === known || rows.size >= limit)
      return [...rows.values()].slice(0, request.limit)
    page = await read({ ...request, after: positionAfter(last) })
  }
}

export function filledList(
  list: (query: Input<'list'>) => ReturnType<Api['list']>,
  query: Input<'list'>,
): Promise<readonly ListedView[]> {
  return filledPage<Input<'list'>, ListedView>(
    list,
    query,
    ({ id }) => id,
    last => rowPositionOf(last, query),
  )
}

/** Returns the `after` of the page that follows this member of a problem. */
export function positionOf({ address, letter }: { address: string; letter?: string | undefined }): string {
  return letter ? `${address},${letter}` : address
}
