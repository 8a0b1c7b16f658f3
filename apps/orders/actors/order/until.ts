/**
 * Delays that end at a given date. In a machine, `Date.now()` is the time of the command, so a replay gives the same
 * delay.
 */

/**
 * Returns the milliseconds until `at`, which is in milliseconds since 1970, or 0 for a past date.
 *
 * A negative delay would give a timer that was due in the past. After downtime, such a timer waits until the stored
 * messages have been handled, and would hold up the order's calls meanwhile. The exact time is not needed, since an
 * order that begins after its date is overdue anyway.
 */
export function until(at: number): number {
  return Math.max(0, at - Date.now())
}
