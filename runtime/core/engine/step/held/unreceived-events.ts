/**
 * The events that a workflow leaves at its end: those in its mailbox, and those whose delay has not passed. Their
 * senders have an acknowledgement, so the step that ends the workflow reports them.
 */

import { encodedLength } from '#actors/codec/codec.ts'
import type { ActorEvent, Command } from '#actors/model/command.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import { isDelayedEvent } from '../actor-instance.ts'
import { type Draft, log } from '../draft.ts'
import type { Writable } from '../step-result.ts'

/** An entry stores unreceived events whole up to this total size, and only the type of the rest. */
const ENTRY_BYTES_MAX = 64 * 1024
const LOGGED_TYPES_MAX = 20

/** Logs the unreceived events, adds them to the entry, and returns their number. */
export function reportUnreceived(before: ActorRecord, draft: Draft, entry: Writable<JournalEntry>): number {
  const events = hasEnded(before, draft, entry.command) ? leftBy(before, draft, entry.command) : undefined
  if (events === undefined || events.length === 0) return 0
  // The commit decides whether a mailbox becomes dead letters (fate/mailbox-letters.ts), so that needs no warning.
  const logged = draft.lostEvents === undefined ? events : events.slice(draft.unreceived?.length)
  if (logged.length > 0) {
    const types = [...new Set(logged.map(({ type }) => type))].slice(0, LOGGED_TYPES_MAX)
    const fields = { entry: draft.record.seq, status: draft.record.status, count: logged.length, types }
    log(draft, { level: 'warn', fields, message: 'a workflow ended with events that it had not received' })
  }
  entry.unreceived = shortened(events)
  return events.length
}

/**
 * Whether this step ended the workflow, which includes resuming a failed one that ends again. A reset to an
 * ended state does not count, since it replaces the mailbox with the rest of the state.
 */
function hasEnded(before: ActorRecord, draft: Draft, command: Command): boolean {
  // The workflow's logic sets `unreceived` in a step in which its run ends.
  if (draft.unreceived !== undefined) return true
  if (before.status !== 'active' || draft.record.status === 'active') return false
  return command.kind !== 'operator' || command.order.type !== 'reset'
}

/** Returns the events that a workflow leaves unreceived, or undefined for other kinds of actors. */
function leftBy(before: ActorRecord, draft: Draft, command: Command): readonly ActorEvent[] | undefined {
  const fired = command.kind === 'timer' ? command.timer : undefined
  const delayed = before.timers.filter(timer => isDelayedEvent(timer) && timer.number !== fired)
  // A workflow that is terminated takes no step, so its mailbox is still in its state.
  const needsState = delayed.length > 0 || draft.record.status === 'stopped'
  const mailbox =
    draft.unreceived ?? (needsState ? draft.binding.logic.reader?.mailbox(draft.record.state) : undefined)
  return mailbox && [...mailbox, ...delayed.map(({ event }) => event)]
}

function shortened(events: readonly ActorEvent[]): readonly ActorEvent[] {
  let bytesLeft = ENTRY_BYTES_MAX
  return events.map(event => {
    const bytes = encodedLength(event)
    if (bytes > bytesLeft) return { type: event.type }
    bytesLeft -= bytes
    return event
  })
}
