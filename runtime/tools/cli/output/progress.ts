/** Shows on standard error how far a long command has come. */

import type { Clock } from '#actors/ports/clock.js'
import { SystemClock } from '#runtime/core/util/system-clock.js'
import { printError } from './output.js'

const TERMINAL_MS = 1_000
const LOG_MS = 10_000

/** Returns a function that counts one item. A command that ends soon prints nothing. */
export function countProgress(
  step: string,
  total?: number,
  clock: Pick<Clock, 'elapsed'> = new SystemClock(),
): () => void {
  const intervalMs = process.stderr.isTTY ? TERMINAL_MS : LOG_MS
  let printedAt = clock.elapsed()
  let done = 0
  return () => {
    done++
    if (clock.elapsed() - printedAt < intervalMs) return
    printedAt = clock.elapsed()
    // A running runtime adds actors meanwhile.
    const counts = total === undefined ? [done] : [done, Math.max(done, total)]
    printError(`${step}: ${counts.map(count => count.toLocaleString('en')).join(' of ')}`)
  }
}
