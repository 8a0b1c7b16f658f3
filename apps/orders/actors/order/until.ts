/**
 * Delays that end at a given date. In a machine, `Date.now()` is the time of the command, so a replay gives the same
 * delay.
 */

/** Returns the milliseconds until `at`, which is in milliseconds since 1970, or 0 for a past date. */
export function until(at: number): number {
  return Math.max(0, at - Date.now())
}
