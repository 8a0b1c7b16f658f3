/** Matching and ordering for list queries, shared by all journal implementations. */
import { encodeToken, parentOf } from '../actors/address.js'
import { matchesWhere } from '../actors/attributes.js'
import type { RecordIndex } from '../actors/commit.js'
import type { ActorCount, ListedActor, ListFilter, Shares } from '../actors/journal.js'
import type { ActorRecord } from '../actors/record.js'

export function matches(query: ListFilter, actor: ListedActor): boolean {
  if (query.type !== undefined && !actor.address.startsWith(`${encodeToken(query.type)}/`)) return false
  if (query.roots === true && parentOf(actor.address) !== undefined) return false
  if (query.status !== undefined && actor.status !== query.status) return false
  if (query.version !== undefined && actor.version !== query.version) return false
  if (query.quarantined !== undefined && query.quarantined !== (actor.quarantined === true)) return false
  if (query.retrying !== undefined && query.retrying !== (actor.retrying === true)) return false
  if (query.tag !== undefined && !actor.tags.includes(query.tag)) return false
  if (query.idleSince !== undefined && actor.at > query.idleSince) return false
  if (query.where !== undefined && !matchesWhere(query.where, actor.attributes)) return false
  return query.state === undefined || statePaths(actor.value).includes(query.state)
}

export function listedActor(
  { address, status, version, seq, at }: Pick<ActorRecord, 'address' | 'status' | 'version' | 'seq' | 'at'>,
  { value, tags, quarantined, retrying, attributes }: RecordIndex,
): ListedActor {
  const actor = { address, value, tags, status, version, seq, at }
  if (quarantined === undefined && retrying === undefined && attributes === undefined) return actor
  return {
    ...actor,
    ...(quarantined && { quarantined }),
    ...(retrying && { retrying }),
    ...(attributes && { attributes }),
  }
}

/** Runs an incremental query to completion, synchronously. */
export function atOnce<Result>(shares: Shares<Result>): Result {
  for (;;) {
    const share = shares.next()
    if (share.done === true) return share.value
  }
}

/** Every state a value is in, as paths: `{ a: { b: 'c' } }` is in `a`, `a.b` and `a.b.c`. */
export function statePaths(value: unknown): string[] {
  if (typeof value === 'string') return [value]
  if (typeof value !== 'object' || value === null) return []
  return Object.entries(value).flatMap(([key, below]) => [
    key,
    ...statePaths(below).map(path => `${key}.${path}`),
  ])
}

/** Compares UTF-16 units. Addresses are ASCII, so this is also SQLite's byte order. */
export function byAddress(a: { readonly address: string }, b: { readonly address: string }): number {
  return compare(a.address, b.address)
}

type Kind = Pick<ActorCount, 'type' | 'version' | 'status'>

/** Orders by type, version and status, like the SQL index. */
export function byKind(a: Kind, b: Kind): number {
  return (
    compare(encodeToken(a.type), encodeToken(b.type)) ||
    compare(a.version, b.version) ||
    compare(a.status, b.status)
  )
}

function compare(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0
}
