/**
 * References to a machine's children while XState computes a step, and their replacement within values.
 * A reference is an address without a running actor, and is stored as a plain `Reference`.
 */

import { limits } from '#actors/limits/limits.ts'
import {
  type Address,
  childAddress,
  childIdOf,
  type InstanceId,
  parentOf,
  Reference,
} from '#actors/model/address.ts'
import { BoundedMap } from '#actors/util/bounded-map.ts'
import { prototypeHere, withoutInherited } from '#actors/util/objects.ts'

/** Entries of a cache of strings derived from the ids of children and invocations. */
export const CACHED_CHILD_IDS_MAX = 4_096

/** A child of the machine, with the id that the machine uses. */
export class ChildReference extends Reference {
  readonly #id: string
  /** The name of its logic among the machine's sources; undefined when the child has ended. */
  readonly src: string | undefined

  constructor(parent: Address, id: string, src: string | undefined, instance?: InstanceId) {
    super(childAddressOf(parent, id), instance)
    this.#id = id
    this.src = src
  }

  override get id(): string {
    return this.#id
  }

  /** @throws Error always: an actor cannot read the state of another one. */
  getSnapshot(): never {
    throw new Error(
      `${this.address} keeps its own state: use onSnapshot, or let it send what others need to know`,
    )
  }
}

/** Cached address suffixes of child ids, since the same ids are used again and again. */
const suffixes = new BoundedMap<string, string>(CACHED_CHILD_IDS_MAX)

/**
 * As `childAddress`, but checks each id only once.
 * @throws InvalidKeyError for an invalid id.
 */
export function childAddressOf(parent: Address, id: string): Address {
  return parent + (suffixes.get(id) ?? suffixes.keep(id, childAddress('', id)))
}

/** The id of a child of `parent`; undefined when the reference names another actor. */
export function childIdUnder(parent: Address, reference: Reference): string | undefined {
  if (parentOf(reference.address) !== parent) return undefined
  return childIdOf(reference.address)
}

/** Returns the replacement for a value; undefined to keep it. */
export type Replacement = (value: object) => object | undefined

/** Replaces objects at any depth of a value, such as live actors from `spawn()`. Copies only the containers that change. */
export function replaceReferences<Value>(value: Value, replacement: Replacement): Value {
  return replaced(value, replacement, 0) as Value
}

function replaced(value: unknown, by: Replacement, depth: number): unknown {
  // Deeper values cannot be stored and are refused later. The limit also ends cycles.
  if (typeof value !== 'object' || value === null || depth > limits.payloadDepthMax) return value
  const found = by(value)
  if (found !== undefined) return found
  if (Array.isArray(value)) return replacedArray(value, by, depth)
  if (value instanceof Map) {
    const entries = [...value]
    const next = replacedArray(entries, by, depth)
    return next === entries ? value : new Map(next as [unknown, unknown][])
  }
  if (value instanceof Set) {
    const items = [...value]
    const next = replacedArray(items, by, depth)
    return next === items ? value : new Set(next)
  }
  const prototype = prototypeHere(value)
  if (prototype !== Object.prototype && prototype !== null) return value
  return replacedFields(value, by, depth)
}

function replacedArray(items: unknown[], by: Replacement, depth: number): unknown[] {
  let copied: unknown[] | undefined
  for (let index = 0; index < items.length; index++) {
    const next = replaced(items[index], by, depth + 1)
    if (next === items[index]) continue
    copied ??= [...items]
    copied[index] = next
  }
  return copied ?? items
}

function replacedFields(object: object, by: Replacement, depth: number): unknown {
  let copied: Record<string, unknown> | undefined
  const fields = withoutInherited(object)
  for (const key in fields) {
    const field = fields[key]
    const next = replaced(field, by, depth + 1)
    if (next === field) continue
    copied ??= { ...fields }
    copied[key] = next
  }
  return copied ?? object
}
