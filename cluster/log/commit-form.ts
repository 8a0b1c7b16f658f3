/** How commits are encoded in the log. Implemented by the journal and passed in by the runtime. */
import type { Commit } from '../../actors/commit.js'
import type { LoggedCommit, StatesBefore } from '../../actors/logged-commit.js'

export interface CommitForm {
  /** A writer for the commits of one shard since a claim, in order. */
  writer(): CommitWriter
  /** @throws Error when the bytes are not a commit. */
  unpack(bytes: Buffer): LoggedCommit
}

export interface CommitWriter {
  /**
   * @param before states that every reader will have; absent: every record is written whole.
   * @throws UnserialisableError when something in it cannot be restored.
   */
  pack(commit: Commit, before?: StatesBefore): Buffer
}
