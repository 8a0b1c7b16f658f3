/** Error replies for commands that the host cannot complete. */
import { toErrorValue } from '../../../actors/codec/codec.js'
import { JournalFullError, OutcomeUnknownError, UnavailableError } from '../../../actors/errors/errors.js'
import type { Delivery } from '../../../actors/ports/inbox.js'
import type { Taken } from '../inbox/command-sources.js'

export const REFUSALS = {
  stopping: 'the runtime is stopping',
  stopped: 'the runtime has stopped',
  failed: 'the journal failed; the runtime must be restarted',
}

export function asError(error: unknown): Error {
  return error instanceof Error ? error : new Error(toErrorValue(error).message)
}

export function deliveriesOf(taken: readonly Taken[]): readonly Delivery[] {
  return taken.flatMap(one => one.delivery ?? [])
}

/** The reason given for a command that may be durable but got no reply. */
export const ENDED = 'the runtime ended before it replied'

export function commitFailed(error: unknown): string {
  return `the commit failed: ${toErrorValue(error).message}`
}

export function refuse(deliveries: readonly Delivery[], reason: string): void {
  for (const delivery of deliveries)
    delivery.settle({ ok: false, error: new UnavailableError(reason, delivery.command.target) })
}

/** Refuses commands because the journal is full. They may be sent again later. */
export function refuseJournalFull(deliveries: readonly Delivery[], reason: string): void {
  for (const { command, settle } of deliveries)
    settle({ ok: false, error: new JournalFullError(command.target, reason) })
}

/** Replies early for commands that are kept and will be committed once there is space. */
export function delayJournalFull(deliveries: Iterable<Delivery>, reason: string): void {
  for (const { command, settle } of deliveries)
    settle({ ok: false, error: new JournalFullError(command.target, reason, command.commandId) })
}

/** Fails commands that may still be applied, now or when the journal is reopened. */
export function failWithUnknownOutcome(deliveries: readonly Delivery[], reason: string): void {
  for (const { command, settle } of deliveries)
    settle({ ok: false, error: new OutcomeUnknownError(command.target, reason, command.commandId) })
}
