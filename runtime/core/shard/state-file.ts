/** Reads and writes the small JSON files in a data directory or a backup, such as that of a pause. */
import { existsSync, readFileSync, renameSync } from 'node:fs'
import { SetupError } from '#actors/errors/errors.ts'
import { syncDirectory, writePrivateFile } from '#journal/index.ts'

/**
 * Returns undefined if there is no such file.
 * @param advice what to do if the file is damaged
 * @throws SetupError `JournalCorrupt`
 */
export function readStateFile<State>(
  file: string,
  isValid: (state: State) => boolean,
  advice: string,
): State | undefined {
  if (!existsSync(file)) return undefined
  const text = readFileSync(file, 'utf8')
  try {
    const state = JSON.parse(text) as State
    if (isValid(state)) return state
  } catch {
    // Reported below.
  }
  throw new SetupError('JournalCorrupt', `${file} is damaged: ${advice}`, { file })
}

/** Replaces the file durably, so that a crash leaves either the old state or the new one. */
export function writeStateFile(file: string, state: object): void {
  writePrivateFile(`${file}.new`, `${JSON.stringify(state)}\n`, { flush: true })
  renameSync(`${file}.new`, file)
  syncDirectory(file)
}
