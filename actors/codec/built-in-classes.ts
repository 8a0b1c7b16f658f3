/**
 * Stores Temporal's eight types and `Float16Array` in the opaque form of classes.ts, as if Perdure had registered them.
 *
 * They have no kinds of their own in special.ts, because a client may send one at any time, and the command may be
 * stored before any step sees it. Release 2.0 reads and keeps an opaque form, but could not read such a command if it
 * had a new kind.
 *
 * This module also runs in browsers, which may have neither `Temporal` nor `Float16Array`.
 */
import { sharedByCopies } from '../util/other-copies.ts'
import { TEMPORAL_TYPES, type TemporalType, temporalTypeOf } from '../util/temporal.ts'

export type BuiltInType = TemporalType | 'Float16Array'

/** A class is stored under this prefix and its type, which sets it apart from the names that programs register. */
const PREFIX = 'perdure:'

/** Counts the instances that were encoded or restored, so that a search for them can be skipped or made by encoding. */
export const builtInInstances = /* @__PURE__ */ sharedByCopies('builtInInstances', { count: 0 })

export function isBuiltInType(type: string): type is BuiltInType {
  return type === 'Float16Array' || (TEMPORAL_TYPES as readonly string[]).includes(type)
}

/** Returns the type that is stored under a class name, or undefined if the name is that of a program's class. */
export function builtInTypeOf(className: unknown): BuiltInType | undefined {
  if (typeof className !== 'string' || !className.startsWith(PREFIX)) return undefined
  const type = className.slice(PREFIX.length)
  return isBuiltInType(type) ? type : undefined
}

/** Returns the class name and the encoded value of an instance. Undefined for other objects, also of subclasses. */
export function encodeBuiltIn(value: object): [className: string, encoded: unknown] | undefined {
  const prototype: object | null = Object.getPrototypeOf(value)
  const type = temporalTypeOf(value)
  if (type !== undefined && prototype !== null && Object.hasOwn(prototype, Symbol.toStringTag)) {
    builtInInstances.count++
    return [
      PREFIX + type,
      type === 'Duration' ? encodeDuration(value as Temporal.Duration) : value.toString(),
    ]
  }
  if (!ArrayBuffer.isView(value) || prototype?.constructor.name !== 'Float16Array') return undefined
  builtInInstances.count++
  return [`${PREFIX}Float16Array`, new Uint8Array(value.buffer, value.byteOffset, value.byteLength)]
}

type UnbalancedDuration = [text: string, fields: Temporal.DurationLikeObject]

/**
 * The ISO string of `{ milliseconds: 1500 }` is `PT1.5S`, which has other fields. Such a duration keeps its own too.
 */
function encodeDuration(duration: Temporal.Duration): string | UnbalancedDuration {
  const { seconds, milliseconds, microseconds, nanoseconds } = duration
  const isBalanced = [milliseconds, microseconds, nanoseconds].every(field => Math.abs(field) < 1_000)
  return isBalanced
    ? String(duration)
    : [String(duration), { seconds, milliseconds, microseconds, nanoseconds }]
}

/** Returns the ISO string in an encoded Temporal value. */
export function isoTextOf(encoded: unknown): unknown {
  return Array.isArray(encoded) ? encoded[0] : encoded
}

/**
 * Restores an instance. Returns undefined if this platform lacks its class.
 * @throws RangeError or TypeError if the encoded value is invalid
 */
export function decodeBuiltIn(type: BuiltInType, encoded: unknown): unknown {
  builtInInstances.count++
  if (type === 'Float16Array') {
    if (!ArrayBuffer.isView(encoded)) throw new TypeError('expected the bytes of a Float16Array')
    if (typeof Float16Array === 'undefined') return undefined
    return new Float16Array(new Uint8Array(encoded as Uint8Array).buffer)
  }
  const text = isoTextOf(encoded)
  if (typeof text !== 'string') throw new TypeError(`expected the ISO string of a Temporal.${type}`)
  if (typeof Temporal === 'undefined') return undefined
  if (type === 'ZonedDateTime') return decodeZoned(text)
  if (type === 'Duration' && Array.isArray(encoded)) return Temporal.Duration.from(text).with(encoded[1])
  return Temporal[type].from(text)
}

function decodeZoned(text: string): Temporal.ZonedDateTime {
  try {
    // The text rounds a historical offset to minutes, and only this call finds the exact one again.
    return Temporal.ZonedDateTime.from(text)
  } catch {
    // The rules of the zone have changed since the value was stored. The value keeps its instant.
    return Temporal.ZonedDateTime.from(text, { offset: 'use' })
  }
}
