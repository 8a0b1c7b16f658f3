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
 * A machine with a `cancelEvent` drains too if that event would end it at once. It gets the event after the wait,
 * with the time and the seed of the cancellation, so that its guards decide as they would have then.
 *
 * A function without a timeout must not delay a refund forever. So a draining actor has one timer, which limits the
 * wait, and by which such an actor is recognized. The timer is set again while an attempt with a timeout is running.
 */

import { copyKnown, normalize } from '#actors/codec/codec.ts'
import { PerdureError } from '#actors/errors/errors.ts'
import { type Address, parentOf } from '#actors/model/address.ts'
import type { ActorEvent } from '#actors/model/command.ts'
import type { Effect, Step, StepContext, Stimulus } from '#actors/model/logic.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import { itemsOf } from '#actors/util/shared-list.ts'
import { runDeterministically } from '#machines/index.ts'
import { revive } from '../actor-instance.ts'
import type { Draft } from '../draft.ts'
import { linkedAddress } from './linked-actors.ts'

const ID = 'xstate.draining'

/** Returns the timer of a draining actor. Its event keeps the time and the seed of the cancellation. */
export function drainingTimer(draft: Draft): Extract<Effect, { type: 'timer' }> {
  const { at, seed } = contextOfCancellation(draft)
  return { type: 'timer', id: ID, delayMs: 300_000, event: { type: ID, at, seed } }
}

function contextOfCancellation({ before: { record }, context }: Draft): StepContext {
  if (!isDraining(record)) return context
  const { at, seed } = record.timers[0]!.event as ActorEvent & Pick<StepContext, 'at' | 'seed'>
  return { ...context, at, seed }
}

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
export function cancelStimulus(draft: Draft, reason: string): Stimulus {
  const { cancelEvent } = draft.binding
  if (typeof cancelEvent !== 'function') return { type: 'event', event: cancelEvent! }
  const event = runDeterministically(contextOfCancellation(draft), () => cancelEvent(reason))
  return { type: 'event', event: normalize(event) }
}

/** Gives the `cancelEvent` to the logic, as of the time of the cancellation. */
export function stepOfCancellation(draft: Draft, state: unknown, cancelEvent: Stimulus): Step<unknown> {
  return draft.binding.logic.step(state, copyKnown(cancelEvent), contextOfCancellation(draft))
}

/** Whether the actor must drain before it gets its `cancelEvent`. The event is tried on a copy. */
export function drainsBeforeEvent(draft: Draft, cancelEvent: Stimulus): boolean {
  const { record, binding } = draft
  if (record.invocations.length + record.children.length === 0) return false
  if (draft.format < PAST_FORMAT_OF.drainedActors) return false
  const { state, effects } = stepOfCancellation(draft, revive(record, binding).state, cancelEvent)
  if (binding.logic.status(state) === 'active') return false
  // Draining would end the receiver of a last message, such as a child that is told to release its stock.
  const started = itemsOf(record.invocations).flatMap(({ tasks }) => itemsOf(tasks).map(linkedAddress))
  const isDrained = (address: Address) =>
    address.startsWith(`${record.address}/`) || started.includes(address)
  return !effects.some(effect => effect.type === 'send' && isDrained(effect.to))
}
