/**
 * Makes `instanceof` work for a stored error of any class. Every subclass of `Error` inherits `Symbol.hasInstance` from
 * `Error`, so one hook there sees all checks. The hook compares the class with the names that the error was stored with
 * (class-names.ts). On a match it gives the error the class's prototype, since the code may then call its methods.
 *
 * Invariant: a value without such names gets the answer of JavaScript's own `instanceof`.
 */
import { FORMAT_OF } from '../model/formats.ts'
import { running } from './class-checks.ts'
import { classNamesOf, NON_RETRYABLE_NAME, namesFit, storedNamesOf, wasThrownAs } from './class-names.ts'

interface Class {
  readonly prototype: object
}

const ordinaryHasInstance = Function.prototype[Symbol.hasInstance]

/** For each error, the prototypes that were found to be namesakes. Later checks must agree with that answer. */
const namesakes = new WeakMap<object, Set<object>>()

/** Installs the hook, unless another copy of Perdure has done so, or the process has frozen `Error`. */
export function recognizeStoredErrors(): void {
  if (Object.hasOwn(Error, Symbol.hasInstance)) return
  Reflect.defineProperty(Error, Symbol.hasInstance, {
    value: hasInstance,
    writable: true,
    configurable: true,
  })
}

function hasInstance(this: Class, value: unknown): boolean {
  const answer = this === Error ? undefined : decideIfStoredInstance(this, value)
  return answer ?? ordinaryHasInstance.call(this, value)
}

/** Answers `value instanceof type` for a stored error that has the names of its classes, and else returns undefined. */
export function decideIfStoredInstance(type: Class, value: unknown): boolean | undefined {
  if (typeof value !== 'object' || value === null) return undefined
  const names = storedNamesOf(value)
  // A bound class has no prototype.
  if (names === undefined || type.prototype === undefined) return undefined
  const { code } = running
  if (code !== undefined && code.format() < FORMAT_OF.errorClasses) return undefined
  // An actor gets some errors as plain data, as in the results of `each`. Elsewhere, such data may be anyone's JSON.
  if (code === undefined && !Error.isError(value)) return undefined
  const isInstance = decide(type, value, names)
  if (isInstance && Error.isError(value)) giveClass(value, type.prototype)
  return isInstance
}

function decide(type: Class, error: object, names: readonly string[]): boolean {
  const { prototype } = type
  const own = classNamesOf(prototype)
  const [name = ''] = own
  const hasClass = Object.prototype.isPrototypeOf.call(prototype, error)
  const fits = namesFit(own, names)
  // No build renames these classes, and Perdure's own checks for them must not disturb the record.
  if (name === NON_RETRYABLE_NAME || isBuiltIn(type, name)) return hasClass || fits
  const { code } = running
  const checks = code?.classChecks()
  if (!fits) {
    checks?.note(name, hasClass)
    return hasClass
  }
  // An actor's code may use what only this process knows if the answer is recorded.
  const mayUseMemory = code === undefined || checks !== undefined
  const remembered = mayUseMemory ? wasThrownAs(prototype, error, names) : undefined
  const hasNamesake =
    !hasClass && classNamesOf(Object.getPrototypeOf(error) ?? Error.prototype).includes(name)
  const seemsSo = namesakes.get(error)?.has(prototype) !== true && (remembered ?? !hasNamesake)
  const isInstance = checks?.decide(name, seemsSo) ?? seemsSo
  if (!isInstance) namesakes.getOrInsert(error, new Set()).add(prototype)
  return isInstance
}

function isBuiltIn(type: Class, name: string): boolean {
  return Object.getOwnPropertyDescriptor(globalThis, name)?.value === type
}

/** Gives a restored error a class without running the constructor, unless the error has that class or a subclass. */
export function giveClass(error: Error, prototype: object): void {
  if (Object.prototype.isPrototypeOf.call(prototype, error)) return
  // An error with a list of `errors` is restored as an `AggregateError`. Any other class stores that list only as a
  // field.
  const isAggregate = Object.getPrototypeOf(error) === AggregateError.prototype
  if (isAggregate && !Object.prototype.isPrototypeOf.call(AggregateError.prototype, prototype))
    Reflect.defineProperty(error, 'errors', { enumerable: true })
  Reflect.setPrototypeOf(error, prototype)
}
