/**
 * Converts an error that an activity threw to the outcome of its attempt. The error's class is known only here, so this
 * decides whether the policy allows a retry and reads the delay that the error asks for.
 */
import { toErrorWithClasses } from '#actors/codec/codec.ts'
import { read, suppressedPairOf } from '#actors/codec/error-fields.ts'
import { classesOf } from '#actors/codec/error-value.ts'
import { NON_RETRYABLE } from '#actors/errors/class-names.ts'
import { storedError } from '#actors/errors/wire-error.ts'
import type { Failure } from '#actors/model/command.ts'
import type { ActivityPolicy, ErrorClass } from '#actors/model/logic.ts'
import { toMs } from '#actors/options/duration.ts'

/** Each disposal that fails adds two errors. */
const CAUSES_MAX = 64

export function failureOf(
  thrown: unknown,
  { nonRetryable, nonRetryableClasses = [] }: Pick<ActivityPolicy, 'nonRetryable' | 'nonRetryableClasses'>,
  heartbeat: unknown,
): Failure {
  const causes = causesOf(thrown)
  const retryAfterMs = causes.map(cause => toMs(read(cause, 'retryAfterMs'))).find(isWait)
  // `'Error'` in `nonRetryable` matches only if the thrown error itself has that name. `isNamed` skips that name, since
  // it is called for the causes too. The name is read from `thrown`, since the stored error may carry the name of its
  // class instead.
  const isPlainError = nonRetryable.includes('Error') && read(Object(thrown), 'name') === 'Error'
  return {
    status: 'error',
    ...storedError(thrown, toErrorWithClasses(thrown, nonRetryableClasses)),
    retry:
      !isPlainError &&
      !causes.some(cause => isNamed(cause, nonRetryable) || isInstance(cause, nonRetryableClasses)),
    ...(heartbeat === undefined ? {} : { heartbeat }),
    ...(retryAfterMs === undefined ? {} : { retryAfterMs }),
  }
}

/** Whether the error was thrown because a signal was aborted for that reason. */
export function isAbortError(thrown: unknown, reason: unknown): boolean {
  return causesOf(thrown).some(cause => cause === reason || read(cause, 'name') === 'AbortError')
}

/** Returns the error and those within it, the nearest first: its causes, and both errors of a `SuppressedError`. */
function causesOf(thrown: unknown): object[] {
  const causes = new Set([thrown].filter(isObject))
  // The loop also visits the errors that it adds.
  for (const error of causes) {
    if (causes.size >= CAUSES_MAX) break
    const pair = suppressedPairOf(error)
    for (const inner of [read(error, 'cause'), pair?.suppressed, pair?.error])
      if (isObject(inner)) causes.add(inner)
  }
  return [...causes]
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null
}

/**
 * Whether a name matches the error's class, one of its base classes, its name or its code. `Error`, the base of all,
 * matches only errors with exactly that name.
 */
function isNamed(error: object, names: readonly string[]): boolean {
  const name = read(error, 'name')
  const code = read(error, 'code')
  return (
    (typeof name === 'string' && name !== 'Error' && names.includes(name)) ||
    ((typeof code === 'string' || typeof code === 'number') && names.includes(String(code))) ||
    classesOf(error).some(name => names.includes(name))
  )
}

/** Whether the error is an instance of one of the classes, or a `NonRetryableError`, which has that mark. */
function isInstance(error: object, classes: readonly ErrorClass[]): boolean {
  try {
    return NON_RETRYABLE in error || classes.some(errorClass => error instanceof errorClass)
  } catch {
    // `instanceof` throws on a revoked proxy, and on one whose trap throws.
    return false
  }
}

export function isWait(ms: unknown): ms is number {
  return typeof ms === 'number' && ms >= 0 && Number.isFinite(ms)
}
