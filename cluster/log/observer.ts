/**
 * Reports a member's appends to the log, for metrics. It influences nothing; without an observer nothing is measured.
 */
import type { BatchOutcome } from './atomic-batch.js'

/** One message, or atomic batch of several, that was sent to the log, and what the server said of it. */
export interface LogAppendReport {
  readonly outcome: BatchOutcome['kind']
  /** Commits and claims in it, each of a different shard. */
  readonly commits: number
  readonly messages: number
  readonly bytes: number
  /** Until the reply, or until the wait for it ended. */
  readonly ms: number
}

/** Told whether the servers have space for a shard's commits. */
export interface LogStorage {
  fails(place: 'cluster', reason: string, shard: number): void
  works(place: 'cluster', shard: number): void
}

export interface ClusterObserver {
  appended(inFlightCommit: LogAppendReport): void
}
