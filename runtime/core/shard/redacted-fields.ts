/**
 * Keeps the option `redact` in the journal, so that exports and the console apply it while no runtime is running, and to backups. Each
 * change is one more row among the fingerprints, which restores, checkpoints and compactions carry along.
 */

import { existsSync, readFileSync, rmSync } from 'node:fs'
import type { Journal } from '#actors/ports/journal.js'
import { journalFiles } from '#journal/index.js'

const TYPE = '$redact'

/**
 * Stores the names if they have changed. A row of metadata cannot be overwritten, so the rows are numbered from 0, and
 * the last one holds.
 */
export function storeRedactedFields(
  journal: Journal,
  directory: string,
  names: readonly string[] = [],
): void {
  const { count, last } = rowsOf(journal)
  if (last !== JSON.stringify(names)) journal.putMetadataOnce(TYPE, String(count), JSON.stringify(names))
  rmSync(journalFiles(directory).legacyRedact, { force: true })
}

/** Returns the names that the last runtime had in its option `redact`, or undefined if it had none. */
export function storedRedactedFields(journal: Journal, directory: string): readonly string[] | undefined {
  // Releases before format 6 kept the names in this file. Later ones remove it, so if it exists, it is the newer.
  const file = journalFiles(directory).legacyRedact
  const names: string[] = JSON.parse(existsSync(file) ? readFileSync(file, 'utf8') : rowsOf(journal).last)
  return names.length === 0 ? undefined : names
}

function rowsOf(journal: Journal): { readonly count: number; readonly last: string } {
  for (let count = 0, last = '[]'; ; count++) {
    const next = journal.getMetadata(TYPE, String(count))
    if (next === undefined) return { count, last }
    last = next
  }
}
