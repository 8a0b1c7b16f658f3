/**
 * Errors that end a demo. They use the codes of Perdure's own errors.
 */
import { PerdureError } from 'perdure'

/** One of the demo's processes did not start, or ended unexpectedly. */
export class ProcessError extends PerdureError {
  constructor(what: string) {
    super('Unavailable', what, { retryable: true })
  }
}
