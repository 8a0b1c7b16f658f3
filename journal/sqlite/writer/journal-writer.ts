/**
 * The interface between a journal and its writer, whether that runs in the same thread or another. Reports arrive in
 * the order of the writer's actions.
 */

import type { AttributeIndexBatch } from '../../../actors/ports/journal.js'
import type { JournalMetadata } from '../../common/journal-metadata.js'
import type { PackedSegment } from '../../segment/segment.js'
import type { Damage } from '../tables/actor-table.js'
import type { BlobTask } from './blob-rows.js'

export type Report =
  /** This commit and all earlier ones are durable. */
  | { readonly kind: 'committed'; readonly number: number }
  /** The write failed and changed nothing. */
  | { readonly kind: 'refused'; readonly error: unknown }
  /** Materialization of all commits so far has begun. Later ones go into a new memtable. */
  | { readonly kind: 'begun' }
  /** All commits up to this number are materialized. */
  | { readonly kind: 'materialized'; readonly number: number }
  /** Removed entries were taken out of their segments, so more pages may be free. */
  | { readonly kind: 'freed' }
  /** All removals that a compaction waits for are applied. */
  | { readonly kind: 'cleaned' }
  /** Background work has stopped because the disk is full. */
  | { readonly kind: 'stalled'; readonly error: unknown }
  | { readonly kind: 'damaged'; readonly damage: Damage }
  /** Fatal: nothing more will be written. */
  | { readonly kind: 'failed'; readonly error: unknown }

/** Work besides commits. */
export type MaintenanceTask =
  /** Only writes the buffered commits, as happens before every task. */
  | { readonly kind: 'catch-up' }
  | { readonly kind: 'attributes'; readonly entry: AttributeIndexBatch }
  | { readonly kind: 'blob'; readonly task: BlobTask }
  /** Compacts the file in place. The result is 0 when a reader kept the write-ahead log from being emptied. */
  | { readonly kind: 'vacuum'; readonly upTo: number }
  | {
      readonly kind: 'fingerprint'
      readonly type: string
      readonly version: string
      readonly fingerprint: string
    }

export interface JournalWriter {
  /**
   * Starts writing a commit; the outcome is reported as `committed` or `refused`. Only one may be pending, unless
   * `mayWait` is set. The call implies that the caller knows all earlier commits to be durable, so they may be
   * materialized.
   * @param metadata the journal's metadata after the commit, if it changes.
   * @param mayWait the commit is durable in the log: it may be written together with later ones, and is kept for a
   *   retry if the disk is full.
   */
  commit(segment: PackedSegment, metadata: JournalMetadata | undefined, mayWait: boolean): void
  /** Writes buffered commits now. The outcome is reported as `committed` or `refused`. */
  write(): void
  /** Materializes all commits when the writer has time. No commit may be pending. */
  materialize(): void
  /** Runs a task synchronously and returns the number of affected items. */
  run(maintenanceTask: MaintenanceTask): number
  /** Runs a task after all earlier requests, without blocking. */
  runAsync(maintenanceTask: MaintenanceTask): Promise<void>
  /** Runs a task soon, without reporting its result. */
  runLater(maintenanceTask: MaintenanceTask): void
  /**
   * Once the commits up to `upTo` are materialized, applies their removals to segments and reports `cleaned`. From then
   * until `endCompaction`, segments stay as they were committed.
   */
  beginCompaction(upTo: number): void
  endCompaction(): void
  /**
   * Closes the writer's connection, calls `between`, and opens the file again. Absent: it has no connection of its own.
   */
  reopen?(between: () => void): void
  /**
   * Materializes as much as disk space allows and closes the files. `then` is called once writing has stopped, even if
   * this throws. Must be the last call.
   */
  close(then: () => void): void
}
