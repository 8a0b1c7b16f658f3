/** Distinguishes an actor without a history from one whose history is on another member, or was pruned. */
import type { Address } from '../../actors/address.js'
import { HistoryElsewhereError, HistoryPrunedError } from '../../actors/errors.js'
import type { Journal } from '../../actors/journal.js'

/**
 * To be called when the journal has no entries of an actor after `after`.
 * @throws HistoryElsewhereError when there were some, which the journal lacks because it began with an image.
 */
export function assertNoneElsewhere(
  address: Address,
  after: number,
  journal: Pick<Journal, 'historyFrom' | 'read'>,
): void {
  if (journal.historyFrom === 1) return
  const stored = journal.read(address)
  const seq = stored?.stale?.seq ?? stored?.record.seq ?? 0
  if (seq > after) throw new HistoryElsewhereError(address, after, seq, journal.historyFrom)
}

/** To be called when the state after an entry could not be folded. @throws HistoryPrunedError when the history begins later. */
export function assertNotPruned(address: Address, seq: number, journal: Pick<Journal, 'entries'>): void {
  const firstSeq = journal.entries(address, 0, 1)[0]?.seq ?? 0
  if (seq > 0 && firstSeq > seq) throw new HistoryPrunedError(address, seq, firstSeq)
}
