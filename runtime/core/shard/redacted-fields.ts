/**
 * Keeps the option `redact` in the journal, so that exports and the console apply it while no runtime is
 * running, and to backups.
 */

import { existsSync, readFileSync, rmSync } from 'node:fs'
import type { Journal } from '#actors/ports/journal.ts'
import { journalFiles } from '#journal/index.ts'
import { readSetting, type Setting, storeSetting } from '../util/stored-setting.ts'

const REDACT: Setting = { scope: '$redact', initial: '[]' }

/** Stores the names if they have changed. */
export function storeRedactedFields(
  journal: Journal,
  directory: string,
  names: readonly string[] = [],
): void {
  storeSetting(journal, REDACT, JSON.stringify(names))
  rmSync(journalFiles(directory).legacyRedact, { force: true })
}

/** Returns the names that the last runtime had in its option `redact`, or undefined if it had none. */
export function storedRedactedFields(journal: Journal, directory: string): readonly string[] | undefined {
  // Releases before format 6 kept the names in this file. Later ones remove it, so if it exists, it is the newer.
  const file = journalFiles(directory).legacyRedact
  const names: string[] = JSON.parse(
    existsSync(file) ? readFileSync(file, 'utf8') : readSetting(journal, REDACT),
  )
  return names.length === 0 ? undefined : names
}
