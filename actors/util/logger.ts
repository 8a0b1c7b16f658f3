/** The logger that activities and workflows get: a child of the application's logger, with pino's methods. */
import { format, types } from 'node:util'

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
      if (typeof first !== 'object') return parent[level]?.({ ...fields }, format(first, ...rest))
      if (!types.isNativeError(first)) return parent[level]?.({ ...fields, ...first }, format(...rest))
      parent[level]?.({ ...fields, err: first }, format(...rest) || first.message)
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
