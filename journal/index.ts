/** Everything that the runtime may import from `journal/`. */
export {
  atomicDirectory,
  backupJournal,
  isReplicaUrl,
  restoredDirectory,
  restoreJournal,
} from './backup/backup.ts'
export { checkIntegrity, type JournalIntegrity } from './backup/integrity.ts'
export { manifestFile, readManifest } from './backup/jobs.ts'
export { lastBackupAt } from './backup/last-backup.ts'
export { lastCommitTime } from './backup/last-commit.ts'
export { CheckpointFiles } from './checkpoint/checkpoint-files.ts'
export { packWithHistory } from './checkpoint/make-checkpoint.ts'
export { errorOfEntry, failureIn, retriedTasks } from './common/occurrences.ts'
export { groupsOf, listedActor, matches, runToCompletion, statePaths } from './common/query.ts'
export type { Durability } from './files/database.ts'
export { journalFiles, syncDirectory, syncFile } from './files/directory.ts'
export { ephemeralStorageOf } from './files/ephemeral-storage.ts'
export {
  assertNotHeldElsewhere,
  type Holder,
  lockedError,
  lockedSessions,
  lockJournals,
  lockSession,
  tryLockElection,
} from './files/lock.ts'
export { PRIVATE_FOLDER, writePrivateFile } from './files/private-files.ts'
export { JournalBuilder } from './rebuild/journal-builder.ts'
export { JournalSource, type JournalTotals, type SourceEntry } from './rebuild/journal-source.ts'
export type { LitestreamOptions } from './replication/litestream.ts'
export { assertNothingToRestore } from './replication/replica-guard.ts'
export type { Replication } from './replication/replication.ts'
export { commitForm } from './segment/commit-bytes.ts'
export { entryHead } from './segment/heads.ts'
export { hasEarlierSchema, openJournal, type ReaderOptions, type WriterOptions } from './sqlite/open.ts'
export { queryJournal } from './sqlite/query/query-journal.ts'
export type { SqliteJournal } from './sqlite/sqlite-journal.ts'
export type { Damage } from './sqlite/tables/actor-table.ts'
export { JournalThread } from './sqlite/writer/thread-writer.ts'
