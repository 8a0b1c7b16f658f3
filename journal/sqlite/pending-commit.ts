/** A commit that is prepared for the writer, and the callbacks of an `append` that waits for it. */
import type { Commit } from '../../actors/commit.js'
import type { JournalMetadata } from '../journal-metadata.js'
import type { PackedSegment } from '../segment/segment.js'

export interface PreparedCommit {
  readonly segment: PackedSegment
  readonly commit: Commit
  /** The journal's metadata after this commit. */
  readonly metadata: JournalMetadata
}

export interface PendingCommit extends PreparedCommit {
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}
