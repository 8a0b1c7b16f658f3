/**
 * A checkpoint of a shard: its journal at one commit, packed into one file. A member that has no copy of the shard
 * starts from it and continues with the log.
 *
 * It always contains the records of all actors with their indexes, pending commands, dead letters, the read positions
 * of the inboxes, and the positions in the chain of commits and in the log. By default it has the history too. Without
 * history, it has only the entries that were not materialized yet, and the history of a journal that was started from
 * it begins there (`Journal.historyFrom`).
 */
import type { LogPosition } from './journal.ts'

/** Describes a checkpoint, and is used to verify it after a download. */
export interface CheckpointMetadata {
  /** The position of the last entry that the checkpoint covers. */
  readonly position: number
  /** The number of the commit that has this entry. */
  readonly commits: number
  /** The hash of that commit in the journal's hash chain, from which later commits continue. */
  readonly chain: string
  /** Position of its first entry; one more than `position` when there is none. */
  readonly historyFrom: number
  /** The commit in the log that it ends with. */
  readonly log: LogPosition
  /**
   * The sequence up to which the shard had read the messages from other shards at that commit, or 0 if it had read
   * none. It is absent in the checkpoints of releases before 1.7.
   */
  readonly sendsRead?: number
  readonly actors: number
  /** The number of entries in its history. Absent if it was made without history. */
  readonly entries?: number
  /** Set if the journal had not finished deleting something, whose bytes are therefore still in the checkpoint. */
  readonly hasDeletedData?: true
  /** Version of the database schema. */
  readonly schema: number
  /** Packed size. */
  readonly bytes: number
  /** Unpacked size, and the SHA-256 of the unpacked file, in hex. */
  readonly journalBytes: number
  readonly journalSha256: string
}
