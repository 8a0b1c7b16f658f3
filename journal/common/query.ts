/**
 * What the reads of all journal implementations share: matching and ordering for lists, paging of histories, and the
 * ids of dead letters.
 */
import { encodeToken, parentOf, typeOf } from '#actors/model/address.ts'
import { type Comparable, comparablesOf, matchesWhere } from '#actors/model/attributes.ts'
import type { RecordIndex } from '#actors/model/commit.ts'
import { attributeNamedBy } from '#actors/model/group-counts.ts'
import { isAmong } from '#actors/model/list.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import type { ActorCount, ListedActor, ListFilter, TimeSliced } from '#actors/ports/journal.ts'

export function matches(query: ListFilter, actor: ListedActor): boolean {
  if (query.type !== undefined && !actor.address.startsWith(`${encodeToken(query.type)}/`)) return false
  if (query.roots === true && parentOf(actor.address) !== undefined) return false
  if (!isAmong(query.status, actor.status)) return false
  if (query.version !== undefined && actor.version !== query.version) return false
  if (query.quarantined !== undefined && query.quarantined !== (actor.quarantined === true)) return false
  if (query.retrying !== undefined && query.retrying !== (actor.retrying === true)) return false
  if (query.tag !== undefined && !actor.tags.some(tag => isAmong(query.tag, tag))) return false
  if (query.idleSince !== undefined && actor.at > query.idleSince) return false
  if (query.prefix !== undefined && !hasKeyPrefix(actor.address, query.prefix)) return false
  // A comparison with undefined is false, so this passes if a bound is missing, or if the actor is listed without its
  // times.
  if (actor.startedAt! < query.startedFrom! || actor.startedAt! > query.startedUntil!) return false
  if (query.where !== undefined && !matchesWhere(query.where, actor.attributes)) return false
  return query.state === undefined || presentStates(actor, query).some(state => isAmong(query.state, state))
}

/** Returns the groups in which an actor counts. They are the values by which a filter on that field finds the actor. */
export function groupsOf(actor: ListedActor, groupBy: string, filter: ListFilter): Comparable[] {
  if (groupBy === 'state') return presentStates(actor, filter)
  if (groupBy === 'status' || groupBy === 'version') return [actor[groupBy]]
  return comparablesOf(actor.attributes, attributeNamedBy(groupBy)!)
}

function presentStates(
  { address, version, status, value }: ListedActor,
  { renamedStates }: ListFilter,
): string[] {
  const paths = statePaths(value)
  const renamed = status === 'active' ? renamedStates?.[`${typeOf(address)}@${version}`] : undefined
  return renamed === undefined
    ? paths
    : paths.map(path => (Object.hasOwn(renamed, path) ? renamed[path]! : path))
}

export function hasKeyPrefix(address: string, prefix: string): boolean {
  return address.startsWith(encodeToken(prefix), address.indexOf('/') + 1)
}

export function hasStartBounds({ startedFrom, startedUntil }: ListFilter): boolean {
  return startedFrom !== undefined || startedUntil !== undefined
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
export function runToCompletion<Result>(slices: TimeSliced<Result>): Result {
  for (;;) {
    const slice = slices.next()
    if (slice.done === true) return slice.value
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

/** Collects one page of history. The entry limit is strict; the byte limit may be exceeded by the last entry. */
export class EntryPage<Entry> {
  readonly entries: Entry[] = []
  readonly #limit: number
  #bytesLeft: number

  constructor(limit: number, bytesMax: number) {
    this.#limit = limit
    this.#bytesLeft = bytesMax
  }

  get isFull(): boolean {
    return this.entries.length >= this.#limit || (this.#bytesLeft <= 0 && this.entries.length > 0)
  }

  add(entry: Entry, bytes: number): void {
    this.entries.push(entry)
    this.#bytesLeft -= bytes
  }
}

const COMMIT_DIGITS = 12
const ORDINAL_DIGITS = 4

export interface DeadLetterLocation {
  /** Commit number, from 1; 0 for letters that were materialized before ids existed. */
  readonly commit: number
  readonly ordinal: number
}

/**
 * A dead letter's id: the number of its commit and its index there. Zero-padded, so ids sort in creation order. Derived
 * only from commits, so all replicas agree on it.
 */
export function letterId({ commit, ordinal }: DeadLetterLocation): string {
  return `${String(commit).padStart(COMMIT_DIGITS, '0')}-${String(ordinal).padStart(ORDINAL_DIGITS, '0')}`
}

/** Undefined for a malformed id. */
export function deadLetterLocation(id: string): DeadLetterLocation | undefined {
  const [, commit, ordinal] = /^(\d+)-(\d+)$/.exec(id) ?? []
  if (commit === undefined || ordinal === undefined) return undefined
  const location = { commit: Number(commit), ordinal: Number(ordinal) }
  return letterId(location) === id ? location : undefined
}
