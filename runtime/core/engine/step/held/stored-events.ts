/**
 * Checks a **stored event** after a deploy, and when it is delivered: one that was deferred, was sent with a delay, or
 * has waited in a workflow's mailbox. Such an event was parsed when it arrived, and its schema may have been edited
 * since.
 *
 * An event that no schema has parsed need not look like any schema's result, so it is not checked. The record's
 * `parsedEvents` lists the types of which all stored events have been parsed. No replay reads that list.
 */

import { joined } from '#actors/codec/split-bytes.ts'
import type { ActorEvent, Command, MessageCommand } from '#actors/model/command.ts'
import { FORMAT_OF } from '#actors/model/formats.ts'
import type { Parser, Step } from '#actors/model/logic.ts'
import { type ActorRecord, timerIn } from '#actors/model/record.ts'
import { mismatchOfStored, parserSchemaFor, readerOf } from '#machines/index.ts'
import { isDelayedEvent } from '../actor-instance.ts'
import type { Draft } from '../draft.ts'
import { isOwnEvent } from '../parse-command.ts'

/** Updates `parsedEvents` for a message whose event the step stores. */
export function noteStoredMessage(draft: Draft, command: MessageCommand): void {
  const { parser } = draft.binding
  const { type } = command.event
  const isParsed = parserSchemaFor(type, parser) !== undefined && !isOwnEvent(command, parser!)
  if (!isParsed) return noteUnparsed(draft, type)
  const { parsedEvents = [] } = draft.record
  if (parsedEvents.includes(type) || draft.format < FORMAT_OF.parsedEvents) return
  // An event that is stored already while its type is not listed has not been parsed.
  if (storedEventsOf(draft.before.record).some(event => event.type === type)) return
  draft.record.parsedEvents = [...parsedEvents, type]
}

/** Updates `parsedEvents` for a message that a workflow may have left in its mailbox. */
export function noteIfInMailbox(draft: Draft, command: MessageCommand): void {
  const { binding, record, state } = draft
  if (binding.parser === undefined && record.parsedEvents === undefined) return
  if (binding.logic.mailbox?.(state).events) noteStoredMessage(draft, command)
}

/** Updates `parsedEvents` for a command that the step defers. */
export function noteDeferred(draft: Draft, command: Command): void {
  // An event that was deferred before, or sent with a delay, has been noted already.
  if (command.kind === 'message' && command.deferredSeq === undefined) noteStoredMessage(draft, command)
  if (command.kind !== 'timer') return
  const timer = timerIn(draft.before.record, command.timer)
  if (timer !== undefined && !isDelayedEvent(timer)) noteUnparsed(draft, timer.event.type)
}

function noteUnparsed({ record }: Draft, type: string): void {
  if (record.parsedEvents?.includes(type))
    record.parsedEvents = record.parsedEvents.filter(one => one !== type)
}

/** @throws TypeError, which counts as a bug, if a stored event no longer fits its schema */
export function assertStillFits({ before, deps }: Draft, event: ActorEvent): void {
  if (deps.isReplay || !before.record.parsedEvents?.includes(event.type)) return
  const mismatch = mismatchOfStored(event, before.binding.parser)
  if (mismatch !== undefined) throw mismatch
}

/** Calls `assertStillFits` for the events that a workflow has taken from its mailbox. */
export function assertReceivedFit(draft: Draft, { received = [], effects }: Step<unknown>): void {
  if (draft.record.parsedEvents === undefined) return
  // A run that continues on another version gets its events as that version's schemas have converted them.
  if (effects.some(({ type }) => type === 'upgrade')) return
  for (const event of received) assertStillFits(draft, event)
}

/**
 * Returns the error of the first of `parsedEventsOf` that no longer fits its schema. `verify`, the trial at a start,
 * the deploy pass and the try of a suspended actor all ask this function, so that they agree.
 */
export function firstMismatch(
  events: readonly ActorEvent[] | undefined,
  parser: Parser | undefined,
): Error | undefined {
  return events
    ?.values()
    .map(event => mismatchOfStored(event, parser))
    .find(mismatch => mismatch !== undefined)
}

/** Returns the stored events that will be checked at their delivery. */
export function parsedEventsOf(record: ActorRecord): readonly ActorEvent[] | undefined {
  const { parsedEvents } = record
  return parsedEvents && storedEventsOf(record).filter(({ type }) => parsedEvents.includes(type))
}

function storedEventsOf({ state, timers, earlyEvents = [], quarantine }: ActorRecord): readonly ActorEvent[] {
  // A suspended actor holds the deferred event whose delivery has failed.
  const deferred = [...earlyEvents, ...(quarantine?.held ?? [])].flatMap(command =>
    command.kind === 'message' && command.deferredSeq !== undefined ? [command.event] : [],
  )
  const bytes = joined(state)
  const inMailbox = readerOf(bytes)?.mailbox(bytes) ?? []
  return [...deferred, ...timers.filter(isDelayedEvent).map(({ event }) => event), ...inMailbox]
}
