/**
 * Merges partial counts by state, and partial suggestions, from a journal's tables and memtables or from a
 * cluster's shards.
 */

import { encodeToken } from './address.ts'
import { type Comparable, compareStrings, compareValues } from './attributes.ts'

export interface StatesQuery {
  readonly type?: string
  readonly version?: string
  /** Also counts by tag, as the state `#tag`. */
  readonly withTags?: boolean
}

export interface StateTotal {
  readonly state: string
  readonly count: number
  readonly active: number
  /** The earliest `enteredAt` of the active actors. */
  readonly oldestAt?: number
  /** `retrying` and `failed` are omitted when they are 0. */
  readonly retrying?: number
  readonly failed?: number
}

/** Sums counts by state. A negative count subtracts actors. */
export class StateTotals {
  readonly #totals = new Map<string, Record<Exclude<keyof StateTotal, 'state'>, number>>()

  add(states: readonly string[], part: Omit<StateTotal, 'state'>): void {
    for (const state of states) {
      const total = this.#totals.get(state) ?? {
        count: 0,
        active: 0,
        retrying: 0,
        failed: 0,
        oldestAt: Number.POSITIVE_INFINITY,
      }
      total.count += part.count
      total.active += part.active
      total.retrying += part.retrying ?? 0
      total.failed += part.failed ?? 0
      total.oldestAt = Math.min(total.oldestAt, part.oldestAt ?? Number.POSITIVE_INFINITY)
      this.#totals.set(state, total)
    }
  }

  /** The states that have actors, in the order of their paths. */
  list(): StateTotal[] {
    return [...this.#totals]
      .filter(([, { count }]) => count > 0)
      .sort(([a], [b]) => compareStrings(a, b))
      .map(([state, { oldestAt, retrying, failed, ...counts }]) => ({
        state,
        ...counts,
        ...(retrying > 0 && { retrying }),
        ...(failed > 0 && { failed }),
        ...(Number.isFinite(oldestAt) && { oldestAt }),
      }))
  }
}

export interface SuggestionQuery {
  readonly type: string
  /** The attribute whose values are suggested. Without it, attribute names and actor keys are suggested. */
  readonly attribute?: string | undefined
  readonly prefix: string
  readonly limit: number
}

export interface Suggested {
  readonly attributes: readonly string[]
  readonly keys: readonly string[]
  readonly values: readonly Comparable[]
}

export const SUGGESTIONS_DEFAULT = 20

/** The first `limit` of each list, without duplicates, in the order of lists of actors. */
export function joinedSuggestions(parts: readonly Partial<Suggested>[], limit: number): Suggested {
  const first = <Item>(items: Item[], compare: (a: Item, b: Item) => number): Item[] =>
    [...new Set(items)].sort(compare).slice(0, limit)
  const keys = parts.flatMap(part => part.keys ?? [])
  const values = parts.flatMap(part => part.values ?? [])
  const attributes = parts.flatMap(part => part.attributes ?? [])
  return {
    attributes: first(attributes, compareStrings),
    // Lists of actors are sorted by address, and an address has its key in encoded form.
    keys: first(keys, (a, b) => compareStrings(encodeToken(a), encodeToken(b))),
    values: first(values, compareValues),
  }
}
