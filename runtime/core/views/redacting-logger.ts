/** Applies `redact` to the lines of the runtime, and to those of activities and workflows. */

import { loggable } from '#actors/codec/loggable.ts'
import { childLogger } from '#actors/model/logger.ts'
import type { HostLogger } from '../util/default-logger.ts'
import { type Fields, inText, type Names, redacted } from '../util/redacted-value.ts'

const LEVELS = ['trace', 'debug', 'info', 'warn', 'error', 'fatal'] as const

/** @param names may grow later. While there are none, the lines are passed on as they are. */
export function redactingLogger(logger: HostLogger, names: Names): HostLogger {
  const hidden = (fields: object) => (names.size === 0 ? fields : redacted(loggable(fields), names)) as Fields
  const to =
    <Level extends string>(target: Record<Level, HostLogger['warn']>, level: Level): HostLogger['warn'] =>
    (fields, message) =>
      target[level](hidden(fields), inText(message, names))
  return {
    warn: to(logger, 'warn'),
    error: to(logger, 'error'),
    child(fields) {
      const child = childLogger(logger, hidden(fields))
      if (names.size === 0) return child
      const levels = LEVELS.filter(level => level in child).map(level => [level, to(child, level)])
      // A call such as `log.info('user %j', user)` has values among its arguments. This outer logger formats them into
      // the message first, so that the redaction of the message covers them.
      return childLogger(Object.fromEntries(levels), {})
    },
  }
}
