/** Materializes the journal while the host is idle. */
import { toErrorValue } from '../../../actors/codec.js'
import { isJournalFull } from '../../../actors/errors.js'
import type { ShardHostOptions } from '../shard-host-options.js'

/** A full disk is not fatal here: tables may lag, because the segments hold the same data. */
export function materializeRows({ journal, logger }: Pick<ShardHostOptions, 'journal' | 'logger'>): void {
  try {
    journal.materialize()
  } catch (error) {
    if (!isJournalFull(error)) throw error
    logger.warn({ error: toErrorValue(error) }, 'no disk space to update the tables of the journal')
  }
}
