/** The public types of lists, pages and counts. */

import type { AnyActorLogic, Snapshot, SnapshotFrom } from 'xstate'
import type { WhereOf } from '#actors/model/attributes.ts'
import type { Duration } from '#actors/options/duration.ts'
import type { ArgumentOf, StatePath, ValueOf } from './types.ts'

export interface ListOptions<State extends string = string> {
  /**
   * A state's path `a.b`, which also matches the states below it, or a list of which one must match. A state that no
   * listed version and no stored actor has is refused.
   */
  readonly state?: State | readonly State[]
  /** A tag that the state must have, or a list of which it must have one. */
  readonly tag?: string | readonly string[]
  /** The status that the actor must have, or a list of which it must have one. */
  readonly status?: Snapshot<unknown>['status'] | readonly Snapshot<unknown>['status'][]
  /** The version that the actor must run. */
  readonly version?: string
  /** Selects actors by whether one of their activities has failed and waits for its next attempt. */
  readonly retrying?: boolean
  /** Only actors without a new entry for at least this long. */
  readonly idleMs?: Duration
  /** What the key begins with. */
  readonly prefix?: string
  /** Only actors that started at least this long ago. */
  readonly olderThanMs?: Duration
  /** Only actors that started at most this long ago. */
  readonly newerThanMs?: Duration
  /** The maximum number of actors to list. */
  readonly limit?: number
}

/** The query of a list, with conditions on the definition's search attributes. */
export interface Query<Found = Record<never, never>, State extends string = string>
  extends ListOptions<State> {
  /**
   * Conditions on attributes, all of which must hold. For each attribute, give the value that it must equal, or an
   * object with any of `{ gt, gte, lt, lte, in }`. An attribute that is a list matches if one of its values does.
   */
  readonly where?: [keyof Found] extends [never] ? never : WhereOf<Found>
  /**
   * The attribute that orders a list, with `-` for descending. Actors without it are left out, and it must not be a
   * list. Default: the key.
   */
  readonly orderBy?: `${'' | '-'}${keyof Found & string}`
  /**
   * An alternative to `orderBy`. `newest` and `oldest` order the list by start time. `longest` begins with the actors
   * that have been in their current state for the longest time.
   */
  readonly order?: 'newest' | 'oldest' | 'longest'
  /**
   * Makes the search fail with `Unavailable` while the index is being built, and if a version has stored actors of
   * which none has an attribute that the query names. The search can still miss actors, so use `mentions` for an
   * erasure.
   * Default: false.
   */
  readonly complete?: boolean
}

/** The query of one page of a list. */
export interface PageQuery<Found = Record<never, never>, State extends string = string>
  extends Query<Found, State> {
  /** The `cursor` of the previous page, whose conditions and order must be the same. Default: the first page. */
  readonly cursor?: string | null | undefined
  /** The maximum number of rows, up to the limit `pageRowsMax`. Default: 50. */
  readonly limit?: number
}

/** One page of a list. */
export interface Page<Row> {
  /** The actors on this page, in the order of the list. */
  readonly rows: readonly Row[]
  /** Gives the next page, and is safe to put into a URL. The last page has none. */
  readonly cursor?: string
}

/** What a count can be grouped by. */
export type GroupBy<Found = Record<never, never>> =
  'state' | 'status' | 'version' | `attributes.${keyof Found & string}`

/**
 * The state of a query. A literal must be a state of the logic. A `string`, as from a URL, is checked when the query
 * runs.
 */
export type KnownState<Given extends string, L extends AnyActorLogic> = string extends Given
  ? Given
  : Given extends StateOf<L>
    ? Given
    : StateOf<L>

type StateOf<L extends AnyActorLogic> =
  unknown extends ValueOf<SnapshotFrom<L>> ? string : StatePath<ValueOf<SnapshotFrom<L>>> | 'done'

export type SelectedBy<Selector> = Selector extends (...args: never[]) => infer Value ? Value : never

/** A selector's name, and its argument if it takes one. */
export type Selection<S, K extends keyof S> = { readonly select: K } & ([] extends ArgumentOf<S[K]>
  ? { readonly argument?: ArgumentOf<S[K]>[number] }
  : { readonly argument: ArgumentOf<S[K]>[number] })

/** One actor in a list. */
export interface Listed<Found = Record<never, never>> {
  /** Type and key, percent-encoded: `order/b%2E11`. */
  readonly id: string
  /** The key as it was given, for `client.actor`: `b.11`. */
  readonly key: string
  /** The version that it runs. */
  readonly version: string
  /** Its state value. */
  readonly value: unknown
  /** The number of its last history entry. */
  readonly seq: number
  /** When it started, in ms since 1970. */
  readonly startedAt?: number
  /** When `value` last changed, in ms since 1970. */
  readonly enteredAt?: number
  /** What the definition's `attributes` returned. */
  readonly attributes: Found
}
