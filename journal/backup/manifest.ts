/** `backup.json`, the manifest against which a restore verifies the backup. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { SetupError } from '../../actors/errors.js'

export interface Manifest {
  /** Position of the last entry. */
  readonly position: number
  /** Number of commits. */
  readonly commits: number
  /** Size of journal.db. */
  readonly bytes: number
  readonly sha256: string
}

function manifestFile(directory: string): string {
  return join(directory, 'backup.json')
}

export function writeManifest(directory: string, manifest: Manifest): string {
  const file = manifestFile(directory)
  writeFileSync(file, `${JSON.stringify(manifest)}\n`)
  return file
}

/** @throws SetupError `JournalMissing` if there is no backup, `JournalCorrupt` if the manifest is invalid. */
export function readManifest(directory: string): Manifest {
  const file = manifestFile(directory)
  if (!existsSync(file))
    throw new SetupError(
      'JournalMissing',
      `there is no backup in ${directory}: expected what 'backup' wrote, with its backup.json`,
      { directory },
    )
  try {
    const { position, commits, bytes, sha256 } = JSON.parse(readFileSync(file, 'utf8')) as Manifest
    if ([position, commits, bytes].every(Number.isSafeInteger) && /^[0-9a-f]{64}$/.test(sha256))
      return { position, commits, bytes, sha256 }
  } catch {
    // Reported below.
  }
  throw new SetupError('JournalCorrupt', `${file} is damaged: it is not a valid backup manifest`, { file })
}
