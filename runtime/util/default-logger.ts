/** The logger that is used if the application passes none: pino, writing warnings and errors to stderr as JSON lines. */
import { createRequire } from 'node:module'
import { hostname } from 'node:os'
import { isMainThread } from 'node:worker_threads'
import type * as Pino from 'pino'
import { toReplyJson } from '../../actors/codec/codec.js'
import { here } from '../../actors/util/here.js'
import { SystemClock } from './system-clock.js'
import { visibleLines } from './visible-text.js'

const NAME = 'perdure'

let shared: HostLogger | undefined

/** pino is loaded with the first line, so a start that has nothing to report does not wait for it. */
export function quietLogger(): HostLogger {
  return {
    warn: (fields, message) => loaded().warn(fields, message),
    error: (fields, message) => loaded().error(fields, message),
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
  return pino(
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
    process.stderr.write(visibleLines(`${toReplyJson({ ...head, ...fields, msg })}\n`))
  }
  return { warn: at(40), error: at(50) }
}

export interface HostLogger {
  warn(fields: object, message: string): void
  error(fields: object, message: string): void
}
