/**
 * Handles batches that will not be dispatched: their commit failed, or it completed after this host stopped or lost the
 * shard. Observers are notified, and each command is either failed or queued again.
 */
import { UnavailableError } from '../../../actors/errors/errors.js'
import type { Delivery } from '../../../actors/ports/inbox.js'
import type { ActorCache } from '../commit/actor-cache.js'
import type { FilledBatch } from '../commit/batch-builder.js'
import {
  commitFailed,
  deliveriesOf,
  ENDED,
  failWithUnknownOutcome,
  refuse,
  refuseJournalFull,
} from '../commit/refusals.js'
import type { CommandSources, Taken } from '../inbox/command-sources.js'
import type { ShardOptions } from '../ports/shard-options.js'
import type { LostAttempts } from './lost-attempts.js'
import type { PoisonDetector } from './poison-detector.js'

type Lost = readonly (FilledBatch | undefined)[]

/** Discards a batch that was never sent to the journal, so none of it is applied. */
export function abandon(open: FilledBatch | undefined, reason: string): void {
  refuse(deliveriesOf(discard([open], reason)), reason)
}

/**
 * Discards a batch whose commit is or may be durable. Even after a failed fsync it may be on disk, and SQLite then
 * recovers it when the journal is reopened.
 * @param next the unsent batch stepped on top of it. Of its commands, only duplicates from `sent` may be applied.
 */
export function abandonSent(sent: FilledBatch, reason: string, next?: FilledBatch): void {
  const ids = new Set(sent.taken.map(({ command }) => command.commandId))
  failWithUnknownOutcome(deliveriesOf(discard([sent], reason)), reason)
  const left = deliveriesOf(discard([next], reason))
  const isRepeated = ({ command }: Delivery) => ids.has(command.commandId)
  failWithUnknownOutcome(left.filter(isRepeated), reason)
  refuse(
    left.filter(one => !isRepeated(one)),
    reason,
  )
}

/**
 * The shard may have moved between commit and dispatch. The new owner then dispatches the commit.
 * @throws UnavailableError if it has moved.
 */
export function assertOwned(
  durable: FilledBatch,
  { isStillOwned }: Pick<ShardOptions, 'isStillOwned'>,
): void {
  if (isStillOwned?.() !== false) return
  abandonSent(durable, ENDED)
  throw new UnavailableError('another member may own the shard now')
}

/** Rolls back batches after a full disk. Commands are queued again, or refused if they cannot wait. */
export function rollBack(
  lost: Lost,
  fullError: Error,
  from: {
    readonly sources: CommandSources
    readonly cache: ActorCache
    readonly poisonDetector: PoisonDetector
    readonly lostAttempts: LostAttempts
  },
): void {
  const taken = discard(lost, commitFailed(fullError))
  // Discarded steps may have mutated cached states, so those are reloaded.
  for (const one of lost)
    for (const address of one?.batch.instances.keys() ?? []) from.cache.forgetState(address)
  from.poisonDetector.undo(lost.flatMap(one => one?.batch ?? []))
  from.lostAttempts.lost()
  refuseJournalFull(from.sources.putBack(taken), fullError.message)
}

function discard(lost: Lost, reason: string): Taken[] {
  for (const one of lost) one?.observer?.lost(reason)
  return lost.flatMap(one => one?.taken ?? [])
}
