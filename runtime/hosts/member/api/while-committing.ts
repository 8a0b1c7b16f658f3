/** Ends the wait for an erasure, which has no timeout, when the member cannot commit. */

import { JournalFullError, UnavailableError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { Clock } from '#actors/ports/clock.ts'
import { repeat } from '#actors/ports/timers.ts'
import type { StorageHealth } from '#runtime/core/util/storage-health.ts'

export interface CommitWatchDeps {
  readonly storage: StorageHealth
  readonly clock: Clock
  readonly limits: Limits
}

/**
 * Waits for `work`, but rejects as soon as commits are found to be blocked. The work itself continues once commits do.
 * @param subject what the error is about
 * @throws JournalFullError, UnavailableError
 */
export function whileCommitting<Result>(
  work: Promise<Result>,
  subject: string,
  { storage, clock, limits }: CommitWatchDeps,
): Promise<Result> {
  const { promise: blocked, reject } = Promise.withResolvers<never>()
  const stop = repeat(clock, limits.streamsCheckMs, async () => {
    // The NATS servers (`cluster`) or this member's disk (`journal`) may be out of space, or commits may hang
    // (`stalled`).
    const full = storage.problemAt('cluster') ?? storage.problemAt('journal')
    const stall = storage.problemAt('stalled')
    if (full !== undefined) reject(new JournalFullError(subject, full))
    else if (stall !== undefined)
      reject(new UnavailableError(`the erasure is not complete (${stall}): repeat it`, subject))
  })
  return Promise.race([work, blocked]).finally(stop)
}
