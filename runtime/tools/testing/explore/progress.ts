/** Shows how far a search has come. It writes whole lines, which test runners pass on, and nothing for a short search. */

import { realTime } from '../virtual-clock.ts'
import type { ExploreOptions } from './types.ts'

const EVERY_MS = 2_000

export function progressOnStderr(): NonNullable<ExploreOptions['onProgress']> {
  let shownAt = realTime.elapsed()
  return ({ done, total }) => {
    if (realTime.elapsed() - shownAt < EVERY_MS) return
    shownAt = realTime.elapsed()
    process.stderr.write(`explore: tried ${done} of ${total} disturbances so far, and found no failure\n`)
  }
}
