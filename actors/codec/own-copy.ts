/** Copies of an actor's values for code that may keep or change them, and deeply frozen values. */

import { NativeDate } from '../util/realm.js'
import { normalize } from './codec.js'

const frozen = new WeakSet<object>()

/** Methods that change an object even if it is frozen. */
const changing = new Map<object, readonly string[]>([
  [Map.prototype, ['set', 'delete', 'clear']],
  [Set.prototype, ['add', 'delete', 'clear']],
  [
    NativeDate.prototype,
    Object.getOwnPropertyNames(NativeDate.prototype).filter(name => name.startsWith('set')),
  ],
])

/**
 * Freezes an actor's value with everything in it, and returns it. Bytes cannot be frozen and stay as they are; so do references and errors.
 */
export function freezeDeep<Value>(value: Value): Value {
  if (typeof value !== 'object' || value === null || frozen.has(value)) return value
  const prototype = Object.getPrototypeOf(value)
  const methods = changing.get(prototype)
  if (methods === undefined && ![Object.prototype, Array.prototype, null].includes(prototype)) return value
  frozen.add(value)
  for (const name of methods ?? [])
    Object.defineProperty(value, name, { value: () => refuse(`Cannot ${name} in place`) })
  for (const item of Object.values(value)) freezeDeep(item)
  if (value instanceof Map || value instanceof Set) for (const item of value) freezeDeep(item)
  return Object.freeze(value)
}

function refuse(message: string): never {
  throw new TypeError(message)
}

/** Frozen values need no copy. A value that cannot be copied could not be stored either, so it is not part of an actor's state. */
export function ownCopy<Value>(value: Value): Value {
  if (typeof value !== 'object' || value === null || frozen.has(value)) return value
  try {
    return normalize(value)
  } catch {
    return value
  }
}
