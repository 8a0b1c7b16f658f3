/**
 * Lets a machine defer an event that comes early, such as `CONFIRM` while a booking still charges its deposit.
 *
 * 1. `markIfDeferrable` gives `listedAt` to a command whose event is in the definition's `defer`.
 * 2. If a busy machine does not take that event, `deferIfBusy` holds the command in `ActorRecord.earlyEvents`.
 * 3. After each step the stepper asks `nextUndefer` for a command that need not wait any longer, and steps it.
 *
 * A machine that is late also defers some events that are not listed, and have no mark (fate/late-machines.ts).
 *
 * Invariants: an event that the state takes is never held. A replay does not read the options, since the history has
 * all three decisions: the mark, the entry with the outcome `held`, and the operation `undefer`.
 */

import { encodedLength } from '#actors/codec/codec.ts'
import { PerdureError } from '#actors/errors/errors.ts'
import type { Address } from '#actors/model/address.ts'
import type { Command, OperatorCommand } from '#actors/model/command.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import { carried } from '#actors/model/trace-context.ts'
import { defined } from '#actors/util/defined.ts'
import { required } from '#actors/util/invariant.ts'
import { listsEvent } from '#machines/index.ts'
import { type ActorInstance, type Binding, recordBytesOf } from '../actor-instance.ts'
import { Draft } from '../draft.ts'
import { operationAfter } from '../own-operation.ts'
import { contentHash } from '../recent-commands.ts'
import type { Applied, StepDeps, StepResult } from '../step-result.ts'
import { busyFor, deferrableEventOf, Readiness } from './busy-machine.ts'
import { noteDeferred } from './stored-events.ts'

const DOUBLE_CLICK_MS = 10_000
/** Deferred events may fill the record up to this share. The rest is left to the machine's own steps. */
const RECORD_SHARE = 3 / 4

export class NoRoomToDeferError extends PerdureError {
  constructor(actorId: Address, event: string, count: number) {
    const message = `${actorId} is busy, and has no room to defer '${event}' after ${count} other events: try again later`
    super('Overloaded', message, { actorId, retryable: true, details: { event, count } })
  }
}

/**
 * Gives `listedAt`, the time of its arrival, to a command whose event is in the machine's `defer`. This mark stays with
 * the command wherever it waits, as in a quarantine. Otherwise two requests that came hours apart would look like a
 * double click when they are released together.
 *
 * @param storedAt when the command was stored, if that was before now
 */
export function markIfDeferrable(
  command: Command,
  actor: ActorInstance,
  { now }: StepDeps,
  storedAt: number | undefined,
): Command {
  if (command.listedAt !== undefined) return command
  const event = actor.binding.defer && deferrableEventOf(command, actor)
  if (event === undefined || !listsEvent(actor.binding.defer, event.type)) return command
  const { timers, at } = actor.record
  const dueAt =
    command.kind === 'timer' ? timers.find(({ number }) => number === command.timer)?.dueAt : undefined
  return { ...command, listedAt: dueAt ?? storedAt ?? command.at ?? Math.max(at, now) }
}

/**
 * Whether the command repeats the last deferrable event within `doubleClickMs`. Such an event is not deferred, because
 * machines rely on a busy state to ignore, for example, a second click on a refund.
 */
export function isDoubleClick({ record, binding }: ActorInstance, command: Command): boolean {
  const { listedAt, deferredSeq, redriven } = command
  // A command that was deferred before (`deferredSeq`), or that is redriven from a dead letter, is no new click.
  if (record.lastListed === undefined || listedAt === undefined || (deferredSeq ?? redriven) !== undefined)
    return false
  const [hash, storedAt] = record.lastListed
  return isWithinDoubleClick(binding, listedAt - storedAt) && hash === clickHash(record, command)
}

function isWithinDoubleClick({ doubleClickMs = DOUBLE_CLICK_MS }: Binding, apartMs: number): boolean {
  return doubleClickMs > 0 && Math.abs(apartMs) <= doubleClickMs
}

/**
 * Hashes an event with its sender, since equal events of different actors, such as two children, are no double click.
 */
function clickHash(record: ActorRecord, command: Command): string {
  return contentHash(timerAsMessage(record, command)) + (command.sender ?? '')
}

/** Notes a deferrable event that the machine takes or holds. A deferred event was noted when it arrived. */
export function recordDeferrable(draft: Draft, command: Command): void {
  if (
    command.listedAt !== undefined &&
    draft.format >= PAST_FORMAT_OF.deferredEvents &&
    command.deferredSeq === undefined
  )
    draft.record.lastListed = [clickHash(draft.before.record, command), command.listedAt]
}

/**
 * Holds a marked command that the machine has not taken, if it is early.
 * @param command as its schema has returned it
 */
export function deferIfBusy(actor: ActorInstance, command: Command, deps: StepDeps): StepResult | undefined {
  const type = deferrableEventOf(command, actor)?.type
  if (type === undefined || !busyFor(type, actor) || isDoubleClick(actor, command)) return undefined
  return deferIfRoom(actor, command, type, deps)
}

export function deferIfRoom(
  actor: ActorInstance,
  command: Command,
  type: string,
  deps: StepDeps,
): StepResult {
  const { record } = actor
  if (hasRoomFor(command, record, deps)) return deferEvent(actor, command, deps)
  return {
    kind: 'refused',
    error: new NoRoomToDeferError(record.address, type, record.earlyEvents?.length ?? 0),
  }
}

function hasRoomFor(command: Command, record: ActorRecord, { limits }: StepDeps): boolean {
  const { earlyEvents = [] } = record
  // A timer, or a deferred event that comes back, was in the record already.
  if (command.kind === 'timer' || (command.deferredSeq !== undefined && command.redriven === undefined))
    return true
  // One cancellation always fits.
  const isCancellation = ({ kind }: Command): boolean => kind === 'operator'
  if (isCancellation(command) && !earlyEvents.some(isCancellation)) return true
  return (
    earlyEvents.length < limits.heldCommandsMax &&
    recordBytesOf(record) + encodedLength(command) <= RECORD_SHARE * limits.recordBytesMax
  )
}

/**
 * Adds the command to the machine's deferred events. One that comes back, as after a suspension, regains its position.
 */
export function deferEvent(before: ActorInstance, command: Command, deps: StepDeps): Applied {
  const draft = new Draft(before, command, deps)
  const { record } = draft
  const { earlyEvents = [] } = record
  // `deferredSeq` is the number of the entry that first held the command, and the list is sorted by it.
  const { deferredSeq = record.seq, listedAt } = command
  const kept = { ...heldForm(record, command), deferredSeq, ...defined({ listedAt }) }
  const index = earlyEvents.findLastIndex(held => held.deferredSeq! <= deferredSeq) + 1
  record.earlyEvents = earlyEvents.toSpliced(index, 0, kept)
  if (command.kind === 'timer') record.timers = record.timers.filter(({ number }) => number !== command.timer)
  recordDeferrable(draft, command)
  noteDeferred(draft, command)
  draft.addSize(kept)
  return draft.finish(draft.entry(command, 'held'))
}

/**
 * Converts the command of a due timer to a message from the actor to itself. Other commands are returned as they are.
 */
function timerAsMessage({ timers }: ActorRecord, command: Command): Command {
  if (command.kind !== 'timer') return command
  const { commandId, target, timer, trace } = command
  const { event } = required(
    timers.find(({ number }) => number === timer),
    'a timer that fires is set',
  )
  return { kind: 'message', commandId, sender: target, target, event, ...carried(trace) }
}

/**
 * Returns a command as it is stored among the deferred events. It gets `sentHash`, so that its event is not parsed
 * again, since its release cannot wait for a schema. It loses `start`, so that it cannot reopen an actor that has ended
 * meanwhile.
 */
export function heldForm(record: ActorRecord, given: Command): Command {
  // `attempts` counts crashes during this delivery, and `place` orders timers within the sender's step. Neither applies
  // to the later step.
  const { attempts: _, ...command } = timerAsMessage(record, given)
  if (command.kind !== 'message') return command
  const { start: __, place: ___, ...message } = command
  return { ...message, sentHash: contentHash(command) }
}

/** The operation that releases the oldest command which need not wait any longer, if there is one. */
export function nextUndefer(actor: ActorInstance, now: number): OperatorCommand | undefined {
  const { earlyEvents, quarantine } = actor.record
  if (earlyEvents === undefined || quarantine !== undefined || actor.binding.hasNoCode) return undefined
  const readiness = new Readiness(actor, now)
  const ready = earlyEvents.find(command => {
    const event = deferrableEventOf(command, actor)
    if (event === undefined) return true
    // An event keeps the rule by which it was deferred, even if a deploy has changed the list since.
    if (command.listedAt === undefined) return !readiness.mustWaitUnlisted(event.type)
    return !readiness.mustWait(event.type, event)
  })
  if (ready === undefined) return undefined
  const order = { type: 'undefer', commandId: ready.commandId } as const
  return { ...operationAfter(actor.record, 'undefer', order), ...carried(ready.trace) }
}
