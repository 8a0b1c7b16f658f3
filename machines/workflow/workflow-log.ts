/** The `log` of a workflow's code. It only collects lines: the engine writes them once their step is committed. */
import { types } from 'node:util'
import { normalize } from '../../actors/codec/codec.js'
import type { LogLine } from '../../actors/model/logic.js'
import { childLogger, type Logger } from '../../actors/util/logger.js'

const LEVELS = ['trace', 'debug', 'info', 'warn', 'error', 'fatal'] as const

/** An object whose own property `log` makes the logger when it is read, which most code never does. */
export class WithLog {
  readonly #write: (line: LogLine) => void

  constructor(write: (line: LogLine) => void, hasLog: boolean) {
    this.#write = write
    if (hasLog) Object.defineProperty(this, 'log', WithLog.#property)
  }

  /** Shared, since an object with a getter of its own is slow to make. */
  static readonly #property: PropertyDescriptor & ThisType<WithLog> = {
    enumerable: true,
    configurable: true,
    get() {
      return workflowLog(this.#write)
    },
  }
}

function workflowLog(write: (line: LogLine) => void): Logger {
  const methods = LEVELS.map(level => [
    level,
    (fields: object, message: string) => write({ level, fields: copyOf(fields), message }),
  ])
  return childLogger(Object.fromEntries(methods), {})
}

/** The code may change the values before the line is written. Errors, and what cannot be copied, are passed as they are. */
function copyOf(fields: object): object {
  const copied = (value: unknown) => {
    try {
      return types.isNativeError(value) ? value : normalize(value)
    } catch {
      return value
    }
  }
  return Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, copied(value)]))
}
