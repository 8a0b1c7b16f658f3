/** The mentions bench: what a search of all stored data costs, and how long it blocks other work at a time. */

import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { buildAsShipped } from './as-shipped.ts'
import type { Bench, Line } from './bench.ts'
import { fill } from './fill.ts'
import { round } from './statistics.ts'

const ORDERS = 200_000

export const mentionsBench: Bench = {
  name: 'mentions',
  question: 'what a search of all stored data costs, and how long it blocks the event loop',
  async *run({ actors = ORDERS, directory, progress }) {
    const path = join(directory, 'mentions')
    const bytes = await fill(path, 0, actors, share => progress(`mentions: ${share}`))
    const program = await buildAsShipped(new URL('./mentions-program.ts', import.meta.url))
    // In a new process, whose peak memory is that of the search and not of the filling.
    const measured: Line = JSON.parse(execFileSync(process.execPath, [program, path], { encoding: 'utf8' }))
    yield { orders: actors, journalMb: round(bytes / 1e6), ...measured }
  },
}
