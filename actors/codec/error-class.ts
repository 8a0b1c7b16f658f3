/**
 * Stores and restores errors whose class is registered with `defineClass`. Such an error is stored like any other, and
 * also has its encoded instance in the field `classInstance`. So a process without the class still sees the name,
 * message and code, and passes the instance on.
 *
 * Invariant: a restored instance is stored in the same way again, so it keeps what its class's `encode` leaves out.
 */
import { isError } from '../util/objects.ts'
import { hasLegacyValues } from './legacy.ts'

export const CLASS_INSTANCE = 'classInstance'

/** The key under which a restored instance keeps its `Origin`. */
const RESTORED_FROM = Symbol.for('perdure.restoredFrom')

const storedErrors = new WeakSet<Error>()

/** What a restored instance was made from. `error` is the decoded error, without its `classInstance`. */
interface Origin {
  readonly error: Error
  /** The properties of the instance before any code got it. */
  readonly restored: PropertyDescriptorMap
}

/**
 * Turns a decoded error into the instance in its `classInstance`, and copies the error's name, message, causes and
 * other fields to that instance. Returns the error itself if it has no instance.
 * @param error is changed in place, and so is its instance. No other code may hold that instance.
 */
export function withDefinedClass(error: Error): Error {
  storedErrors.add(error)
  const instance: unknown = Reflect.get(error, CLASS_INSTANCE)
  // The field holds no error if this process lacks the class. The replay of an older storage format
  // (`hasLegacyValues`) gets no instance either.
  if (typeof instance !== 'object' || instance === null || !isError(instance) || hasLegacyValues())
    return error
  Reflect.deleteProperty(error, CLASS_INSTANCE)
  const name = { value: error.name, writable: true, configurable: true }
  for (const [key, property] of Object.entries({ ...Object.getOwnPropertyDescriptors(error), name })) {
    // The instance keeps its own `details`, since the stored ones may have lost parts. Every other field is
    // overwritten. So a numeric `code` becomes a string, as it does in every stored error.
    const isKept = key === 'details' && Reflect.get(instance, key) !== undefined
    if (!isKept) Reflect.defineProperty(instance, key, property)
  }
  const origin: Origin = { error, restored: Object.getOwnPropertyDescriptors<object>(instance) }
  Reflect.defineProperty(instance, RESTORED_FROM, { value: origin, configurable: true })
  return instance
}

/** Whether the error was restored from its stored form, as is every error that an actor gets from outside. */
export function isFromStorage(error: Error): boolean {
  return storedErrors.has(error) || isRestored(error)
}

/** Whether `withDefinedClass` has returned this instance. */
export function isRestored(instance: object): boolean {
  return RESTORED_FROM in instance
}

/**
 * Undoes `withDefinedClass`: returns the original error, with whatever code has since added to, changed in or deleted
 * from the instance. Returns undefined for an object that `withDefinedClass` has not made.
 */
export function withoutDefinedClass(instance: object): Error | undefined {
  const origin: Origin | undefined = Reflect.get(instance, RESTORED_FROM)
  if (origin === undefined) return undefined
  const { error, restored } = origin
  const properties = Object.getOwnPropertyDescriptors<object>(error)
  const present = Object.getOwnPropertyDescriptors<object>(instance)
  for (const key of Object.keys(properties)) if (!Object.hasOwn(present, key)) delete properties[key]
  for (const [key, property] of Object.entries(present)) {
    // A property that only the class's `decode` has set is stored with the instance, and does not belong to the error.
    // Any other property is taken over if code has added or changed it.
    const isOfDefinition = Object.hasOwn(restored, key) && !Object.hasOwn(error, key)
    const isSame = Object.hasOwn(restored, key) && Object.is(property.value, restored[key]?.value)
    if (!isOfDefinition && !isSame) properties[key] = property
  }
  return Object.create(Object.getPrototypeOf(error), properties)
}
