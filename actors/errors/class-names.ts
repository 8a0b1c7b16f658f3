/**
 * Describes the class of an error by names, since a class itself cannot be stored. A stored error lists the names of
 * its class and of all base classes in the field `errorClasses`, and stored-instances.ts answers `instanceof` by them.
 *
 * Two different classes whose names and base classes' names are equal are **namesakes**. Only the process in which an
 * error was thrown can tell them apart, so that process remembers the classes of its recent errors.
 */
import { read } from '../codec/error-fields.ts'
import { BoundedMap } from '../util/bounded-map.ts'
import { prototypeHere } from '../util/objects.ts'
import { sharedByCopies } from '../util/other-copies.ts'

export const ERROR_CLASSES = 'errorClasses'

/**
 * Marks the prototype of `NonRetryableError`. Neither the class nor its name would do: a process may have loaded
 * several copies of Perdure, and other libraries have classes of the same name.
 */
export const NON_RETRYABLE: unique symbol = Symbol.for('perdure.nonRetryable')
/** The name under which the class with that mark is stored. */
export const NON_RETRYABLE_NAME = 'perdure.NonRetryableError'

const NAMES_MAX = 32
const NAME_CHARS_MAX = 200
const RECENT_ERRORS_MAX = 1_000
/** Errors are told apart by this much of their messages. */
const MESSAGE_CHARS_MAX = 200

/** A minifier chooses up to three characters. People choose three only for a word or an acronym: `Bad`, `EOF`. */
export function isMinified(name: string): boolean {
  return /^[\w$]{1,3}$/.test(name) && !/^[A-Z]([a-z]{2}|[A-Z]{2})$/.test(name)
}

/** Returns the prototype of a class and those of its base classes, up to but not including `Error`. */
function prototypesFrom(nearest: object): object[] {
  const prototypes: object[] = []
  for (let at: object | null = nearest; at !== null; at = Object.getPrototypeOf(at)) {
    // `prototypeHere` takes an instance, and also recognizes the `Error` of another realm.
    if (prototypeHere(Object.create(at)) === Error.prototype) break
    if (prototypes.push(at) === NAMES_MAX) break
  }
  return prototypes
}

/** Returns the names of the class with this prototype and of its base classes, the nearest first, without `Error`. */
export function classNamesOf(prototype: object): string[] {
  return prototypesFrom(prototype).map(nameOfClass)
}

function nameOfClass(prototype: object): string {
  if (Object.hasOwn(prototype, NON_RETRYABLE)) return NON_RETRYABLE_NAME
  const name = read(Object(read(prototype, 'constructor')), 'name')
  // Some bundlers turn a class `Expired` that refers to itself into `_Expired`.
  return typeof name === 'string' ? name.slice(0, NAME_CHARS_MAX).replace(/^_(?=[A-Z])/, '') : ''
}

/** Returns the names that an error was stored with, if it has any. */
export function storedNamesOf(error: object): readonly string[] | undefined {
  const names = Object.hasOwn(error, ERROR_CLASSES) ? read(error, ERROR_CLASSES) : undefined
  return Array.isArray(names) ? names : undefined
}

/**
 * Whether an error with the `stored` names may be an instance of the class with the `own` names. The base classes must
 * agree too, since many libraries have an `APIError`. Subclasses of `NonRetryableError` belong to the program itself,
 * which may rearrange them, so their own name is enough.
 */
export function namesFit(own: readonly string[], stored: readonly string[]): boolean {
  if (own.length === 0) return false
  if (own.includes(NON_RETRYABLE_NAME)) return stored.includes(NON_RETRYABLE_NAME) && stored.includes(own[0]!)
  return own.every((name, index) => name === stored[stored.length - own.length + index])
}

/** For each recent error, by its names and its message, the prototypes of the classes that it had. */
const thrown = sharedByCopies('thrownClasses', { recent: noErrors() })

function noErrors(): BoundedMap<string, WeakSet<object>> {
  return new BoundedMap(RECENT_ERRORS_MAX)
}

function keyOf(names: readonly string[], error: object): string {
  const message = read(error, 'message')
  return JSON.stringify([names, typeof message === 'string' ? message.slice(0, MESSAGE_CHARS_MAX) : ''])
}

/**
 * Returns the field that names the classes of an error which is about to be stored, and remembers those classes.
 * @param listed the classes under `nonRetryable` of the activity that has thrown the error
 */
export function classesField(error: Error, listed: readonly { readonly prototype?: unknown }[] = []): object {
  // An error that was restored from storage keeps the names that it came with, also those of listed-class.ts.
  if (Object.hasOwn(error, ERROR_CLASSES) || Object.hasOwn(error, 'listedClass')) return {}
  const prototypes = prototypesFrom(Object.getPrototypeOf(error))
  const names = prototypes.map(nameOfClass)
  if (names.length === 0) return {}
  // A program may have loaded its own classes twice, as for two versions of a workflow, and each copy must match.
  const isListed = listed.some(({ prototype }) => prototypes.includes(prototype as object))
  const isOfProgram = isListed || (names.includes(NON_RETRYABLE_NAME) && !names.some(isMinified))
  if (!isOfProgram) {
    const key = keyOf(names, error)
    const known = thrown.recent.get(key) ?? thrown.recent.keep(key, new WeakSet())
    for (const prototype of prototypes) known.add(prototype)
  }
  return { [ERROR_CLASSES]: names }
}

/** Whether a stored error had the class with this prototype. Undefined unless this process remembers throwing it. */
export function wasThrownAs(prototype: object, error: object, names: readonly string[]): boolean | undefined {
  return thrown.recent.get(keyOf(names, error))?.has(prototype)
}

/** Call this when a runtime starts, since the program may have loaded its classes anew. */
export function forgetThrownClasses(): void {
  thrown.recent = noErrors()
}
