/** The logger that is used if the application passes none: pino, writing warnings and errors to stderr as JSON lines. */

import { createRequire } from 'node:module'
import { hostname } from 'node:os'
import { inspect } from 'node:util'
import { isMainThread } from 'node:worker_threads'
import type * as Pino from 'pino'
import { toReplyJson } from '../../actors/codec/codec.js'
import { here } from '../../actors/util/here.js'
import { childLogger } from '../../actors/util/logger.js'
import { SystemClock } from './system-clock.js'
import { visibleLines } from './visible-text.js'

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

function loaded(): HostLogger {
  shared ??= pinoLogger() ?? plainLogger()
  return shared
}

/**
 * Undefined if pino cannot be loaded: it is not installed beside a bundle, or the process is out of file descriptors.
 * Bundlers do not follow this `require`. If they did, an ESM bundle without a `require` of its own would fail to load.
 */
function pinoLogger(): HostLogger | undefined {
  let pino: typeof Pino.pino
  try {
    pino = createRequire(here)('pino')
  } catch {
    return undefined
  }
  const clock = new SystemClock()
  // Synchronous: it needs no thread, and a line that is logged just before the process ends is not lost.
  const direct = pino.destination({ dest: 2, sync: true })
  const root = pino(
    {
      name: NAME,
      level: 'warn',
      timestamp: () => `,"time":${clock.now()}`,
      // Errors, maps and big integers at any depth are written as in replies.
      formatters: { log: fields => JSON.parse(toReplyJson(fields)) },
      serializers: { err: value => value },
    },
    { write: line => void (isRedirected() ? process.stderr : direct).write(visibleLines(line)) },
  )
  // The application's own lines are written from `info` up, and may hold any value.
  const options = {
    level: 'info',
    formatters: { log: (fields: object) => fields },
    serializers: { err: pino.stdSerializers.err },
  }
  return {
    warn: (fields, message) => root.warn(fields, message),
    error: (fields, message) => root.error(fields, message),
    child: fields => root.child(fields, options),
  }
}

/** Whether stderr is not simply the file descriptor: in a worker thread, or while a test or a tool intercepts it. */
function isRedirected(): boolean {
  return !isMainThread || process.stderr.write !== Object.getPrototypeOf(process.stderr).write
}

/** Writes the same lines as pino. */
function plainLogger(): HostLogger {
  const clock = new SystemClock()
  const at = (level: number) => (fields: object, msg: string) => {
    const head = { level, time: clock.now(), pid: process.pid, hostname: hostname(), name: NAME }
    process.stderr.write(visibleLines(`${lineOf(head, fields, msg)}\n`))
  }
  const levels = { info: at(30), warn: at(40), error: at(50) }
  return levels
}

function lineOf(head: object, fields: object, msg: string): string {
  try {
    return toReplyJson({ ...head, ...fields, msg })
  } catch {
    return toReplyJson({ ...head, fields: inspect(fields), msg })
  }
}

export interface HostLogger {
  warn(fields: object, message: string): void
  error(fields: object, message: string): void
  /** Makes the loggers of activities and workflows. Without it, their lines go to the methods of this logger. */
  child?(fields: Record<string, unknown>): unknown
}

/** Identifies this process for people, by the fields that its log lines have. */
export function processName(): string {
  return `${hostname()}:${process.pid}`
}
