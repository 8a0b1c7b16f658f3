/**
 * Errors of classes that `defineClass` names. Such an error is stored as any other, with its instance in the field `classInstance`. So
 * a process without the class sees its name, message and code, and passes the instance on.
 *
 * Invariant: a restored instance is stored in the same way again, so it keeps what its class's `encode` leaves out.
 */
import { isError } from '../util/objects.js'
import { hasLegacyValues } from './legacy.js'

export const CLASS_INSTANCE = 'classInstance'

/** On a restored instance: the error that it was restored from. */
const RESTORED_FROM = Symbol.for('perdure.restoredFrom')

/**
 * The instance in a restored error, with the error's name, message, causes and other fields; the error itself if it has none.
 * @param error nobody else may have its instance
 */
export function withDefinedClass(error: Error): Error {
  const instance: unknown = Reflect.get(error, CLASS_INSTANCE)
  if (typeof instance !== 'object' || instance === null || !isError(instance) || hasLegacyValues())
    return error
  Reflect.deleteProperty(error, CLASS_INSTANCE)
  const name = { value: error.name, writable: true, configurable: true }
  for (const [key, property] of Object.entries({ ...Object.getOwnPropertyDescriptors(error), name })) {
    const own: unknown = Reflect.get(instance, key)
    // A numeric code is stored as text, and details may have lost parts.
    const isKept =
      own !== undefined && (key === 'details' || (key === 'code' && String(own) === property.value))
    if (!isKept) Reflect.defineProperty(instance, key, property)
  }
  Reflect.defineProperty(instance, RESTORED_FROM, { value: error, configurable: true })
  return instance
}

/** The error that `withDefinedClass` has made this instance from. */
export function restoredFrom(instance: object): Error | undefined {
  return Reflect.get(instance, RESTORED_FROM)
}
