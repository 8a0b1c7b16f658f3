/**
 * A notice is a dead letter that only reports something. It cannot be retried, and stays until a person drops it. The
 * console imports this module too.
 */

/** The names of the notices' errors, which are stored. */
export const TOO_MANY_UNEXPECTED = 'TooManyUnexpectedEvents'
export const ACTION_FAILED = 'ActionFailed'

export const NOT_RETRIED =
  'These dead letters only report what has happened, so they cannot be retried. Drop them once you have dealt with that.'

export function isNotice({ name }: { readonly name: string }): boolean {
  return name === TOO_MANY_UNEXPECTED || name === ACTION_FAILED
}
