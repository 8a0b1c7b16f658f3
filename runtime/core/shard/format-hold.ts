/**
 * A hold keeps a data directory at its format (actors/model/formats.ts), so that the previous release can still run on
 * it. Without a hold, a runtime gives the directory the current format when it starts.
 *
 * The hold is a file, which the command line can write beside a runtime of any release. A replica of Litestream has
 * only the journal, so a starting runtime copies the hold into the journal. The file overrides that copy, and so the
 * file stays when the hold ends.
 */

import { isJournalFull, SetupError } from '#actors/errors/errors.ts'
import { CURRENT_FORMAT, OLDEST_WRITTEN_FORMAT } from '#actors/model/formats.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { journalFiles, type SqliteJournal } from '#journal/index.ts'
import { readSetting, type Setting, storeSetting } from '../util/stored-setting.ts'
import { readStateFile, writeStateFile } from './state-file.ts'

const HOLD: Setting = { scope: '$formatHold', initial: '{}' }

/**
 * Returns since when the directory is held, in ms since 1970, or undefined if it is not.
 * @throws SetupError `JournalCorrupt`
 */
export function readFormatHold(directory: string, journal: Pick<Journal, 'getMetadata'>): number | undefined {
  const file = journalFiles(directory).formatHold
  const isValid = ({ heldSince }: { heldSince?: number }) =>
    heldSince === undefined || Number.isFinite(heldSince)
  const hold = readStateFile(file, isValid, "remove it, and check the hold with 'perdure format'")
  return (hold ?? JSON.parse(readSetting(journal, HOLD))).heldSince
}

/** Holds the directory's format, or releases it if `heldSince` is undefined. A running runtime does not notice that. */
export function writeFormatHold(directory: string, heldSince: number | undefined): void {
  writeStateFile(journalFiles(directory).formatHold, { heldSince })
}

/**
 * Opening a journal for writing gives it at least `OLDEST_WRITTEN_FORMAT`. That would override a hold at an earlier
 * format, so whoever opens an operator's directory passes this check as `beforeMigration`.
 * @throws SetupError `JournalTooOld`, `JournalCorrupt`
 */
export function assertNoEarlierHold(directory: string, journal: Pick<Journal, 'getMetadata'>): void {
  const heldSince = readFormatHold(directory, journal)
  if (heldSince === undefined) return
  throw new SetupError(
    'JournalTooOld',
    `${directory} is held at a format before ${OLDEST_WRITTEN_FORMAT}, which this release does not write. Run ` +
      `'perdure format release --path ${directory}', and try again. After that, the directory cannot go back to a ` +
      'release of its present format',
    { directory, heldSince },
  )
}

export interface ChosenFormat {
  readonly format: number
  readonly heldSince: number | undefined
}

/** Decides which format a starting runtime writes until it stops. @throws SetupError `JournalCorrupt` */
export function chooseFormat(directory: string, journal: Journal): ChosenFormat {
  const heldSince = readFormatHold(directory, journal)
  return { format: heldSince === undefined ? CURRENT_FORMAT : journal.format, heldSince }
}

/**
 * Stores the format and the hold with which a runtime has started. If the format were left to the first commit, a hold
 * that is placed on an idle runtime would seem to be in time.
 */
export async function storeFormat(
  journal: SqliteJournal,
  { format, heldSince }: ChosenFormat,
): Promise<void> {
  try {
    storeSetting(journal, HOLD, JSON.stringify({ heldSince }))
    await journal.raiseFormat(format)
  } catch (error) {
    // A runtime starts on a full disk too. Its first commit then raises the format.
    if (!isJournalFull(error)) throw error
  }
}
