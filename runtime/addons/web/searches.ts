/** Pages and counts over `fetch`. */

import { InvalidOptionError } from '#actors/errors/errors.ts'
import { toMs } from '#actors/options/duration.ts'
import type { Wait } from '#runtime/core/handle/types.ts'
import { type Connection, repeated, type WebRequest } from './connection.ts'
import { within } from './deadline.ts'
import { problemOfOptions } from './options.ts'
import { type Fields, tagged } from './values.ts'

const SHARED =
  'state, tag, status, version, retrying, idleMs, prefix, olderThanMs, newerThanMs, where, order, orderBy, timeoutMs, signal'

export async function readPage(connection: Connection, type: string, given: Fields = {}): Promise<Fields> {
  assertQuery('page', 'cursor, limit, select, argument', type, given)
  const { argument, cursor, ...query } = given
  const body = JSON.stringify(argument === undefined ? {} : tagged({ argument }))
  const reply = await read(
    connection,
    { path: '/actors/page', body },
    { ...query, type, cursor: cursor ?? undefined },
  )
  const rows = (reply.rows as Fields[]).map(({ temporalAttributes, ...row }) => ({
    ...row,
    attributes: { ...(row.attributes as Fields), ...(temporalAttributes as Fields) },
  }))
  return reply.cursor === undefined ? { rows } : { rows, cursor: reply.cursor }
}

export async function readCount(connection: Connection, type: string, given: Fields = {}): Promise<unknown> {
  assertQuery('count', 'groupBy', type, given)
  const { order: _, orderBy: __, ...query } = given
  const path = query.groupBy === undefined ? '/actors/count' : '/actors/counts'
  const { count, groups } = await read(connection, { path }, { ...query, type })
  return groups ?? count
}

function assertQuery(method: string, names: string, type: string, query: Fields): void {
  const problem =
    problemOfOptions(method, `${SHARED}, ${names}`, query) ??
    // A URL cannot tell an empty list from a missing condition, which matches all actors.
    (Object.entries(query).some(
      ([name, value]) => name !== 'argument' && Array.isArray(value) && value.length === 0,
    ) &&
      `${method} takes no empty list`)
  if (problem) throw new InvalidOptionError(type, problem, {})
}

function read(
  connection: Connection,
  route: WebRequest,
  { timeoutMs, signal, where, ...given }: Fields,
): Promise<Fields> {
  const query: Record<string, unknown> = { ...given, where: where && JSON.stringify(where, comparable) }
  for (const age of ['idleMs', 'olderThanMs', 'newerThanMs'])
    query[age] &&= Math.round(toMs(query[age]) as number)
  const request = { ...route, query }
  const wait = { timeoutMs: timeoutMs ?? connection.timeoutMs, signal } as Wait
  return within(String(given.type), wait, async deadline =>
    connection.revive(await repeated(deadline, () => connection.json(request, deadline.signal)), request),
  )
}

/**
 * Writes a part of `where`. An undefined value must not vanish with its condition, so the server gets a null to refuse.
 */
function comparable(this: Fields, name: string, json: unknown): unknown {
  const ms = (this[name] as Partial<Temporal.Instant> | undefined)?.epochMilliseconds
  return typeof ms === 'number' ? new Date(ms).toISOString() : (json ?? null)
}
