/**
 * Keeps the events that a workflow has taken into its mailbox, and has not received before its end, from being lost.
 */

import { encodedLength, toErrorValue } from '#actors/codec/codec.ts'
import { joined } from '#actors/codec/split-bytes.ts'
import { PerdureError } from '#actors/errors/errors.ts'
import { isBuiltIn } from '#actors/model/address.ts'
import type { ActorEvent, MessageCommand } from '#actors/model/command.ts'
import type { DeadLetter } from '#actors/model/commit.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import { holdsTermination } from '#actors/model/revision.ts'
import type { EndedActor, Journal } from '#actors/ports/journal.ts'
import { readerOf } from '#machines/index.ts'
import type { OpenCommit } from '../commit/open-commit.ts'
import { hasFailedForGood } from '../step/held/held-commands.ts'
import { commandHash } from '../step/recent-commands.ts'
import type { Applied } from '../step/step-result.ts'
import { LOGGED_TYPE_CHARS_MAX } from './errors.ts'
import { mustArrive } from './sender.ts'
import { addUnexpectedLetter } from './unexpected-letters.ts'
import { expectsIgnored } from './verdict.ts'

/**
 * Makes a dead letter of each event that a workflow has left in its mailbox, unless its option `unhandled` expects
 * that.
 */
export function addLettersOfEndedRun(open: OpenCommit, { instance, entry, lostEvents = [] }: Applied): void {
  const { address: target, position } = entry
  if (lostEvents.length === 0 || isBuiltIn(target) || expectsIgnored(open, instance)) return
  for (const [index, event] of lostEvents.entries()) {
    const commandId = `unreceived.${position}.${index}`
    const letter: MessageCommand = { kind: 'message', commandId, target, event, mustArrive: true }
    const type = event.type.slice(0, LOGGED_TYPE_CHARS_MAX)
    const message = `${target} has ended before it received '${type}'. If that is harmless, set unhandled: 'ignore'`
    const error = new PerdureError('NotHandled', message, { actorId: target, details: { event: type } })
    // The event's schema has run already. Its letter has no cap, since another actor may have sent the event.
    addUnexpectedLetter(open, { ...letter, sentHash: commandHash(letter) }, error)
  }
}

/**
 * Returns a dead letter for each event in the mailbox of the failed run that this start replaces. A retry of that run
 * would have delivered those events. Call this before the start is added to the commit.
 */
export function mailboxLetters(
  open: OpenCommit,
  { entry: { command } }: Applied,
): Pick<DeadLetter, 'command' | 'error'>[] {
  const { target } = command
  const record = open.tryActor(target)?.record
  if (command.kind !== 'start' || record?.status !== 'error') return []
  const events = keptMailbox(record)
  // Each letter gets the start's input, because the new run may have ended before an operator retries the letter. A
  // large input is left out, since a copy in each letter would make the commit too large.
  const start = { input: command.input }
  const mayStart = events.length * encodedLength(start) <= open.options.limits.stateBytesMax
  return events.map((event, index) => {
    const commandId = `unreceived.${record.incarnation}.${index}`
    const letter: MessageCommand = { kind: 'message', commandId, target, event, mustArrive: true }
    const message = `${target} had failed before it received '${event.type}', and was started again`
    return {
      // The schemas have run on both values already.
      command: { ...letter, sentHash: commandHash(letter), ...(mayStart && { start }) },
      error: toErrorValue(new PerdureError('NotHandled', message, { actorId: target })),
    }
  })
}

/** The events that a failed run had not received. Calls are left out, since their callers have got the error. */
function keptMailbox(record: ActorRecord): readonly ActorEvent[] {
  const state = joined(record.state)
  const reader = readerOf(state)
  return reader?.mailbox(reader.withoutUnreceivedCalls(state)) ?? []
}

/**
 * Whether deleting the ended actor would also delete a message that must arrive. That message is held for a retry. A
 * mailbox does not record how its events were sent, so each of them counts.
 */
export function hasUndeliveredMessage(
  { address, status }: EndedActor,
  open: OpenCommit,
  journal: Journal,
): boolean {
  const record = status === 'error' ? journal.read(address)?.record : undefined
  // Only a failed actor can be retried, and not once an operator has dismissed it by a termination.
  if (record === undefined || holdsTermination(record)) return false
  if (record.undelivered?.some(mustArrive)) return true
  try {
    const actor = keptMailbox(record).length > 0 ? open.actor(address) : undefined
    return actor !== undefined && !hasFailedForGood(actor)
  } catch {
    // An actor that cannot be read must not fail the commit.
    return true
  }
}
