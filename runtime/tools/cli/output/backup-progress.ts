/** Shows on stderr how far a backup or a restore is. */
import { statSync } from 'node:fs'
import { join } from 'node:path'
import type { Clock } from '#actors/ports/clock.js'
import { repeat } from '#actors/ports/timers.js'
import type { OnProgress } from '#runtime/hosts/backup/backup-format.js'
import { printError } from './output.js'

/** The least time between two lines, and the time after which a step that reports nothing is printed again. */
const INTERVAL_MS = 1_000
const SILENCE_MS_MAX = 5_000

interface ProgressOptions {
  readonly clock: Clock
  readonly isQuiet: boolean | undefined
  /** Describes the work until it reports a step. */
  readonly describe?: (() => string) | undefined
}

export async function withProgress<Result>(
  { clock, isQuiet, describe = () => 'starting' }: ProgressOptions,
  work: (onProgress: OnProgress) => Promise<Result>,
): Promise<Result> {
  if (isQuiet) return work(() => {})
  const startedAt = clock.elapsed()
  let printedAt = startedAt
  let describeStep = describe
  const printAfter = (ms: number): void => {
    if (clock.elapsed() - printedAt < ms) return
    printedAt = clock.elapsed()
    printError(`${describeStep()} (${Math.round((printedAt - startedAt) / 1000)} s)`)
  }
  const stop = repeat(clock, INTERVAL_MS, async () => printAfter(SILENCE_MS_MAX))
  return work((step, done, total) => {
    const counts = () => [done, total].flatMap(count => count?.toLocaleString('en') ?? []).join(' of ')
    describeStep = () => (done === undefined ? step : `${step}: ${counts()}`)
    printAfter(done === undefined ? SILENCE_MS_MAX : INTERVAL_MS)
  }).finally(stop)
}

/** Another thread or process copies the journal, so only the size of the copy shows how far that is. */
export function describeCopy(to: string): string {
  const step = 'copying and checking the journal'
  try {
    const { size } = statSync(join(`${to}.unfinished`, 'journal.db'))
    return `${step}: ${size.toLocaleString('en')} bytes`
  } catch {
    return step
  }
}
