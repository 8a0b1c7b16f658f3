/** Everything that the runtime may import from `journal/`. */
export {
  atomicDirectory,
  backupJournal,
  isReplicaUrl,
  restoredDirectory,
  restoreJournal,
} from './backup/backup.js'
export { checkIntegrity, type JournalIntegrity } from './backup/integrity.js'
export { manifestFile, readManifest } from './backup/jobs.js'
export { lastBackupAt } from './backup/last-backup.js'
export { lastCommitTime } from './backup/last-commit.js'
export { CheckpointFiles } from './checkpoint/checkpoint-files.js'
export { packWithHistory } from './checkpoint/make-checkpoint.js'
export { errorOfEntry, failureIn, retriedTasks } from './common/occurrences.js'
export { listedActor, matches, runToCompletion, statePaths } from './common/query.js'
export type { Durability } from './files/database.js'
export { journalFiles, syncDirectory, syncFile } from './files/directory.js'
export {
  assertNotHeldElsewhere,
  type Holder,
  lockedError,
  lockedSessions,
  lockJournals,
  lockSession,
  tryLockElection,
} from './files/lock.js'
export { PRIVATE_FOLDER, writePrivateFile } from './files/private-files.js'
export { JournalBuilder } from './rebuild/journal-builder.js'
export { JournalSource, type JournalTotals, type SourceEntry } from './rebuild/journal-source.js'
export type { LitestreamOptions } from './replication/litestream.js'
export { assertNothingToRestore } from './replication/replica-guard.js'
export type { Replication } from './replication/replication.js'
export { commitForm } from './segment/commit-bytes.js'
export { entryHead } from './segment/heads.js'
export { hasEarlierSchema, openJournal, type ReaderOptions, type WriterOptions } from './sqlite/open.js'
export { queryJournal } from './sqlite/query/query-journal.js'
export type { SqliteJournal } from './sqlite/sqlite-journal.js'
export type { Damage } from './sqlite/tables/actor-table.js'
export { JournalThread } from './sqlite/writer/thread-writer.js'
