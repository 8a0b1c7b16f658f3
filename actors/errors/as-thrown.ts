/**
 * Lets a machine's `onError` get what was really thrown, as in XState.
 *
 * The stored form of an error loses some of that: its code is always a string, it has no `response`, and it has a name
 * and a message even if a plain value was thrown. `withThrownForm` keeps the lost parts in the field `asThrown`, and
 * `thrownValueOf` puts them back.
 */

import { takePayload } from '../codec/codec.ts'
import {
  fieldsOf,
  isOfClient,
  isPlainObject,
  keptPart,
  read,
  withoutUrlSecrets,
} from '../codec/error-fields.ts'
import { AS_THROWN, ERROR_DETAILS_BYTES_MAX } from '../codec/error-value.ts'
import { BUILT_IN_ERRORS } from '../codec/special.ts'
import { defined } from '../util/defined.ts'
import { isError } from '../util/objects.ts'
import type { ErrorValue } from './errors.ts'
import { errorOf, storedError } from './wire-error.ts'

interface AsThrown {
  /** What was thrown, if that was no `Error`. It is in a list, since it may be undefined. */
  readonly value?: readonly [unknown]
  readonly code?: number
  readonly response?: object
  /** Whether `details` holds the `issues` of a validator, which were no enumerable field. */
  readonly hasIssues?: true
}

/** Adds `asThrown` to a stored error and to the errors within it, where they need it. Never throws. */
export function withThrownForm(
  stored: ErrorValue,
  thrown: unknown,
  budget = { bytes: ERROR_DETAILS_BYTES_MAX },
): ErrorValue {
  const value = storableValue(thrown, budget)
  if (value !== undefined) return { ...stored, [AS_THROWN]: { value } } as ErrorValue
  const error = Object(thrown)
  const code = read(error, 'code')
  // A validator's error that has no `details` is stored with its `issues` as `details`.
  const hasIssues =
    Array.isArray(stored.details) && read(error, 'details') === undefined && !('issues' in stored)
  const lost = {
    ...(typeof code === 'number' && { code }),
    ...(hasIssues && { hasIssues }),
    ...responseOf(error),
  }
  const errors = Object(read(error, 'errors'))
  // If some collected errors were left out, the stored ones cannot be matched with the thrown ones by index.
  const isComplete = stored.errors?.length === read(errors, 'length')
  return {
    ...stored,
    ...defined({
      cause: stored.cause && withThrownForm(stored.cause, read(error, 'cause'), budget),
      errors: isComplete
        ? stored.errors?.map((inner, index) => withThrownForm(inner, read(errors, String(index)), budget))
        : undefined,
    }),
    ...(Object.keys(lost).length > 0 && { [AS_THROWN]: lost }),
  }
}

/**
 * Returns a thrown value that is not an `Error`, without its credentials and wrapped in a list. Returns undefined for
 * an `Error`, and for a value that cannot be stored or exceeds the budget.
 */
function storableValue(thrown: unknown, budget: { bytes: number }): AsThrown['value'] {
  try {
    if (isError(Object(thrown))) return undefined
    const { value, bytes } = takePayload(thrown)
    if (bytes > budget.bytes) return undefined
    budget.bytes -= bytes
    return [withoutCredentials(value, false)]
  } catch {
    return undefined
  }
}

/**
 * Copies a thrown value without its credentials.
 * @param isInClient whether the value lies within an object of an HTTP client, where more names count as credentials
 */
function withoutCredentials(value: unknown, isInClient: boolean): unknown {
  if (typeof value === 'string') return withoutUrlSecrets(value)
  if (Array.isArray(value)) return value.map(item => withoutCredentials(item, isInClient))
  if (!isPlainObject(value)) {
    // An error within the value is stored and restored as if it had been thrown itself, which removes its credentials.
    const special = (part: unknown): unknown =>
      isError(Object(part)) ? thrownValueOf(withThrownForm(storedError(part).error, part)) : part
    return keptPart(value, { values: Number.POSITIVE_INFINITY, isInClient, special })
  }
  const isClients = isInClient || isOfClient(value)
  const fields = fieldsOf(value, isClients).map(([name, field]) => [
    name,
    withoutCredentials(field, isClients),
  ])
  return { ...Object.fromEntries(fields), ...responseOf(value) }
}

/** Returns an error's HTTP response with only its status, since the headers and the body may hold credentials. */
function responseOf(error: object): Pick<AsThrown, 'response'> {
  const response = Object(read(error, 'response'))
  const statuses = ['status', 'statusCode']
    .map(name => [name, read(response, name)])
    .filter(([, status]) => typeof status === 'number')
  return statuses.length === 0 ? {} : { response: Object.fromEntries(statuses) }
}

/** Restores what was thrown. It is an `Error` unless `withThrownForm` has kept another value. */
export function thrownValueOf(stored: ErrorValue): unknown {
  return completed(errorOf(stored), stored)
}

/** Puts the contents of `asThrown` back into a restored error and the errors within it. */
function completed(error: Error, stored: ErrorValue): unknown {
  const { value, code, response, hasIssues }: AsThrown = Object(read(stored, AS_THROWN))
  if (Array.isArray(value)) return value[0]
  if (stored.cause !== undefined) Reflect.set(error, 'cause', completed(error.cause as Error, stored.cause))
  const { errors } = error as AggregateError
  for (const [index, inner] of stored.errors?.entries() ?? []) errors[index] = completed(errors[index], inner)
  // `errorOf` makes a plain `Error`. An error with a name such as `TypeError` gets that class back.
  if (Object.getPrototypeOf(error) === Error.prototype && Object.hasOwn(BUILT_IN_ERRORS, error.name))
    Object.setPrototypeOf(error, BUILT_IN_ERRORS[error.name as keyof typeof BUILT_IN_ERRORS].prototype)
  if (code !== undefined) Reflect.set(error, 'code', code)
  if (hasIssues && read(error, 'issues') === undefined) Reflect.set(error, 'issues', stored.details)
  // `defineClass` may have restored the whole response.
  if (response !== undefined && read(error, 'response') === undefined)
    Reflect.set(error, 'response', response)
  return error
}
