/**
 * Keeps a setting that can change among a journal's fingerprints, which backups, replicas, checkpoints and compactions
 * carry along. A row cannot be overwritten, so each change adds one. The rows are numbered from 0, and the last holds.
 */

import type { Journal } from '#actors/ports/journal.ts'

export interface Setting {
  /** The scope of its rows: an actor type, or a name that begins with `$`, as no actor type does. */
  readonly scope: string
  /** What precedes the number in the key of each row. */
  readonly prefix?: string
  /** Its value while the journal has no row. */
  readonly initial: string
}

export function readSetting(journal: Pick<Journal, 'getMetadata'>, setting: Setting): string {
  return rowsOf(journal, setting).last
}

/** Stores the value if it has changed. */
export function storeSetting(journal: Journal, setting: Setting, value: string): void {
  const { count, last } = rowsOf(journal, setting)
  if (last !== value) journal.putMetadataOnce(setting.scope, `${setting.prefix ?? ''}${count}`, value)
}

function rowsOf(
  journal: Pick<Journal, 'getMetadata'>,
  { scope, prefix = '', initial }: Setting,
): { readonly count: number; readonly last: string } {
  for (let count = 0, last = initial; ; count++) {
    const next = journal.getMetadata(scope, `${prefix}${count}`)
    if (next === undefined) return { count, last }
    last = next
  }
}
