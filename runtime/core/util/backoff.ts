/** The backoff of a client, worker or consumer that cannot reach its runtime. */

import { RECONNECT_INITIAL_MS, RECONNECT_MS_MAX } from '#actors/limits/limits.ts'

/** @param retries how many have been made since the last success */
export function reconnectDelayMs(retries: number): number {
  return Math.min(RECONNECT_INITIAL_MS * 2 ** retries, RECONNECT_MS_MAX)
}
