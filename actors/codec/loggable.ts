/**
 * Converts any value into one that JSON can show in a line of the log. An error has the fields that it would be stored with, so the
 * request that an HTTP client has attached is not logged.
 *
 * Invariant: nothing here throws.
 */
import { inspect, types } from 'node:util'
import { storedError } from '../errors/wire-error.ts'
import { isError } from '../util/objects.ts'
import { CLASS_INSTANCE } from './error-class.ts'
import { read } from './error-fields.ts'
import { classesOf } from './error-value.ts'

const DEPTH_MAX = 32
const VALUES_MAX = 100_000

export function loggable(value: unknown): unknown {
  return converted(value, [], { valuesLeft: VALUES_MAX, hasError: false })
}

/** Converts a value as `loggable` does if it holds an error, and otherwise returns it unchanged. */
export function withLoggableErrors(value: unknown): unknown {
  const search = { valuesLeft: VALUES_MAX, hasError: false }
  const safe = converted(value, [], search)
  return search.hasError ? safe : value
}

/** Returns whether a value is an error, even one that only inherits from `Error`, as those of axios do. */
export function isAnyError(value: unknown): value is Error {
  try {
    return typeof value === 'object' && value !== null && isError(value)
  } catch {
    // A revoked proxy.
    return false
  }
}

interface Search {
  valuesLeft: number
  hasError: boolean
}

function converted(value: unknown, parents: readonly object[], search: Search): unknown {
  if (typeof value === 'function' || typeof value === 'symbol') return inspect(value, { depth: -1 })
  if (typeof value !== 'object' || value === null) return value
  if (parents.includes(value)) return '[Circular]'
  if (parents.length >= DEPTH_MAX || search.valuesLeft < 0) return '[left out]'
  const path = [...parents, value]
  const inner = (part: unknown) => {
    search.valuesLeft--
    return converted(part, path, search)
  }
  try {
    if (isError(value)) {
      search.hasError = true
      return inner(errorFields(value))
    }
    if (Array.isArray(value) || types.isMap(value) || types.isSet(value)) return [...value].map(inner)
    if (ArrayBuffer.isView(value) && value.byteLength > VALUES_MAX) return '[left out]'
    const toJSON = read(value, 'toJSON')
    if (typeof toJSON === 'function') return inner(toJSON.call(value))
    if (types.isRegExp(value) || types.isPromise(value)) return inspect(value, { depth: 0 })
    return Object.fromEntries(Object.keys(value).map(name => [name, inner(read(value, name))]))
  } catch {
    return '[cannot be read]'
  }
}

/** `type`, `message` and `stack` are the fields that pino gives an error. */
function errorFields(error: Error): object {
  const { error: fields, stack } = storedError(error)
  // The stored form also holds the instance of a class from `defineClass`, which is left out of the log.
  return { ...fields, [CLASS_INSTANCE]: undefined, type: classesOf(error)[0] ?? 'Error', stack }
}
