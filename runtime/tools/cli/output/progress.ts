/** Shows on standard error how far a long command has come. */

import type { Clock } from '#actors/ports/clock.ts'
import { repeat } from '#actors/ports/timers.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import type { OnProgress } from '#runtime/hosts/backup/backup-format.ts'
import { printError } from './output.ts'

const TERMINAL_MS = 1_000
const LOG_MS = 10_000
const SILENCE_MS_MAX = 5_000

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
    // The count may pass the total, because a running runtime adds actors meanwhile.
    printError(formatStep(step, done, total === undefined ? undefined : Math.max(done, total)))
  }
}

/**
 * Runs work that reports its steps, and prints them. On a terminal, a step that reports nothing is printed again now
 * and then.
 * @param describe describes the work until it reports a step
 */
export function withProgress<Result>(
  { clock, isQuiet }: { readonly clock: Clock; readonly isQuiet?: boolean | undefined },
  work: (onProgress: OnProgress) => Promise<Result>,
  describe = (): string => 'starting',
): Promise<Result> {
  const startedAt = clock.elapsed()
  let printedAt = startedAt
  let describeStep = describe
  // Prints the current step, unless a line was printed within the last `ms` milliseconds.
  const printAfter = (ms: number, suffix = ''): void => {
    if (isQuiet || clock.elapsed() - printedAt < ms) return
    printedAt = clock.elapsed()
    printError(describeStep() + suffix)
  }
  const stop = repeat(clock, TERMINAL_MS, async () => {
    if (process.stderr.isTTY)
      printAfter(SILENCE_MS_MAX, ` (${Math.round((clock.elapsed() - startedAt) / 1000)} s)`)
  })
  return work((step, done, total) => {
    describeStep = () => formatStep(step, done, total)
    // A step with a count is printed up to once a second. One without has less to tell, and is printed less often.
    printAfter(done === undefined ? SILENCE_MS_MAX : TERMINAL_MS)
  }).finally(stop)
}

function formatStep(step: string, done?: number, total?: number): string {
  const counts = [done, total].flatMap(count => count?.toLocaleString('en') ?? [])
  return done === undefined ? step : `${step}: ${counts.join(' of ')}`
}
