/** Serializes errors between threads, because structured cloning loses their class and custom fields. */
import { SetupError, type SetupErrorCode } from '../../../actors/errors.js'
import { translated } from '../database.js'

export interface Failure {
  /** Set for a `SetupError`. */
  readonly code?: SetupErrorCode
  readonly details?: Readonly<Record<string, unknown>>
  readonly message: string
  readonly stack?: string
}

/** @param journal the file to which disk errors are attributed. */
export function failureOf(found: unknown, journal: string): Failure {
  const error = translated(found, journal)
  if (error instanceof SetupError) return { code: error.code, message: error.message, details: error.details }
  if (!(error instanceof Error)) return { message: String(error) }
  return error.stack === undefined
    ? { message: error.message }
    : { message: error.message, stack: error.stack }
}

export function errorOf({ code, details, message, stack }: Failure): Error {
  if (code !== undefined) return new SetupError(code, message, details)
  const error = new Error(message)
  if (stack !== undefined) error.stack = stack
  return error
}
