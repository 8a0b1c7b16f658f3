/**
 * Takes deferred events (deferred-events.ts) out of a record: at their turn, at the machine's end, and in a reset.
 *
 * The events that are still deferred when a machine is done become dead letters, and an `ask` that waits for one of
 * them gets `NotHandled`. An event from the machine itself or its child becomes none.
 */

import type { Command, OperationOf } from '#actors/model/command.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import type { Draft } from '../draft.ts'

export function undefer(draft: Draft, { commandId }: OperationOf<'undefer'>): void {
  const { earlyEvents = [] } = draft.record
  const ready = earlyEvents.find(held => held.commandId === commandId)
  if (ready === undefined) return
  draft.released = [ready]
  if (earlyEvents.length > 1) draft.record.earlyEvents = earlyEvents.filter(held => held !== ready)
  else delete draft.record.earlyEvents
}

/**
 * Releases all deferred events of a machine that has ended. They are then treated like any event that comes after its
 * end.
 */
export function releaseDeferredEvents(draft: Draft): void {
  draft.released = [...(draft.record.earlyEvents ?? []), ...draft.released]
  delete draft.record.earlyEvents
}

/**
 * Returns the record for a reset or retry to the entry `seq`. Deferred events stay, except those of timers that have
 * fired since: the earlier state has those timers again. A deferred timer is stored as a message from the actor to
 * itself.
 *
 * An undone event may be sent again at once. So `lastListed`, by which it would count as a double click, is removed.
 */
export function withDeferredEventsFor(seq: number, { lastListed: _, ...record }: ActorRecord): ActorRecord {
  const isKept = ({ sender, deferredSeq = 0 }: Command): boolean =>
    sender !== record.address || deferredSeq <= seq
  for (const field of ['earlyEvents', 'undelivered'] as const) {
    const kept = record[field]?.filter(isKept)
    if (kept?.length) record[field] = kept
    else if (kept !== undefined) delete record[field]
  }
  return record
}
