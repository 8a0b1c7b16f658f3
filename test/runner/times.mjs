/** The table of how long each file takes. The longest start first, and the suite `fast` leaves them out. `--record` writes the times of a run into it. */
import { readFileSync, writeFileSync } from 'node:fs'

const TABLE = new URL('times.json', import.meta.url)
/** Whole seconds by effort and file. */
const recorded = JSON.parse(readFileSync(TABLE, 'utf8'))
/** Shorter files are not recorded, since their order hardly matters. */
const SECONDS_MIN = 3

export function secondsOf(source, effort) {
  return recorded[effort][source] ?? 0
}

export function longestFirst(sources, effort) {
  return sources.toSorted((a, b) => secondsOf(b, effort) - secondsOf(a, effort))
}

/**
 * @param times milliseconds by file; files without one keep their rows
 * @param sources all test files that exist
 */
export function recordTimes(effort, times, sources) {
  const rows = sources.map(source => [
    source,
    source in times ? Math.round(times[source] / 1_000) : recorded[effort][source],
  ])
  recorded[effort] = Object.fromEntries(rows.filter(([, seconds]) => seconds >= SECONDS_MIN))
  writeFileSync(TABLE, `${JSON.stringify(recorded, null, 2)}\n`)
}
