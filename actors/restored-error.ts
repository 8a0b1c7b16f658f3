/**
 * Turns stored errors into errors again, with name, code, details, causes and, if known, their stack. Their class is not restored.
 */

import { defined } from './defined.js'
import { type ErrorValue, StepFailedError, type TracedErrorValue } from './errors.js'

const HIDDEN = { writable: true, enumerable: false, configurable: true }

export function errorOf(value: TracedErrorValue): Error {
  const { name, message, code, details, cause, errors } = value
  const options = cause === undefined ? undefined : { cause: errorOf(cause) }
  const error =
    errors === undefined
      ? new Error(message, options)
      : new AggregateError(errors.map(errorOf), message, options)
  Object.defineProperty(error, 'name', { value: name, ...HIDDEN })
  // The place where the error is restored would be misleading.
  Object.defineProperty(error, 'stack', { value: value.stack ?? `${name}: ${message}`, ...HIDDEN })
  return Object.assign(error, defined({ code, details }))
}

/** An error and its causes in one line. */
export function explained({ message, cause }: ErrorValue): string {
  const reasons = [message]
  for (let of = cause; of !== undefined; of = of.cause)
    // Many errors repeat the message of their cause.
    if (!reasons.some(one => one.includes(of.message))) reasons.push(`caused by ${of.name}: ${of.message}`)
  return reasons.join('; ')
}

/** The error for the sender of a command on which the actor's code has thrown. */
export function stepFailed(actorId: string, seq: number, error: TracedErrorValue): StepFailedError {
  return new StepFailedError(actorId, seq, explained(error), errorOf(error))
}
