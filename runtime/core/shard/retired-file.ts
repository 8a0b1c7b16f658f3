/**
 * Reads and writes the marker file of a retired data directory, whose actors have moved elsewhere. No runtime starts on
 * such a directory. The marker is in no backup.
 */
import { existsSync, readFileSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { SetupError } from '#actors/errors/errors.ts'
import { syncDirectory, writePrivateFile } from '#journal/index.ts'

const FILE = 'retired-by'

/** The run of `backup --retire` that has written the marker; undefined if there is no marker. */
export function readRetiredBy(directory: string): string | undefined {
  const file = join(directory, FILE)
  return existsSync(file) ? readFileSync(file, 'utf8') : undefined
}

/** When the marker was first written, in ms since 1970. If the file system does not know, when it was last written. */
export function readRetiredAt(directory: string): number {
  const { birthtimeMs, mtimeMs } = statSync(join(directory, FILE))
  // A copy of the directory has a new time of birth, but may have kept the time of the last write.
  return Math.min(birthtimeMs || mtimeMs, mtimeMs)
}

/** Writes the marker, or removes it if `runId` is undefined. The caller must hold the directory. */
export function writeRetiredBy(directory: string, runId: string | undefined): void {
  const file = join(directory, FILE)
  if (runId === undefined) rmSync(file, { force: true })
  else writePrivateFile(file, runId, { flush: true })
  syncDirectory(file)
}

/** @throws SetupError `InvalidDefinition` */
export function assertNotRetired(path: string): void {
  if (readRetiredBy(path) === undefined) return
  throw new SetupError(
    'InvalidDefinition',
    `${path} is retired, and runs nothing: use the directory or cluster that was restored from its last backup. ` +
      "If there is none, repeat 'perdure backup --retire', or undo it with 'perdure unretire'",
    { path, isRetired: true },
  )
}
