/**
 * Tells whether a machine is to blame for an early event.
 *
 * Suppose `CONFIRM` arrives while a booking still charges its deposit. That event is **early**: the machine is busy,
 * and only a later state takes the event. If the charge is being retried, or the event comes from a backlog, the
 * machine is **late**: without that trouble it would have taken the event. That does not hold for an event which the
 * state before the charge takes too, since only its sender knows whether it is a second click.
 */

import { childAddress, childIdOf, parentOf } from '#actors/model/address.ts'
import { type Command, isOfOtherTree } from '#actors/model/command.ts'
import type { ActorRecord, Task } from '#actors/model/record.ts'
import { itemIn, itemsOf } from '#actors/util/shared-list.ts'
import type { BusyMachine } from '#machines/index.ts'
import type { OpenCommit } from '../commit/open-commit.ts'
import type { EventArrival } from './sender.ts'

/**
 * Whether the early event can only be meant for a later state. That is not so if it comes from the invoked child that
 * the machine is waiting for: without any trouble, the machine would have got that event in the same state.
 */
export function isMeantForLater(early: BusyMachine, { sender, target }: Command): boolean {
  const isOfChild = sender !== undefined && parentOf(sender) === target
  if (isOfChild && early.mustFirstStop(childIdOf(sender))) return false
  return !early.mayBeStale()
}

/** Whether the event has waited while the machine began its work, or that work is in trouble. */
export function isLate(
  open: OpenCommit,
  record: ActorRecord,
  running: readonly string[],
  command: Command,
  { sentAt = Number.POSITIVE_INFINITY, wasHeld }: EventArrival,
): boolean {
  // An event that follows deferred ones must stay behind them.
  if (wasHeld || record.earlyEvents !== undefined) return true
  // Within a tree, `at` is the time of the sender's step, which a step of the receiver may follow without any backlog.
  const isStepTime = command.sender !== undefined && !isOfOtherTree(command) && sentAt === command.at
  return (sentAt < record.at && !isStepTime) || running.some(id => isInTrouble(open, record, id))
}

/** Whether the invocation or child with that id is retried or overdue, or waits for a fix. */
function isInTrouble(open: OpenCommit, { address, invocations }: ActorRecord, id: string): boolean {
  const invocation = itemIn(invocations, id)
  if (invocation !== undefined) return itemsOf(invocation.tasks).some(isRetriedOrOverdue)
  const child = open.tryActor(childAddress(address, id))?.record
  if (child === undefined) return false
  const work = [...itemsOf(child.invocations), ...itemsOf(child.children)]
  return child.quarantine !== undefined || work.some(one => isInTrouble(open, child, one.id))
}

function isRetriedOrOverdue({ attempt, state, dueAt }: Task): boolean {
  return attempt > 1 || (state === 'asked' && dueAt !== undefined)
}
