/** The logger that is used if the application passes none: pino, writing warnings and errors to stderr as JSON lines. */

import { hostname } from 'node:os'
import { isMainThread } from 'node:worker_threads'
import type * as Pino from 'pino'
import { toReplyJson } from '#actors/codec/codec.ts'
import { withoutUrlSecrets } from '#actors/codec/error-fields.ts'
import { isAnyError, loggable } from '#actors/codec/loggable.ts'
import { childLogger, fieldsOfLine } from '#actors/model/logger.ts'
import { loadPino } from './load-pino.ts'
import { SystemClock } from './system-clock.ts'
import { visibleLines } from './visible-text.ts'

const NAME = 'perdure'

let shared: HostLogger | undefined

/** pino is loaded with the first line, so a start that has nothing to report does not wait for it. */
export function quietLogger(): HostLogger {
  return {
    warn: (fields, message) => loaded().warn(fields, message),
    error: (fields, message) => loaded().error(fields, message),
    child: fields => childLogger(loaded(), fields),
  }
}

/**
 * Returns the time for a log line. Each line gets a new clock: a clock never goes back, so one that was kept would stay
 * ahead after a test has logged at a faked time.
 */
function now(): number {
  return new SystemClock().now()
}

function loaded(): HostLogger {
  shared ??= pinoLogger()
  return shared
}

function pinoLogger(): HostLogger {
  const pino = loadPino()
  // Synchronous: it needs no thread, and a line that is logged just before the process ends is not lost.
  const direct = pino.destination({ dest: 2, sync: true })
  const stream = {
    write: (line: string) => void (isRedirected() ? process.stderr : direct).write(visibleLines(line)),
  }
  const common = {
    name: NAME,
    timestamp: () => `,"time":${now()}`,
    // Errors are converted before pino gets them, so its own serializer for `err` is turned off.
    serializers: { err: (value: unknown) => value },
  }
  const own = pino(
    { ...common, level: 'warn', formatters: { log: fields => JSON.parse(jsonOf(fields)) } },
    stream,
  )
  // The application's own lines are written from `info` up, as plain JSON.
  const application = pino({ ...common, level: 'info', hooks: { logMethod: logAnyValue } }, stream)
  // Children inherit this from their parents. pino calls no hook for the fields of a child.
  const { child } = application
  application.child = function (this: Pino.Logger, fields, options) {
    return Reflect.apply(child, this, [loggable(fields), options])
  }
  return {
    warn: (fields, message) => own.warn(fields, message),
    error: (fields, message) => own.error(fields, message),
    child: fields => application.child(fields),
  }
}

/**
 * A hook that makes the arguments of an application's log call safe for pino. The first argument is either the message
 * or an object of fields. If an error is logged without a message, the line gets the error's message.
 */
function logAnyValue(
  this: Pino.Logger,
  [first, ...values]: unknown[],
  method: (...values: never[]) => void,
): void {
  const rest = values.map(formattable)
  if (typeof first !== 'object') return Reflect.apply(method, this, [formattable(first), ...rest])
  const fields = loggable(fieldsOfLine(first)) as { readonly err?: { readonly message?: unknown } }
  const isUnexplained = rest.length === 0 && isAnyError(first)
  Reflect.apply(method, this, isUnexplained ? [fields, fields.err?.message] : [fields, ...rest])
}

/** Makes a value safe for pino to put into a message, either as JSON by `%o` or as text by `%s`. */
function formattable(value: unknown): unknown {
  const safe = loggable(value)
  if (typeof safe !== 'object' || safe === null) return safe
  return Object.defineProperty(safe, 'toString', { value: () => textOf(value, safe), enumerable: false })
}

function textOf(value: unknown, safe: object): string {
  try {
    return isAnyError(value) ? withoutUrlSecrets(String(value)) : String(value)
  } catch {
    return toReplyJson(safe)
  }
}

/** Errors, maps and big integers at any depth are written as in replies, if all values can be. */
function jsonOf(fields: object): string {
  try {
    return toReplyJson(fields)
  } catch {
    return toReplyJson(loggable(fields))
  }
}

/** Whether stderr is not simply the file descriptor: in a worker thread, or while a test or a tool intercepts it. */
function isRedirected(): boolean {
  return !isMainThread || process.stderr.write !== Object.getPrototypeOf(process.stderr).write
}

export interface HostLogger {
  warn(fields: object, message: string): void
  error(fields: object, message: string): void
  /**
   * Creates the child loggers that activities and workflows get. If your logger has no `child`, they write to your
   * logger directly.
   */
  child?(fields: Record<string, unknown>): unknown
}

/** Identifies this process for people, by the fields that its log lines have. */
export function processName(): string {
  return `${hostname()}:${process.pid}`
}
