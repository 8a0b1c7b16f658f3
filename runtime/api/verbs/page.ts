/**
 * The verb `page`: a list with a cursor, and with a selector's answer for each row. It is made of the verbs `list` and
 * `selectWith` of a whole runtime or cluster, so no shard knows of cursors.
 *
 * A cursor holds the position of the page's last row (actors/model/list.ts), a hash of the query, and the time of the
 * first page. It names no shard and no process, and so outlasts restarts and failovers. It needs no signature, because
 * the conditions come with each request: a forged cursor can only begin the same list at another place, and widen
 * `newerThanMs` by `READING_MS_MAX`.
 */

import { hash } from 'node:crypto'
import type { Api, Input } from '#actors/contract/contract.ts'
import type { ListedView, PageView } from '#actors/contract/views.ts'
import { InvalidEventError, PerdureError } from '#actors/errors/errors.ts'
import { withComparableTimes } from '#actors/model/attributes.ts'
import { rowPositionOf } from '#actors/model/list.ts'
import { defined } from '#actors/util/defined.ts'
import { valuesOf } from '#actors/util/one-or-more.ts'

const ROWS_DEFAULT = 50
/** A program may use `newerThanMs` to hide old actors, so an old or forged cursor must not lift that condition. */
const READING_MS_MAX = 3_600_000

type Query = Omit<Input<'page'>, 'cursor' | 'limit' | 'select' | 'argument'>

export interface PageDeps {
  readonly api: Pick<Api, 'list' | 'selectWith'>
  readonly now: number
  /** The most rows that `api.list` returns. It returns fewer than that only at the end of a list. */
  readonly rowsMax: number
}

/** @throws InvalidEventError for a malformed cursor, or that of another query; and as `list` and `selectWith` */
export async function pageOf(
  { cursor, limit = ROWS_DEFAULT, select, argument, ...query }: Input<'page'>,
  { api, now, rowsMax }: PageDeps,
): Promise<PageView> {
  const name = hashOf(query)
  const { after, beganAt = now } = cursor ? readCursor(cursor, name) : {}
  // The age counts from the first page, or the oldest actors would drop out before their page is read.
  const readingMs = Math.min(Math.max(0, Math.ceil(now - beganAt)), READING_MS_MAX)
  const newerThanMs = query.newerThanMs && Math.min(query.newerThanMs + readingMs, Number.MAX_SAFE_INTEGER)
  // One row beyond the limit shows whether there is a next page.
  const asked = Math.min(limit + 1, rowsMax)
  const found = await api.list({ ...query, ...defined({ after, newerThanMs }), limit: asked })
  const rows = found.slice(0, limit)
  const next = found.length === asked ? [name, beganAt, rowPositionOf(rows.at(-1)!, query)] : undefined
  return {
    rows: select === undefined ? rows : await withSelected(rows, { selector: select, argument }, api),
    ...(next && { cursor: Buffer.from(JSON.stringify(next)).toString('base64url') }),
  }
}

async function withSelected(
  rows: readonly ListedView[],
  selection: Omit<Input<'selectWith'>, 'address'>,
  api: PageDeps['api'],
): Promise<PageView['rows']> {
  const answered = rows.map(async row => {
    try {
      return [{ ...row, selected: await api.selectWith({ address: row.id, ...selection }) }]
    } catch (error) {
      // The actor has been removed since it was listed.
      if (error instanceof PerdureError && error.code === 'NotFound' && error.actorId === row.id) return []
      throw error
    }
  })
  return (await Promise.all(answered)).flat()
}

/** Equal queries get the same hash, in whatever order and over whatever transport their fields and values come. */
function hashOf({ state, tag, status, where, ...others }: Query): string {
  const choices = [state, tag, status].map(given => [...new Set(valuesOf(given))].sort())
  const text = JSON.stringify([choices, withComparableTimes(where ?? {}), others], (_, part: unknown) =>
    typeof part === 'object' && part !== null && !Array.isArray(part)
      ? Object.fromEntries(Object.entries(part).sort(([a], [b]) => (a < b ? -1 : 1)))
      : part,
  )
  return hash('sha256', text, 'base64url').slice(0, 12)
}

function readCursor(cursor: string, queryHash: string): { after?: string; beganAt?: number } {
  let parts: unknown
  try {
    parts = JSON.parse(Buffer.from(cursor, 'base64url').toString())
  } catch {
    // Refused below.
  }
  const [name, beganAt, after] = Array.isArray(parts) ? parts : []
  if (!Number.isFinite(beganAt) || typeof after !== 'string')
    throw new InvalidEventError("'cursor'", 'the cursor of a page', 'another text')
  if (name !== queryHash)
    throw new InvalidEventError(
      "'cursor'",
      'a cursor of this query',
      'one of another query: after a change of the conditions or the order, begin without a cursor',
    )
  return { after, beganAt }
}
