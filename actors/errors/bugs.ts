/** The errors that the option `onBug` concerns. */

export function isTypeOrReferenceError(thrown: unknown): boolean {
  return thrown instanceof TypeError || thrown instanceof ReferenceError
}
