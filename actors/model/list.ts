/**
 * Filters and order of lists of actors, and the position after which the next page begins. Without `orderBy` order and position are by address. With it, actors are in the
 * order of that attribute (`-name`: descending; numbers and booleans before strings), then by address; a position is `<address>,<value as JSON>`.
 */

import { InvalidEventError } from '../errors/errors.js'
import type { Address } from './address.js'
import { type Attributes, comparable, compareStrings, type Where } from './attributes.js'

export interface SortKey {
  readonly address: Address
  readonly value: number | string
}

interface Sortable {
  readonly address: Address
  readonly attributes?: Attributes | undefined
}

export class AttributeOrder {
  readonly attribute: string
  readonly isDescending: boolean
  readonly after: SortKey | undefined

  /** @throws InvalidEventError */
  constructor(orderBy: string, after?: string) {
    this.isDescending = orderBy.startsWith('-')
    this.attribute = this.isDescending ? orderBy.slice(1) : orderBy
    this.after = after === undefined ? undefined : readPosition(after)
  }

  /** Undefined for an actor without the attribute, which is not listed. */
  keyOf({ address, attributes = {} }: Sortable): SortKey | undefined {
    if (!Object.hasOwn(attributes, this.attribute)) return undefined
    const value = comparable(attributes[this.attribute]!)
    return { address, value: typeof value === 'string' ? value : Number(value) }
  }

  compareValues(one: SortKey['value'], other: SortKey['value']): number {
    const [a, b] = this.isDescending ? [other, one] : [one, other]
    if (typeof a === 'string') return typeof b === 'string' ? compareStrings(a, b) : 1
    return typeof b === 'string' ? -1 : a - b
  }

  compare(one: SortKey, other: SortKey): number {
    return this.compareValues(one.value, other.value) || compareStrings(one.address, other.address)
  }

  isAfterPosition(key: SortKey): boolean {
    return this.after === undefined || this.compare(key, this.after) > 0
  }

  /** The first `limit` actors after the position. */
  page<Actor extends Sortable>(actors: Iterable<Actor>, limit: number): Actor[] {
    const keyed = [...actors].flatMap(actor => {
      const key = this.keyOf(actor)
      return key !== undefined && this.isAfterPosition(key) ? { actor, key } : []
    })
    keyed.sort((one, other) => this.compare(one.key, other.key))
    return keyed.slice(0, limit).map(({ actor }) => actor)
  }
}

/** The `after` of the page that follows this actor. */
export function positionOf(actor: Sortable, orderBy: string | undefined): string {
  if (orderBy === undefined) return actor.address
  return `${actor.address},${JSON.stringify(new AttributeOrder(orderBy).keyOf(actor)?.value)}`
}

function readPosition(position: string): SortKey {
  const comma = position.indexOf(',')
  let value: unknown
  try {
    value = JSON.parse(position.slice(comma + 1))
  } catch {
    // Refused below.
  }
  if (comma === -1 || value === undefined || typeof value === 'object')
    throw new InvalidEventError(
      "'after'",
      "the address and sort value of the last actor of a page, as in 'order/o-1,250'",
      `'${position}'`,
    )
  return { address: position.slice(0, comma), value: typeof value === 'string' ? value : Number(value) }
}

/** Selects actors: for lists and counts, and as the condition of a command. */
export interface ListFilter {
  /** Leave out children. */
  readonly roots?: boolean
  readonly type?: string
  /** A state's path `a.b`; also matches states below it. */
  readonly state?: string
  readonly tag?: string
  readonly status?: 'active' | 'done' | 'error' | 'stopped'
  readonly version?: string
  /** Only quarantined actors, or only others. */
  readonly quarantined?: boolean
  /** Only actors with an activity that failed and will be retried, or only others. */
  readonly retrying?: boolean
  /** Last entry at or before that time, in ms since 1970. */
  readonly idleSince?: number
  readonly where?: Where
}
