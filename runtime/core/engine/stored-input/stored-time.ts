/**
 * Puts a command that has waited, for example in a stream or in the outbox, in order with the timers of its actor.
 *
 * Suppose an order expires at 12:00, and its shard was down from 11:50 to 12:10. `storedTimeOf` finds out when a
 * payment was stored, and `fireEarlierTimers` fires the timers that were due by then. A payment of 11:55 is therefore
 * stepped before the deadline, and a payment of 12:05 after it. stored-input/catch-up.ts keeps the deadline from firing
 * until the stored payments are read.
 *
 * The inputs of a shard are not merged by time. But if an earlier event has already reached the actor's shard from a
 * source, the outbox or another shard, a client's event waits behind it.
 */

import { isBuiltIn, typeOf } from '#actors/model/address.ts'
import type { Command } from '#actors/model/command.ts'
import { dueAtOf, invocationIn, taskAt } from '#actors/model/record.ts'
import type { Delivery } from '#actors/ports/inbox.ts'
import type { Steps } from '../commit/extension.ts'
import type { OpenCommit } from '../commit/open-commit.ts'
import { dueTimers } from '../inbox/due-actors.ts'
import { isRunning } from '../step/actor-instance.ts'

/** The time of a command that was accepted while no timer waited. No timer that is still set was due before it. */
export const BEFORE_TIMERS = 0
/**
 * The most rounds of timers before one command. A timer may set another that is overdue too, even in an endless loop.
 */
export const ROUNDS_MAX = 128

/** Returns the time at which a shard that was never down would have stepped the command. It is never in the future. */
export function storedTimeOf(command: Command, delivery: Delivery | undefined, open: OpenCommit): number {
  const storedAt = command.storedAt ?? delivery?.storedAt ?? command.at
  if (storedAt !== undefined) return Math.min(storedAt, open.now)
  // An extension has held the command without a time, so no timer was waiting when it arrived.
  if (command.heldAs !== undefined) return BEFORE_TIMERS
  // A client has sent the command just now.
  if (delivery !== undefined) return open.now

  const record = open.tryActor(command.target)?.record
  if (command.kind === 'timer') {
    const timer = record?.timers.find(({ number }) => number === command.timer)
    return Math.min(timer?.dueAt ?? open.now, open.now)
  }
  // Any other command without a time goes before the timers, except the result of an attempt that has just ended. A
  // result with `attempts` is older, since the poison detector has stored it.
  const isNewResultOfAttempt =
    command.kind === 'result' && command.sender === command.target && command.attempts === undefined
  if (!isNewResultOfAttempt) return BEFORE_TIMERS

  // The result has just arrived. But if it is a timeout, it may have been due for a long time.
  const invocation = record && invocationIn(record.invocations, command.token)
  const task = invocation && taskAt(invocation, command.token.task)
  const dueAt = task && dueAtOf(task, invocation)
  return Math.min(dueAt ?? open.now, open.now)
}

/** Steps the timers of the command's actor that were due by `storedAt`. */
export function fireEarlierTimers(command: Command, storedAt: number, steps: Steps): void {
  const { open } = steps
  if (!racesTimers(command, open)) return
  for (let round = 0, until = storedAt; round < ROUNDS_MAX; round++) {
    const actor = open.tryActor(command.target)
    if (!isRunning(actor)) break
    const { position } = open
    for (const due of dueTimers([actor], until)) steps.take(due.command)
    const hasTimerFired = open.position !== position
    if (!hasTimerFired) break
    // These steps may have set a timer without a delay. It is due now, and so is not earlier than the command.
    until = Math.min(storedAt, open.now - 1)
  }
}

/** Whether the command's order with its actor's timers matters: its effect may differ before and after a deadline. */
export function racesTimers(command: Command, open: OpenCommit): boolean {
  if (command.kind === 'timer' || isBuiltIn(command.target)) return false
  if (command.kind === 'operator') return command.order.type === 'cancel'
  if (command.kind !== 'start') return true
  // A start does nothing to an actor with timers, unless a timer ends the actor and its definition lets it reopen.
  const { bindings } = open.options
  const type = typeOf(command.target)
  return bindings.reopensAny && bindings.types.includes(type) && bindings.current(type).reopen !== undefined
}
