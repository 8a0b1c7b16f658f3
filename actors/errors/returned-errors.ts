/**
 * Prepares for storage the errors within an activity's result, such as those of `Promise.allSettled`. Each error gets
 * the names of its classes. If an HTTP client has attached its request to an error, or the error cannot be stored as it
 * is, it is reduced to what a thrown error would keep.
 */
import { opaqueFormOf } from '../codec/classes.ts'
import { normalize, toErrorWithClasses } from '../codec/codec.ts'
import { isPlainObject, suppressedPairOf } from '../codec/error-fields.ts'
import { ERROR_DEPTH_MAX, nameOf } from '../codec/error-value.ts'
import { limits } from '../limits/limits.ts'
import { isError } from '../util/objects.ts'
import { classesField } from './class-names.ts'
import { errorOf, storedError } from './wire-error.ts'

/**
 * Returns a copy of a value with storable errors in its objects and arrays, or the value itself if it has no errors.
 */
export function withStorableErrors(value: unknown): unknown {
  return replaced(value, new Map(), 0)
}

function replaced(value: unknown, done: Map<object, unknown>, depth: number): unknown {
  if (typeof value !== 'object' || value === null || depth > limits.payloadDepthMax) return value
  if (done.has(value)) return done.get(value)
  // An error of a class from `defineClass` has an opaque form, and is stored as its definition says.
  if (isError(value)) return opaqueFormOf(value) === undefined ? storable(value) : value
  if (!Array.isArray(value) && !isPlainObject(value)) return value
  // A cycle stays, and is refused later.
  done.set(value, value)
  let copy: object | undefined
  for (const [key, item] of Object.entries(value)) {
    const next = replaced(item, done, depth + 1)
    if (Object.is(next, item)) continue
    copy ??= Array.isArray(value)
      ? [...value]
      : Object.setPrototypeOf({ ...value }, Object.getPrototypeOf(value))
    Reflect.defineProperty(copy as object, key, { value: next })
  }
  done.set(value, copy ?? value)
  return copy ?? value
}

/** Returns a whole copy of an error if that is possible and safe, and otherwise what a thrown error would keep. */
function storable(error: Error): Error {
  try {
    // The conversion below keeps both errors of a `SuppressedError`, without their attachments.
    const isReduced = hasAttachments(error, 0) || suppressedPairOf(error) !== undefined
    const copy = isReduced ? undefined : normalize(error)
    // `normalize` drops an `errors` field that cannot be stored whole. The conversion below keeps its storable parts.
    if (copy && Object.hasOwn(copy, 'errors') === Object.hasOwn(error, 'errors'))
      return withNames(copy, error)
  } catch {
    // A field cannot be stored.
  }
  return errorOf(storedError(error, toErrorWithClasses(error)).error)
}

/**
 * Returns whether a field holds a client's request or response. This is narrower than the test in error-fields.ts,
 * since an application's own errors may have `options` or a `token`, which it expects to get back.
 */
function isAttached(name: string, field: unknown): boolean {
  return typeof field === 'object' && /^\$?(request|response)$|headers$|^\$metadata$/i.test(name)
}

function hasAttachments(error: unknown, depth: number): boolean {
  if (typeof error !== 'object' || error === null || !isError(error)) return false
  // Errors that are nested too deeply to check, as in a cycle, are assumed to have attachments.
  if (depth > ERROR_DEPTH_MAX) return true
  const fields = Object.entries(error)
  const inner = [error.cause, Reflect.get(error, 'errors'), ...fields.map(([, field]) => field)].flat()
  return (
    fields.some(([name, field]) => isAttached(name, field)) ||
    inner.some(item => hasAttachments(item, depth + 1))
  )
}

/**
 * Names a copy and its causes after the originals. A class that sets no `name` gives its own name in place of 'Error'.
 */
function withNames(copy: Error, original: Error): Error {
  if (copy.cause instanceof Error && original.cause instanceof Error) withNames(copy.cause, original.cause)
  // The encoding itself restores a built-in class such as `TypeError`, so such an error needs no further field.
  if (Object.getPrototypeOf(copy) !== Object.getPrototypeOf(original))
    Object.assign(copy, classesField(original))
  return Object.defineProperty(copy, 'name', { value: nameOf(original), writable: true, configurable: true })
}
