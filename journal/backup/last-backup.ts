/** The time of a directory's last backup. It is kept in a file, since the process that makes a backup may not hold the journal. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { writePrivateFile } from '../files/private-files.ts'

const FILE = 'last-backup'

export function noteBackup(directory: string, at: number, onError?: (error: Error) => void): void {
  try {
    writePrivateFile(join(directory, FILE), `${new Date(at).toISOString()}\n`)
  } catch (error) {
    // A disk that is full or read-only must not fail its backup. The last one then seems older than it is.
    onError?.(error as Error)
  }
}

/** In ms since 1970. */
export function lastBackupAt(directory: string): number | undefined {
  try {
    return Date.parse(readFileSync(join(directory, FILE), 'utf8').trim()) || undefined
  } catch {
    return undefined
  }
}
