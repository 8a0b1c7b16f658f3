/**
 * Delays that end at a given date. In a machine, `Date.now()` is the time of the command, so a replay gives the same
 * delay.
 */

/**
 * Milliseconds until `at` (milliseconds since 1970); 0 for a past date. After downtime, a negative delay would wait for
 * the stored messages, and hold up the order's calls meanwhile. An order that begins after its date is overdue anyway.
 */
export function until(at: number): number {
  return Math.max(0, at - Date.now())
}
