/**
 * Finds the debts that a cancellation, termination, reset, migration or reopening drops. A **debt** is work that an
 * actor has begun or accepted, and not finished (step/debts.ts). The dropped debts are found by comparing the actor
 * before and after the operation's step. They are only reported, in the log, the audit record and the reply, and never
 * change what the operation does.
 *
 * The reply must also name the debts of the children that the step stops, but those children get their stop commands
 * only after the reply is made. So each stop is first tried on a copy of its child.
 */

import { digest } from '#actors/codec/digest.ts'
import { endRequestIn } from '#actors/contract/command-verbs.ts'
import { isBuiltIn } from '#actors/model/address.ts'
import { ERASED } from '#actors/model/audit.ts'
import type { ActorEvent, Command } from '#actors/model/command.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import { type Debt, DROPPED } from '#actors/model/debt.ts'
import { hasTask } from '#actors/model/record.ts'
import { itemIn } from '#actors/util/shared-list.ts'
import type { OpenCommit } from '../commit/open-commit.ts'
import { type ActorInstance, revive } from '../step/actor-instance.ts'
import { applyCommand } from '../step/apply-command.ts'
import { BY_STARTER } from '../step/apply-operation.ts'
import { pendingKeys } from '../step/calls/stopped-calls.ts'
import {
  callsInDoubt,
  DEBTORS_MAX,
  delayedAtFailure,
  eventDebts,
  eventsIn,
  failedUndos,
  limitedDebts,
  mayOwe,
  openUndos,
  type QueuedEvents,
  startsInDoubt,
  type TypedEvent,
  unreceivedBy,
} from '../step/debts.ts'
import type { Applied } from '../step/step-result.ts'
import { auditDropped } from './audit-records.ts'

type Dropping = 'cancel' | 'terminate' | 'reset' | 'upgrade' | 'start' | 'spawn'

/**
 * The stopped calls that need no warning in the log. Either a compensation covers such a call, or the workflow waits
 * for its end, which decides whether the call is listed as in doubt.
 */
const attendedCalls = new WeakSet<Debt>()

/**
 * Returns the debts that the step of an operation or of a reopening drops. The commit must still have the actor as it
 * was before that step.
 */
export function droppedDebts(
  step: Applied,
  open: OpenCommit,
  queued: QueuedEvents,
): readonly Debt[] | undefined {
  const { address } = step.entry
  const how = droppingIn(step.entry)
  const before = how && !isBuiltIn(address) ? open.tryActor(address) : undefined
  if (how === undefined || before === undefined || isRoutine(step.entry, before)) return undefined
  const debts = [droppedBy(how, before, step, queued)]
  // A failed workflow has no timers left, but a retry would restore its delayed events. Ending or replacing it
  // drops those too.
  if ((how === 'terminate' || how === 'start') && mayOwe(before.record))
    debts.push(eventDebts(address, delayedAtFailure(before, open.options.journal)))
  // `stops` grows during the loop, since each stopped child stops its own children. At most `DEBTORS_MAX` are
  // tried.
  let stops = step.sends.filter(isStop)
  for (let index = 0; index < Math.min(stops.length, DEBTORS_MAX); index++) {
    const trial = triedStop(stops[index]!, open, queued)
    debts.push(trial.debts)
    if (stops.length <= DEBTORS_MAX) stops = stops.concat(trial.stops)
  }
  const dropped = limitedDebts(address, debts.flat(), stops.length > DEBTORS_MAX)
  return dropped.length === 0 ? undefined : dropped
}

/** Logs and audits the dropped debts. An erasure is left out: it reports its debts itself, without the actor's key. */
export function reportDropped(entry: JournalEntry, dropped: readonly Debt[], open: OpenCommit): void {
  if (isOfErasure(entry)) return
  const line = { level: 'warn', fields: { operation: droppingIn(entry), dropped }, message: DROPPED } as const
  if (dropped.some(debt => !attendedCalls.has(debt))) open.afterCommit.push({ address: entry.address, line })
  auditDropped(entry, dropped, open)
}

/**
 * Returns how the entry may drop debts, or undefined if it cannot. A retry and an upgrade by replay keep everything. A
 * start or spawn that is not a first entry replaces an ended actor.
 */
function droppingIn({ command, seq, outcome }: JournalEntry): Dropping | undefined {
  const replaces = seq > 1 && outcome === 'applied'
  if (command.kind !== 'operator') return command.kind === 'start' && replaces ? 'start' : undefined
  const { order: operation, sender } = command
  if (operation.type === 'spawn') return replaces ? 'spawn' : undefined
  // A cancellation with a `token` comes from the actor that started this one. Any other operation counts only if it
  // comes from outside.
  if (operation.type === 'cancel' && 'token' in operation) return 'cancel'
  if (sender !== undefined) return undefined
  // A reset with `end` is a retry, and an upgrade without `migrated` is one by replay.
  if (operation.type === 'reset') return operation.end === undefined ? 'reset' : undefined
  if (operation.type === 'upgrade') return 'migrated' in operation ? 'upgrade' : undefined
  return endRequestIn(command)?.type
}

/**
 * Whether the entry is a routine cancellation, whose debts are not reported: the starter's own code cancels the actor,
 * as after a lost race, and no call waits for an operator. An erasure passes on no reason, so it looks the same.
 */
function isRoutine({ command }: JournalEntry, { record }: ActorInstance): boolean {
  if (command.kind !== 'operator' || command.order.type !== 'cancel' || 'reason' in command.order)
    return false
  // A cancellation with a `reason` is a client's. `senderReason` is set if the starter was itself cancelled or
  // terminated. It ends with `BY_STARTER` if that in turn came from the code of its own starter.
  const isByCode = command.order.senderReason?.endsWith(BY_STARTER) ?? true
  return isByCode && !hasTask(record.invocations, ({ state }) => state === 'paused')
}

function isStop(command: Command): boolean {
  return command.kind === 'operator' && command.order.type === 'stop'
}

/**
 * Applies a stop to a copy of its child. Returns the debts that it drops, and the stops that the child sends in turn.
 */
function triedStop(
  stop: Command,
  open: OpenCommit,
  queued: QueuedEvents,
): { debts: Debt[]; stops: Command[] } {
  const nothing = { debts: [], stops: [] }
  const child = open.tryActor(stop.target)
  if (child === undefined) return nothing
  const { record, binding } = child
  const cleansUp = stop.kind === 'operator' && 'cleansUp' in stop.order
  // Most children of a wide tree only wait. A stop that lets them clean up drops nothing, so their trial is skipped
  // to save time. A stop without a cleanup also drops their compensations, and is always tried.
  const atStake =
    record.children.length +
    callsInDoubt(child).length +
    startsInDoubt(child).length +
    unreceivedBy(child).length
  if (cleansUp && atStake === 0) return nothing
  try {
    const step = applyCommand(revive(record, binding), stop, open.stepDeps())
    if (step.kind !== 'applied') return nothing
    const debts = droppedBy(cleansUp ? 'cancel' : 'terminate', child, step, queued)
    return { debts, stops: step.sends.filter(isStop) }
  } catch {
    // The child's own step reports that.
    return nothing
  }
}

/**
 * Returns the debts that one actor had before the step and no longer has after it. An "undo" is a compensation, and a
 * call is "in doubt" if it may have taken effect.
 */
function droppedBy(how: Dropping, before: ActorInstance, step: Applied, queued: QueuedEvents): Debt[] {
  if (!mayOwe(before.record)) return []
  // The failure of a child is its parent's to handle, except that of a compensation.
  if (how === 'spawn') return failedUndos(before)
  const { instance: after } = step
  const isOver = !mayOwe(after.record)
  // If the actor owes nothing any more, or a new actor has replaced it, all its debts are lost. Otherwise only those
  // that it no longer has are.
  const lost = (debtsOf: (actor: ActorInstance) => Debt[]): Debt[] => {
    const owed = debtsOf(before)
    return isOver || how === 'start' || owed.length === 0 ? owed : without(owed, debtsOf(after))
  }
  return [
    ...lost(failedUndos),
    // A cancellation runs the compensations.
    ...(how === 'cancel' ? [] : lost(openUndos)),
    ...droppedEvents(how, before, step, queued),
    ...droppedCalls(how, before, step),
  ]
}

/** Returns the calls that the step stops, although they may have taken effect. */
function droppedCalls(how: Dropping, before: ActorInstance, step: Applied): Debt[] {
  if (how === 'start') return callsInDoubt(before)
  const { record } = step.instance
  const pending = pendingKeys(record)
  const isStopping = (id: string) => itemIn(record.invocations, id)?.isStopping === true
  const cancelled = new Set(
    step.sends.flatMap(sent =>
      sent.kind === 'operator' && sent.order.type === 'cancel' ? [sent.target] : [],
    ),
  )
  const calls = [
    ...callsInDoubt(before, (id, key) => pending.has(key) && !isStopping(id)),
    ...startsInDoubt(before).filter(({ started }) => cancelled.has(started!)),
  ]
  const covered = new Set(step.coveredCalls)
  for (const debt of calls) {
    const invocation = itemIn(before.record.invocations, debt.call!)!
    // An operator was about to settle a paused call, and must learn that the step has taken that decision away.
    if (hasTask([invocation], ({ state }) => state === 'paused')) continue
    if (covered.has(invocation.id) || isStopping(invocation.id)) attendedCalls.add(debt)
  }
  return calls
}

/**
 * Returns the unreceived events that the step drops. Those that are `gone` are lost for good. Those that are
 * `returning` may still turn up: in the actor's cleanup, among the dead letters, or in the next run under the same key.
 * @param queued the events that wait outside of their actors' records until there is room
 */
function droppedEvents(how: Dropping, before: ActorInstance, step: Applied, queued: QueuedEvents): Debt[] {
  const { instance: after, entry } = step
  const { address, status, quarantine, earlyEvents } = before.record
  const { reopen } = before.binding.behavior
  const gone = (events: readonly TypedEvent[]): Debt[] => eventDebts(address, events)
  const returning = (events: readonly TypedEvent[]): Debt[] =>
    gone(events).map(debt => ({ ...debt, mayReturn: true }))
  if (how === 'start') return returning(replacedEvents(before, step))
  const isOver = !mayOwe(after.record)
  // A cancellation stops the code that would have received them, however long the cleanup takes.
  const losesAll = how === 'cancel' ? !isCancelled(before) && (isOver || isCancelled(after)) : isOver
  if (!losesAll) return how === 'reset' ? gone(replacedEvents(before, step)) : []
  // A migrated run takes over the mailbox, and may receive from it before it ends.
  const own = how === 'upgrade' ? (entry.unreceived ?? []) : unreceivedBy(before)
  const queue = queued.get(address)?.events ?? []
  if (isOfErasure(entry)) return gone([...own, ...queue])
  // A new run may replace this failed actor, and get its events.
  if (status === 'error' && (reopen === 'ended' || reopen === 'failed')) return returning([...own, ...queue])
  // A shield or a compensation may still receive.
  if (!isOver) return returning([...own, ...queue])
  // Held events are stepped after the end, so they may become dead letters or reopen the actor.
  const deferred = eventsIn(earlyEvents)
  const held = new Set([...deferred, ...eventsIn(quarantine?.held)])
  // A client's event that has suspended the actor did reach its code, and is kept as a dead letter.
  const unreceived = quarantine?.held.filter(
    ({ commandId, sender }) => sender !== undefined || commandId !== quarantine.suspension?.commandId,
  )
  // A canceled run that ends at once leaves its mailbox as dead letters.
  const letterTypes = new Set(step.lostEvents?.map(({ type }) => type))
  const becomesLetter = ({ type }: TypedEvent): boolean => letterTypes.has(type)
  const notHeld = own.filter(event => !held.has(event))
  return [
    ...gone(notHeld.filter(event => !becomesLetter(event))),
    ...returning([...notHeld.filter(becomesLetter), ...deferred, ...eventsIn(unreceived), ...queue]),
  ]
}

function isOfErasure({ command }: JournalEntry): boolean {
  const request = endRequestIn(command)
  return request?.type === 'terminate' && request.reason === ERASED
}

function isCancelled({ binding, state }: ActorInstance): boolean {
  return binding.logic.isCancelled?.(state) === true
}

/**
 * Subtracts the compensations in `kept` from those in `owed`. Each list has at most one debt, which may have a count.
 */
function without(owed: readonly Debt[], [kept]: readonly Debt[]): Debt[] {
  return owed.flatMap(debt => {
    if (kept === undefined) return debt
    const count = (debt.count ?? 0) - (kept.count ?? 0)
    return count > 0 ? { ...debt, count } : []
  })
}

/** The events that the actor neither has nor gets after a step that has replaced its state. */
function replacedEvents(before: ActorInstance, { instance, released }: Applied): ActorEvent[] {
  // Events are compared by their content. Equal events are counted, so each that is kept stands for only one.
  const kept = new Map<unknown, number>()
  for (const hash of [...unreceivedBy(instance), ...eventsIn(released)].map(event => digest(event)))
    kept.set(hash, (kept.get(hash) ?? 0) + 1)
  return unreceivedBy(before).filter(event => {
    const hash = digest(event)
    const count = kept.get(hash) ?? 0
    kept.set(hash, count - 1)
    return count <= 0
  })
}
