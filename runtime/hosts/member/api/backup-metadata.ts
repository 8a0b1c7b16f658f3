/**
 * The metadata that members and backups leave for each other in the shards bucket, since each may run while the other
 * does not.
 */
import type { ClusterMetadata } from '#cluster/index.ts'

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
export async function shareRedactedFields(
  metadata: ClusterMetadata,
  names: readonly string[] = [],
): Promise<void> {
  // A change that returns undefined leaves the value as it is.
  await metadata.update<readonly string[]>(REDACT, known =>
    String(known ?? []) === String(names) ? undefined : names,
  )
}

/** Stores the option `redact` only if the bucket lacks it, as after the loss of the bucket. */
export async function restoreRedactedFields(
  metadata: ClusterMetadata,
  names: readonly string[] = [],
): Promise<void> {
  if (names.length > 0) await metadata.update(REDACT, known => (known === undefined ? names : undefined))
}

export function sharedRedactedFields(metadata: ClusterMetadata): Promise<readonly string[] | undefined> {
  return metadata.get(REDACT)
}

export async function noteClusterBackup(metadata: ClusterMetadata, at: number): Promise<void> {
  await metadata.update(LAST_BACKUP, () => ({ at }))
}

export async function lastClusterBackupAt(metadata: ClusterMetadata): Promise<number | undefined> {
  return (await metadata.get<LastBackup>(LAST_BACKUP))?.at
}

export async function noteBackupFailure(metadata: ClusterMetadata, failure: BackupFailure): Promise<void> {
  await metadata.update<LastBackup>(LAST_BACKUP, known => ({ ...known, failure }))
}

export async function lastBackupFailure(metadata: ClusterMetadata): Promise<BackupFailure | undefined> {
  return (await metadata.get<LastBackup>(LAST_BACKUP))?.failure
}
