/**
 * Replies to the senders of commands whose commit will not be dispatched. That happens if the commit has failed, if it
 * was never sent to the journal, or if it completed after this host had stopped or lost the shard. The error tells a
 * sender whether its command was certainly not applied, or may have been.
 */
import { JournalFullError, OutcomeUnknownError, UnavailableError } from '#actors/errors/errors.ts'
import type { Delivery } from '#actors/ports/inbox.ts'
import type { OpenCommit } from './open-commit.ts'

/** The reason given for a command that may be durable but got no reply. */
export const ENDED = 'the runtime ended before it replied'

/** Discards a commit that was never sent to the journal, so none of it is applied. */
export function abandon(open: OpenCommit | undefined, reason: string): void {
  open?.observer?.lost(reason)
  refuseAll(deliveriesOf(open), reason)
}

/**
 * Discards a commit that is or may be durable. Even after a failed fsync it may be on disk, and SQLite then
 * recovers it when the journal is reopened.
 * @param next the unsent commit that was built on it. Of its commands, only repeats of those in `sent` may be applied.
 */
export function abandonSent(sent: OpenCommit, reason: string, next?: OpenCommit): void {
  const ids = new Set(sent.taken.map(({ command }) => command.commandId))
  sent.observer?.lost(reason)
  failWithUnknownOutcome(deliveriesOf(sent), reason)
  next?.observer?.lost(reason)
  for (const delivery of deliveriesOf(next))
    (ids.has(delivery.command.commandId) ? failWithUnknownOutcome : refuseAll)([delivery], reason)
}

export function deliveriesOf(open: OpenCommit | undefined): readonly Delivery[] {
  return open?.taken.flatMap(taken => taken.delivery ?? []) ?? []
}

export function refuseAll(deliveries: readonly Delivery[], reason: string): void {
  for (const delivery of deliveries)
    delivery.respond({ ok: false, error: new UnavailableError(reason, delivery.command.target) })
}

/** Fails commands that may still be applied, now or when the journal is reopened. */
export function failWithUnknownOutcome(deliveries: readonly Delivery[], reason: string): void {
  for (const { command, respond } of deliveries)
    respond({ ok: false, error: new OutcomeUnknownError(command.target, reason, command.commandId) })
}

/**
 * Tells the senders that the journal is full.
 * @param areKept whether the commands will be committed once there is space; if not, they may be sent again later
 */
export function replyJournalFull(deliveries: readonly Delivery[], reason: string, areKept: boolean): void {
  for (const { command, respond } of deliveries) {
    const error = new JournalFullError(command.target, reason, areKept ? command.commandId : undefined)
    respond({ ok: false, error })
  }
}
