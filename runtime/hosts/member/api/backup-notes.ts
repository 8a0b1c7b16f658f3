/**
 * The notes that members and backups leave for each other in the shards bucket, since each may run while the other does
 * not.
 */
import type { ClusterNotes } from '#cluster/index.js'

const REDACT = 'redact'
const LAST_BACKUP = 'last-backup'

interface BackupFailure {
  readonly at: number
  readonly reason: string
}

interface LastBackup {
  /** The time of the last complete backup. */
  readonly at?: number
  /** Why a backup has failed since the last complete one. */
  readonly failure?: BackupFailure
}

/** Stores the option `redact` for backups. If members differ in it, the member that starts last decides. */
export async function shareRedactedFields(notes: ClusterNotes, names: readonly string[] = []): Promise<void> {
  // A change that returns undefined leaves the note as it is.
  await notes.update<readonly string[]>(REDACT, known =>
    String(known ?? []) === String(names) ? undefined : names,
  )
}

/** Stores the option `redact` only if there is no note of it, as after the loss of the bucket. */
export async function restoreRedactedFields(
  notes: ClusterNotes,
  names: readonly string[] = [],
): Promise<void> {
  if (names.length > 0) await notes.update(REDACT, known => (known === undefined ? names : undefined))
}

export function sharedRedactedFields(notes: ClusterNotes): Promise<readonly string[] | undefined> {
  return notes.get(REDACT)
}

export async function noteClusterBackup(notes: ClusterNotes, at: number): Promise<void> {
  await notes.update(LAST_BACKUP, () => ({ at }))
}

export async function lastClusterBackupAt(notes: ClusterNotes): Promise<number | undefined> {
  return (await notes.get<LastBackup>(LAST_BACKUP))?.at
}

export async function noteBackupFailure(notes: ClusterNotes, failure: BackupFailure): Promise<void> {
  await notes.update<LastBackup>(LAST_BACKUP, known => ({ ...known, failure }))
}

export async function lastBackupFailure(notes: ClusterNotes): Promise<BackupFailure | undefined> {
  return (await notes.get<LastBackup>(LAST_BACKUP))?.failure
}
