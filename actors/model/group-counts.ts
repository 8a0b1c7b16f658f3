/** Counts of actors by their state, status or version, or by the values of an attribute. */

import { InvalidEventError } from '../errors/errors.ts'
import { type Comparable, compareValues } from './attributes.ts'

/** The number of actors that have one value. */
export interface GroupCount<Value = Comparable> {
  /** The path of a state, a status, a version, or a value of the attribute. A date is given as its ISO string. */
  readonly value: Value
  /** How many of the matching actors have that value. */
  readonly count: number
}

const GROUPED_FIELDS: readonly string[] = ['state', 'status', 'version']
const ATTRIBUTE_PATH = 'attributes.'

/** Returns `region` for `attributes.region`, and undefined for a field such as `state`. */
export function attributeNamedBy(field: string): string | undefined {
  return field.startsWith(ATTRIBUTE_PATH) ? field.slice(ATTRIBUTE_PATH.length) : undefined
}

export function fieldOfAttribute(name: string): string {
  return ATTRIBUTE_PATH + name
}

export const A_GROUPED_FIELD = "'state', 'status', 'version', or an attribute as in 'attributes.region'"

export function isGroupedField(field: unknown): field is string {
  return typeof field === 'string' && (GROUPED_FIELDS.includes(field) || field.startsWith(ATTRIBUTE_PATH))
}

export class GroupCounts {
  readonly #counts = new Map<Comparable, number>()
  readonly #groupsMax: number

  constructor(groupsMax: number) {
    this.#groupsMax = groupsMax
  }

  /**
   * Counts `count` actors that have these values. A value that is there twice counts once.
   * @throws InvalidEventError as soon as there are too many groups
   */
  add(values: readonly Comparable[], count = 1): void {
    if (count === 0) return
    for (const value of new Set(values)) this.#counts.set(value, (this.#counts.get(value) ?? 0) + count)
    if (this.#counts.size > this.#groupsMax)
      throw new InvalidEventError("'groupBy'", `at most ${this.#groupsMax} groups`, 'more: narrow the query')
  }

  /** The groups in the order of their values. */
  list(): GroupCount[] {
    const groups = Array.from(this.#counts, ([value, count]) => ({ value, count }))
    return groups.sort((a, b) => compareValues(a.value, b.value))
  }
}
