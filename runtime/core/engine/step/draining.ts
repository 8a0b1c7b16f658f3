/**
 * Lets an actor without a clean-up wait for its running attempts before it ends, so that a refund does not overtake a
 * charge. The two actors may be in different shards, so the wait is kept in the record.
 *
 * Suppose an order has started a payment machine, and is canceled while that machine charges the card:
 * 1. The order has a refund to make, so its cancellation of the machine has `awaitsAttempts`.
 * 2. The machine stops all its work, and passes that request on to its children and to the actors that it has started.
 *    From now on it "drains": it stays active, but none of its code runs.
 * 3. When the last of that work has ended, the machine ends and reports that to the order, which then refunds.
 *
 * A machine with a `cancelEvent` drains too if that event would end it at once. It gets the event after the wait.
 *
 * A function without a timeout must not delay a refund forever. So a draining actor has one timer, which limits the
 * wait, and by which such an actor is recognized. The timer is set again while an attempt with a timeout is running.
 */

import { copyKnown, normalize } from '#actors/codec/codec.js'
import { PerdureError } from '#actors/errors/errors.js'
import { parentOf } from '#actors/model/address.js'
import { FORMAT_OF } from '#actors/model/formats.js'
import type { Stimulus } from '#actors/model/logic.js'
import type { ActorRecord } from '#actors/model/record.js'
import { runDeterministically } from '#machines/index.js'
import { revive } from './actor-instance.js'
import type { Draft } from './draft.js'

const ID = 'xstate.draining'
export const DRAINING_TIMER = { type: 'timer', id: ID, delayMs: 300_000, event: { type: ID } } as const

export function isDraining({ timers }: Pick<ActorRecord, 'timers'>): boolean {
  return timers.length === 1 && timers[0]!.id === ID
}

/** The error with which a draining actor refuses a message, a reset or an upgrade. */
export function drainingError({ address }: ActorRecord): PerdureError {
  const message = `${address} was canceled, and only waits for its running calls to end`
  return new PerdureError('NotHandled', message, { actorId: address })
}

export function stoppedByParent({ address }: ActorRecord): string {
  return `stopped by its parent ${parentOf(address)}`
}

/** Makes the `cancelEvent` of an actor that has one. */
export function cancelStimulus({ binding: { cancelEvent }, context }: Draft, reason: string): Stimulus {
  if (typeof cancelEvent !== 'function') return { type: 'event', event: cancelEvent! }
  return { type: 'event', event: normalize(runDeterministically(context, () => cancelEvent(reason))) }
}

/** Whether the actor's `cancelEvent` would end it while it has running work. The event is tried on a copy. */
export function wouldEndDuringWork(draft: Draft, cancelEvent: Stimulus): boolean {
  const { record, binding, context } = draft
  if (record.invocations.length + record.children.length === 0) return false
  if (!draft.tryRecordFormat(FORMAT_OF.drainedActors)) return false
  const { state } = binding.logic.step(revive(record, binding).state, copyKnown(cancelEvent), context)
  return binding.logic.status(state) !== 'active'
}
