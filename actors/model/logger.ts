/** The logger that activities and workflows get: a child of the application's logger, with pino's methods. */
import { format, inspect } from 'node:util'
import { read, withoutUrlSecrets } from '../codec/error-fields.ts'
import { isAnyError, loggable, withLoggableErrors } from '../codec/loggable.ts'
import { prototypeHere } from '../util/objects.ts'

interface LogMethod {
  (message: string, ...values: unknown[]): void
  (fields: unknown, message?: string, ...values: unknown[]): void
}

/** The methods of a pino logger. */
export interface Logger {
  readonly trace: LogMethod
  readonly debug: LogMethod
  readonly info: LogMethod
  readonly warn: LogMethod
  readonly error: LogMethod
  readonly fatal: LogMethod
  child(fields: Record<string, unknown>): Logger
}

type Level = Exclude<keyof Logger, 'child'>

/** Only `warn` and `error` are required of the application's logger. */
type ParentLogger = { readonly [Name in Level]?: (fields: object, message: string) => void } & {
  child?(fields: Record<string, unknown>): unknown
}

/** A logger that adds `fields` to each line. If the parent has no `child` like pino's, the levels that it lacks are not logged. */
export function childLogger(parent: ParentLogger, fields: Record<string, unknown>): Logger {
  const child = typeof parent.child === 'function' ? (parent.child(fields) as Logger | undefined) : undefined
  if (typeof child?.info === 'function') return child
  const method =
    (level: Level): LogMethod =>
    (first: unknown, ...rest: unknown[]) => {
      // As in pino, the first argument is either the message or an object with fields. An error without a message
      // argument gives the line its own message.
      if (typeof first !== 'object') return parent[level]?.({ ...fields }, messageOf([first, ...rest]))
      const message =
        messageOf(rest) || (isAnyError(first) ? withoutUrlSecrets(messageOf([read(first, 'message')])) : '')
      parent[level]?.({ ...fields, ...fieldsOfLine(first) }, message)
    }
  return {
    trace: method('trace'),
    debug: method('debug'),
    info: method('info'),
    warn: method('warn'),
    error: method('error'),
    fatal: method(parent.fatal === undefined ? 'error' : 'fatal'),
    child: more => childLogger(parent, { ...fields, ...more }),
  }
}

/** Never throws, since that would fail the step or the attempt that logs. */
function messageOf(values: readonly unknown[]): string {
  try {
    return format(...values.map(formattable))
  } catch {
    // `format` can throw, for example on a bigint in `%j`.
    return format(...values.map(value => (typeof value === 'string' ? value : inspect(loggable(value)))))
  }
}

/** Makes a value safe to format. An error would show all its fields, such as an HTTP client's request. */
function formattable(value: unknown): unknown {
  const text = () => withoutUrlSecrets(String(value))
  if (isAnyError(value)) return text()
  const safe = withLoggableErrors(value)
  // If the value holds an error, `safe` is a converted copy, which lacks the value's own `toString`. The copy gets a
  // replacement, so that `%s` still shows the value's text.
  if (Object.is(safe, value) || !hasOwnText(value as object)) return safe
  return Object.defineProperty(safe, 'toString', { value: text })
}

/** Whether `%s` would convert the object to a string instead of inspecting it. */
function hasOwnText(value: object): boolean {
  return [value.toString, Reflect.get(value, Symbol.toPrimitive)].some(
    method => typeof method === 'function' && !String(method).includes('[native code]'),
  )
}

/**
 * Turns the first argument of a log method into fields. An error goes under `err`, and a value without fields
 * of its own, such as a list, under `value`.
 */
export function fieldsOfLine(first: object | null): object {
  if (isAnyError(first)) return { err: first }
  try {
    const fields = { ...first }
    const isPlain = first === null || prototypeHere(first) === Object.prototype
    return isPlain || (Object.keys(fields).length > 0 && !(Symbol.iterator in first))
      ? fields
      : { value: first }
  } catch {
    return { value: first }
  }
}
