/**
 * Errors that end a demo. They use the codes of Perdure's own errors.
 */
import { PerdureError } from 'perdure'

/** Input that does not contain valid orders. */
export class InputError extends PerdureError {
  /** @param place file and line */
  constructor(place: string, expected: string, found: string) {
    super('InvalidEvent', `${place}: expected ${expected}, found ${found}`, { details: { expected, found } })
  }
}

/** One of the demo's processes did not start, or ended unexpectedly. */
export class ProcessError extends PerdureError {
  constructor(what: string) {
    super('Unavailable', what, { retryable: true })
  }
}
