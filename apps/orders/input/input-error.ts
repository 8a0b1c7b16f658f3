/** The error for a file of orders that cannot be read. It names the place, and what was expected there. */
import { PerdureError } from 'perdure'

/** Input that does not contain valid orders. */
export class InputError extends PerdureError {
  /** @param place file and line */
  constructor(place: string, expected: string, found: string) {
    super('InvalidEvent', `${place}: expected ${expected}, found ${found}`, { details: { expected, found } })
  }
}
