/** Waits for what comes in its own time. */
import { setTimeout as delay } from 'node:timers/promises'
import { PATIENCE_MS } from './patience.js'

/** Looks often at first, and then no more than it takes: others need the machine for what is waited for. */
const LOOK_MS = { first: 2, last: 40, factor: 1.2 }

/**
 * What `look` answers as soon as that is something; what it throws counts as nothing: a server is away, a leader is not
 * elected.
 *
 * @param seen what there was instead, for who reads the failure.
 */
export async function until<T extends object | string | number | bigint | true | null>(
  look: () => Promise<T | undefined> | T | undefined,
  seen?: () => string,
): Promise<T> {
  const end = performance.now() + PATIENCE_MS
  for (let pauseMs = LOOK_MS.first; ; pauseMs = Math.min(LOOK_MS.last, pauseMs * LOOK_MS.factor)) {
    let cause: unknown
    try {
      const found = await look()
      if (found !== undefined) return found
    } catch (error) {
      cause = error
    }
    if (performance.now() > end) {
      const instead = seen === undefined ? '' : `\nwhat there was:\n${seen()}`
      throw new Error(`what was waited for did not come: ${look.toString()}${instead}`, { cause })
    }
    await delay(pauseMs)
  }
}
