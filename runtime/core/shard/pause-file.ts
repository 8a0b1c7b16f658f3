/** The pause of an embedded runtime is a file in its data directory. So it outlasts the process, and is in no backup. */

import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { Pause } from '#actors/contract/views.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { manifestFile, readManifest, syncDirectory } from '#journal/index.ts'
import { readStateFile, writeStateFile } from './state-file.ts'

const FILE = 'paused.json'

/**
 * Reads the stored pause, or returns undefined if there is none.
 * @throws SetupError `JournalCorrupt`
 */
export function readPause(directory: string): Pause | undefined {
  const isValid = ({ since }: Pause) => Number.isFinite(since)
  return readStateFile(join(directory, FILE), isValid, 'remove it, which ends the pause')
}

/**
 * Stores a pause unless one is stored already, or removes it if `wanted` is undefined. Returns the pause that holds
 * afterwards. The caller must hold the directory.
 */
export function writePause(directory: string, wanted: Pause | undefined): Pause | undefined {
  const file = join(directory, FILE)
  if (wanted === undefined) rmSync(file, { force: true })
  else if (!existsSync(file)) writeStateFile(file, wanted)
  syncDirectory(file)
  return readPause(directory)
}

/**
 * Pauses a backup that somebody uses as a data directory without a restore, since the original may have gone on. Call
 * it whenever the journal was opened for writing.
 * @throws SetupError `JournalCorrupt`
 */
export function pauseIfBackup(directory: string, journal: Pick<Journal, 'position'>, now: number): void {
  const manifest = manifestFile(directory)
  if (!existsSync(manifest)) return
  // Earlier releases left the manifest in place, so the copy may have been running for a long time.
  if (journal.position === readManifest(directory).position)
    writePause(directory, { since: now, reason: 'copied from a backup' })
  // Opening the journal has changed its file, so the manifest no longer describes it.
  rmSync(manifest)
}
