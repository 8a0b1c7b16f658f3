/**
 * Converts anything that was thrown into plain data: errors of any library with their causes and collected errors, or
 * values that are not errors. The result is bounded in parts, depth and bytes.
 *
 * The stored form has `code` as a text and `errors` as a list of errors. Other values of these two fields are called
 * irregular. They are stored apart, and `withIrregularFields` puts them back for the user's code.
 *
 * `hasLegacyValues()` is true while a step of an older storage format is replayed, which must give the stored result.
 * By these legacy rules, an error keeps only its standard fields, and has neither its class name nor fields of its own.
 *
 * Invariant: nothing here throws. A property whose getter throws counts as missing.
 */
import { ERROR_CLASSES } from '../errors/class-names.ts'
import { type ErrorValue, PerdureError, SetupError, UnserialisableError } from '../errors/errors.ts'
import { defined } from '../util/defined.ts'
import { isError } from '../util/objects.ts'
import { opaqueFormOf } from './classes.ts'
import { CLASS_INSTANCE, withoutDefinedClass } from './error-class.ts'
import {
  type FieldSearch,
  fieldsOf,
  isOfClient,
  isPlainObject,
  isWithheld,
  keptPart,
  read,
  suppressedPairOf,
  withholdInClientErrors,
} from './error-fields.ts'
import { hasLegacyValues } from './legacy.ts'

/** Bounds of one stored error. Longer parts are cut or left out. */
const ERROR_MESSAGE_CHARS_MAX = 8 * 1024
export const ERROR_DETAILS_BYTES_MAX = 64 * 1024
const ERROR_STACK_CHARS_MAX = 8 * 1024
/** Bounds of a stored error together with its causes and aggregated errors. */
const ERROR_PARTS_MAX = 32
export const ERROR_DEPTH_MAX = 8
export const ERROR_BYTES_MAX = 128 * 1024
/** Values that are visited for one field. */
const FIELD_VALUES_MAX = 10_000
const FIELDS_MAX = 100

/** Fields with a meaning of their own. */
const STANDARD_FIELDS = ['name', 'message', 'code', 'details', 'cause', 'errors', 'stack']

/**
 * The field of a stored error that keeps what the stored form would lose, such as a numeric `code` or a thrown value
 * that is no error. as-thrown.ts writes it, so that a machine's `onError` can get what was really thrown.
 */
export const AS_THROWN = 'asThrown'
const IRREGULAR_FIELDS = 'irregularFields'
/** The fields of Perdure's own error classes, which say no more than their codes and details. */
const PERDURE_FIELDS = ['retryable', 'actorId', 'accessCode', 'shard', 'kind', 'path']

/** Length of name and message in summaries, and when the budget is used up. */
const HEAD_CHARS_MAX = 200

/** Returns a value as it is restored, and its size. @throws if it cannot be stored */
export type TakeValue = (value: unknown) => { readonly value: unknown; readonly bytes: number }

/** Returns the field that names the classes of an error (errors/class-names.ts). */
export type NameClasses = (error: Error) => object

/** The remaining budget of an error and its nested errors. */
interface Budget {
  parts: number
  bytes: number
  readonly take: TakeValue
  readonly nameClasses: NameClasses | undefined
  /** The errors that contain the one being converted, to detect cycles. By the legacy rules, all errors seen so far. */
  readonly visited: Set<unknown>
}

/** Returns the stored form of anything that was thrown. */
export function errorValueOf(thrown: unknown, take: TakeValue, nameClasses?: NameClasses): ErrorValue {
  const budget: Budget = {
    parts: ERROR_PARTS_MAX,
    bytes: ERROR_BYTES_MAX,
    take,
    nameClasses,
    visited: new Set(),
  }
  try {
    return storedForm(thrown, budget, 0)
  } catch {
    return { name: 'Error', message: 'an error that cannot be read' }
  }
}

function storedForm(thrown: unknown, budget: Budget, depth: number): ErrorValue {
  budget.parts--
  if (typeof thrown !== 'object' || thrown === null)
    return { name: 'Error', message: cut(thrownText(thrown), budget) }
  budget.visited.add(thrown)
  const value = standardFields(thrown, budget, depth)
  if (hasLegacyValues()) return value
  try {
    return {
      ...value,
      ...irregularFields(thrown, value, budget, depth),
      // An error that is already in its stored form may be converted again, and then keeps this field.
      ...(Object.hasOwn(thrown, AS_THROWN) && within({ [AS_THROWN]: read(thrown, AS_THROWN) }, budget)),
      ...ownFields(thrown, value, budget, depth),
    }
  } catch {
    // A revoked proxy, or one that throws.
    return value
  } finally {
    budget.visited.delete(thrown)
  }
}

/** Converts the standard fields: name, message, code, details, cause and collected errors. */
function standardFields(thrown: object, budget: Budget, depth: number): ErrorValue {
  const name = textOf(nameOf(thrown))
  const code = read(thrown, 'code')
  const value: { -readonly [Field in keyof ErrorValue]: ErrorValue[Field] } = {
    name: name ? cut(name, budget) : 'Error',
    message: cut(messageOf(thrown), budget),
  }
  if (typeof code === 'string' || typeof code === 'number') value.code = cut(String(code), budget)
  const details = detailsOf(thrown)
  if (details !== undefined) value.details = storedDetails(details, budget, depth)
  const cause = part(read(thrown, 'cause') ?? undefined, budget, depth)
  if (cause !== undefined) value.cause = cause
  const errors = partsOf(thrown, budget, depth)
  if (errors !== undefined) value.errors = errors
  // Errors that collect others often have no message, as after a connection was tried at two addresses.
  if (value.message === '') {
    // The collected errors may have used up the budget. This copy of it still allows a short message.
    const left = { ...budget, bytes: Math.max(budget.bytes, HEAD_CHARS_MAX) }
    value.message = cut((errors ?? []).map(error => error.message).join('; '), left)
  }
  return value
}

/** Stores apart a `code` that is neither a string nor a number, and `errors` that are not a list of errors. */
function irregularFields(thrown: object, value: ErrorValue, budget: Budget, depth: number): object {
  const fields = (['code', 'errors'] as const).flatMap(name => {
    // If `thrown` is already a stored error, it has the value under `irregularFields`.
    const field = read(thrown, name) ?? irregularFieldsIn(thrown)[name]
    const isRegular = value[name] !== undefined || (name === 'errors' && isList(field))
    if (isRegular || field === null) return []
    // Errors by field, as in `{ email: error }`, are converted one by one, since an HTTP client's error among them may
    // hold credentials.
    const hasErrors =
      isPlainObject(field) && Object.keys(field).some(key => isError(Object(read(field, key))))
    const kept = (hasErrors ? storedParts : storedWhole)(field, budget, depth)
    return kept === undefined ? [] : [[name, kept]]
  })
  return fields.length === 0 ? {} : { [IRREGULAR_FIELDS]: Object.fromEntries(fields) }
}

function irregularFieldsIn(error: object): { readonly code?: unknown; readonly errors?: unknown } {
  return Object(read(error, IRREGULAR_FIELDS))
}

/** A stored error with its `code` and `errors` as they were thrown, whatever their types. The error itself if that changes nothing. */
export function withIrregularFields(error: ErrorValue): ErrorValue {
  if (!Object.hasOwn(error, IRREGULAR_FIELDS) || hasLegacyValues()) return error
  const { [IRREGULAR_FIELDS]: fields, ...others } = error as ErrorValue & { [IRREGULAR_FIELDS]: object }
  return { ...fields, ...others }
}

/**
 * Returns an error's name. A class that sets no name inherits 'Error', which says nothing, so the name of the class is
 * used then. Any other name stays, since code compares it.
 */
export function nameOf(thrown: object): unknown {
  const name = read(thrown, 'name')
  if (name !== 'Error' || Object.hasOwn(thrown, 'name') || hasLegacyValues()) return name
  return classesOf(thrown)[0] ?? name
}

/** Returns the fields to store besides the standard ones, such as a `status` or an application's own fields. */
function ownFields(thrown: object, value: ErrorValue, budget: Budget, depth: number): object {
  if ([PerdureError, SetupError, UnserialisableError].some(errorClass => thrown instanceof errorClass)) {
    const added = otherFields(thrown).filter(([name]) => !PERDURE_FIELDS.includes(name))
    return { ...storedFields(thrown, added, budget, depth), ...budget.nameClasses?.(thrown as Error) }
  }
  if (isError(thrown)) return fieldsOfError(thrown, value.name, budget, depth)
  // What was thrown is no error. An object that is not plain, such as a list or a date, is stored whole as `details`.
  // If that fails, its fields are stored instead, unless it is a collection.
  const isValue = !isPlainObject(thrown) && value.details === undefined
  const fields = isValue ? storedFields({}, [['details', thrown]], budget, depth) : {}
  if ('details' in fields || Symbol.iterator in thrown) return fields
  return { ...statusesOf(thrown), ...storedFields(thrown, otherFields(thrown), budget, depth) }
}

/** Returns the extra fields of a real `Error`: its class name, HTTP status, own fields and `defineClass` instance. */
function fieldsOfError(thrown: Error, name: string, budget: Budget, depth: number): object {
  const [className] = classesOf(thrown)
  // After an `instanceof`, a restored error may have one of its base classes, whose name is not that of its class.
  const isNamed =
    className === undefined ||
    className === name ||
    isBuiltInError(className) ||
    Object.hasOwn(thrown, ERROR_CLASSES)
  const instance = definedInstance(thrown, budget)
  // `instance` is the error as its `defineClass` restores it. If that has the class of `thrown`, and not a base class,
  // the definition decides which fields are kept, and none are stored beside it.
  const isWhole = instance !== undefined && Object.getPrototypeOf(instance) === Object.getPrototypeOf(thrown)
  // If `thrown` was itself restored from storage as an instance of its class, `original` is the stored error that it
  // was made from. That error's fields, with any `className`, are stored again. For a new error it is undefined.
  const original = withoutDefinedClass(thrown)
  const fields = isWhole && original === undefined ? [] : otherFields(original ?? thrown)
  return {
    ...(!isNamed && original === undefined && { className: cut(className, budget) }),
    ...(!isWhole && statusesOf(thrown)),
    ...storedFields(thrown, fields, budget, depth),
    ...(!isWhole && budget.nameClasses?.(thrown)),
    ...(instance !== undefined && { [CLASS_INSTANCE]: instance }),
  }
}

function isBuiltInError(className: string): boolean {
  return /^(DOMException|(Aggregate|Eval|Range|Reference|Syntax|Type|URI)Error)$/.test(className)
}

/**
 * Returns an error's fields that are neither standard nor withheld. A name such as `toString` or `constructor` is left
 * out too, as it would hide what the restored error inherits.
 */
function otherFields(error: object): [string, unknown][] {
  return [...fieldsOf(suppressedPairOf(error) ?? {}), ...fieldsOf(error)].filter(
    ([name]) =>
      !STANDARD_FIELDS.includes(name) &&
      name !== IRREGULAR_FIELDS &&
      name !== AS_THROWN &&
      !(name in Object.prototype),
  )
}

/**
 * Finds an error's HTTP status. Some HTTP clients have it only in the response, which is not kept. The errors of
 * Express and Koa inherit it from their class.
 */
function statusesOf(error: object): object {
  const response = Object(read(error, 'response'))
  const status = read(error, 'status') ?? read(response, 'status') ?? read(response, 'statusCode')
  const statuses = Object.entries({ status, statusCode: read(error, 'statusCode') })
  return Object.fromEntries(statuses.filter(([, value]) => typeof value === 'number'))
}

/** A copy of the error by its `defineClass`. Undefined without one, or if that fails. */
function definedInstance(error: object, budget: Budget): unknown {
  try {
    const opaque = opaqueFormOf(error)
    return opaque && within(opaque, budget)
  } catch {
    return undefined
  }
}

/**
 * Returns the stored form of some fields of the object `of`. A field that cannot be stored or is too large is left out.
 */
function storedFields(
  of: object,
  fields: readonly [string, unknown][],
  budget: Budget,
  depth: number,
): object {
  const stored: [string, unknown][] = []
  const isInClient = isOfClient(of)
  for (const [name, field] of fields.slice(0, FIELDS_MAX)) {
    const kept = keptPart(field, fieldSearch(budget, depth, isInClient))
    const entry = kept === undefined ? undefined : within<[string, unknown]>([name, kept], budget)
    if (entry !== undefined) stored.push(entry)
  }
  return Object.fromEntries(stored)
}

/** Returns the search with which `keptPart` copies one field. Its `special` gets each value that is not plain data. */
function fieldSearch(budget: Budget, depth: number, isInClient: boolean): FieldSearch {
  const special = (value: unknown): unknown => {
    // An error whose class `defineClass` has not registered is converted as a cause is. The result is plain data, which
    // is filtered like the rest of the field. Any other value is copied, and `take` throws if it cannot be stored.
    const isUndefinedError = isError(Object(value)) && opaqueFormOf(value as object) === undefined
    if (!isUndefinedError) return budget.take(value).value
    const error = part(value, budget, depth)
    return keptPart(error && plainError(error), { values: FIELD_VALUES_MAX, isInClient, special })
  }
  return { values: FIELD_VALUES_MAX, isInClient, special }
}

/**
 * Restores the irregular `code` and `errors` of an error that lies within a field. Only the user's code reads it there.
 */
function plainError(error: ErrorValue): ErrorValue {
  const { cause, errors } = error
  const parts = defined({ cause: cause && plainError(cause), errors: errors?.map(plainError) })
  return withIrregularFields({ ...error, ...parts })
}

/**
 * Returns a value as it will be restored, and charges its size to the budget. Returns undefined if it exceeds the
 * budget or cannot be stored.
 */
function within<Value>(value: Value, budget: Budget): Value | undefined {
  try {
    const taken = budget.take(value)
    if (taken.bytes > Math.min(ERROR_DETAILS_BYTES_MAX, budget.bytes)) return undefined
    budget.bytes -= taken.bytes
    return taken.value as Value
  } catch {
    return undefined
  }
}

/** Without `details`, the list of issues from a validator is used. */
function detailsOf(thrown: object): unknown {
  const details = read(thrown, 'details')
  if (details !== undefined) return details
  const issues = read(thrown, 'issues')
  return Array.isArray(issues) ? issues : undefined
}

/** Details of which nothing can be kept are replaced by a text that says why. */
function storedDetails(details: unknown, budget: Budget, depth: number): unknown {
  const kept = storedWhole(details, budget, depth)
  if (kept !== undefined) return kept
  try {
    return `${budget.take(details).bytes} bytes of details, left out`
  } catch {
    return describe(details)
  }
}

/**
 * Returns a storable value whole, except for what is withheld from clients' errors in it. If the whole cannot be
 * stored, it returns the parts that can.
 */
function storedWhole(value: unknown, budget: Budget, depth: number): unknown {
  if (value === undefined) return undefined
  const whole = within(value, budget)
  if (hasLegacyValues()) return whole
  withholdInClientErrors(whole)
  return whole === undefined ? storedParts(value, budget, depth) : whole
}

/** Returns the parts of a value that can be stored and are not withheld, or undefined if there are none. */
function storedParts(value: unknown, budget: Budget, depth: number): unknown {
  // `storedFields` takes only fields, so any other value is passed as a field with an arbitrary name.
  if (!isPlainObject(value)) return read(storedFields({}, [['all', value]], budget, depth), 'all')
  const parts = storedFields(value, fieldsOf(value), budget, depth)
  return Object.keys(parts).length === 0 ? undefined : parts
}

/**
 * Converts a cause or a collected error. Returns undefined if there is none, in a cycle, or when the budget is used up.
 */
function part(thrown: unknown, budget: Budget, depth: number): ErrorValue | undefined {
  if (thrown === undefined || (thrown === null && hasLegacyValues()) || budget.visited.has(thrown))
    return undefined
  if (depth >= ERROR_DEPTH_MAX || budget.parts <= 0 || budget.bytes <= 0) return undefined
  return storedForm(thrown, budget, depth + 1)
}

function isList(errors: unknown): errors is unknown[] {
  return Array.isArray(errors) && errors.length > 0
}

/** Converts the list of errors that an error has collected, as an `AggregateError` does. */
function partsOf(thrown: object, budget: Budget, depth: number): ErrorValue[] | undefined {
  const errors = read(thrown, 'errors')
  // Zod's errors inherit `errors` as another name for their `issues`, which are stored as `details` already. The legacy
  // rules take any `errors` beside `issues` for that alias, even an own field.
  const isAlias =
    Array.isArray(read(thrown, 'issues')) && (hasLegacyValues() || !Object.hasOwn(thrown, 'errors'))
  if (!isList(errors) || isAlias) return undefined
  const parts: ErrorValue[] = []
  for (let at = 0; at < errors.length; at++) {
    const inner = part(errors[at], budget, depth)
    if (inner !== undefined) parts.push(inner)
    else if (budget.parts <= 0 || budget.bytes <= 0) {
      parts.push({ name: 'Error', message: `${errors.length - at} more errors, left out` })
      break
    }
  }
  return parts.length === 0 ? undefined : parts
}

/**
 * The stack of an error and of its causes, each below its name and message. Only for logs and entries, since processes may differ in it.
 */
export function stackOf(thrown: unknown): string {
  const lines: string[] = []
  const visited = new Set<unknown>()
  let error = thrown
  while (error !== undefined && !visited.has(error) && visited.size <= ERROR_DEPTH_MAX) {
    visited.add(error)
    lines.push(`${visited.size === 1 ? '' : 'caused by '}${headOf(error)}${framesOf(error)}`)
    error = typeof error === 'object' && error !== null ? read(error, 'cause') : undefined
  }
  return lines.join('\n').slice(0, ERROR_STACK_CHARS_MAX)
}

function headOf(error: unknown): string {
  if (typeof error !== 'object' || error === null) return thrownText(error).slice(0, HEAD_CHARS_MAX)
  const name = nameOf(error)
  return `${typeof name === 'string' ? name : 'Error'}: ${messageOf(error)}`.slice(0, HEAD_CHARS_MAX)
}

function framesOf(error: unknown): string {
  const stack = typeof error === 'object' && error !== null ? read(error, 'stack') : undefined
  if (typeof stack !== 'string') return ''
  const at = stack.indexOf('\n    at ')
  return at === -1 ? '' : stack.slice(at)
}

/** The fields of a stored error besides the standard ones. */
export function ownFieldsIn(error: ErrorValue): Record<string, unknown> {
  return Object.fromEntries(Object.entries(error).filter(([name]) => !STANDARD_FIELDS.includes(name)))
}

/** Names of the classes of an error, the nearest first, without `Error` itself. */
export function classesOf(error: object): string[] {
  const names: string[] = []
  try {
    for (let of = Object.getPrototypeOf(error); of !== null; of = Object.getPrototypeOf(of)) {
      const name = classOf(of)
      if (!['', 'Error', 'Object'].includes(name)) names.push(name)
    }
  } catch {
    // A revoked proxy, or one that throws.
  }
  return names
}

/** Describes an object in a message: `an instance of Actor`. */
export function describe(value: unknown): string {
  if (typeof value !== 'object' || value === null) return `a ${typeof value}`
  const name = classOf(value)
  return name === '' ? 'an object of no known class' : `an instance of ${name}`
}

function classOf(value: object): string {
  const of = read(value, 'constructor')
  const name: unknown = typeof of === 'function' ? of.name : undefined
  return typeof name === 'string' ? name : ''
}

/** The message of an error; for other objects their JSON. */
function messageOf(thrown: object): string {
  const message = read(thrown, 'message')
  if (typeof message === 'string') return message
  try {
    const isData = classOf(thrown) === 'Object' || Array.isArray(thrown)
    return (isData ? jsonOf(thrown) : textOf(message)) ?? describe(thrown)
  } catch {
    return describe(thrown)
  }
}

/** A name or a message that is no text becomes its JSON. */
function textOf(value: unknown): string | undefined {
  if (typeof value === 'string') return value
  return value === null || hasLegacyValues() ? undefined : jsonOf(value)
}

/**
 * Returns the JSON of a value. Except by the legacy rules, it leaves out credentials, which are recognized as strictly
 * as in a client's error.
 */
function jsonOf(value: unknown): string | undefined {
  const shown = (name: string, part: unknown) =>
    isWithheld(name, part, true) && !hasLegacyValues() ? undefined : part
  try {
    return JSON.stringify(value, shown)
  } catch {
    return undefined
  }
}

function thrownText(thrown: unknown): string {
  return typeof thrown === 'function' ? describe(thrown) : String(thrown)
}

/** Truncates a string to the limit and the remaining budget. */
function cut(text: string, budget: Budget): string {
  const charsMax = Math.min(ERROR_MESSAGE_CHARS_MAX, Math.max(0, budget.bytes))
  budget.bytes -= Math.min(text.length, charsMax)
  return text.length <= charsMax ? text : `${text.slice(0, charsMax)}… (${text.length} characters)`
}
