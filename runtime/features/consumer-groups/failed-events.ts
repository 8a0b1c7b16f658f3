/**
 * Lets an operator fail an event of a consumer group. The group only marks the event. The next consumer makes it a dead letter without
 * calling the handler, since only consumers read the events themselves.
 */

import { PerdureError } from '#actors/errors/errors.ts'
import type { Address } from '#actors/model/address.ts'
import type { ActorEvent } from '#actors/model/command.ts'
import type { CallName, Settlement } from '#actors/model/settlement.ts'
import type { GroupState } from './group-state.ts'

/** The state must have room for a reason in every pending event. The audit log has more of it. */
const REASON_CHARS_MAX = 60

/**
 * The request to fail an event. It is sent as a `SYNC`, since a new event type would change the group's fingerprint.
 */
export interface FailEvent {
  readonly failedOffset: string
  readonly reason: string
}

/**
 * Turns an operator's `settle` into the event for the group.
 * @throws PerdureError `NotHandled` for any outcome but `failed`
 */
export function failingEvent(group: Address, { call, as, reason }: CallName & Settlement): ActorEvent {
  if (as !== 'failed') throw notSettled(group, call, "a consumer's event can only be failed")
  return { type: 'SYNC', failedOffset: call, reason }
}

export function refusalToFail(
  { pending, leases }: GroupState,
  offset: unknown,
  group: Address,
  now: number,
): PerdureError | undefined {
  const event = pending.find(candidate => candidate.offset === offset && candidate.failedBy === undefined)
  if (event === undefined) return notSettled(group, offset, 'no pending event has that offset')
  const isRunning = leases.some(({ id, expiresAt }) => id === event.lease && expiresAt > now)
  return isRunning
    ? notSettled(group, offset, 'a consumer is handling it, and may still succeed: try again')
    : undefined
}

export function withFailedEvent(state: GroupState, { failedOffset, reason }: FailEvent): GroupState {
  const failedBy = reason.slice(0, REASON_CHARS_MAX).toWellFormed()
  const pending = state.pending.map(event => {
    // Without `dueAt`, the event is leased at once, and its consumer then gives it up.
    const { dueAt: _, isStuck: __, ...due } = event
    return event.offset === failedOffset ? { ...due, failedBy } : event
  })
  return { ...state, pending }
}

function notSettled(actorId: Address, offset: unknown, why: string): PerdureError {
  return new PerdureError('NotHandled', `${actorId}: '${offset}' was not settled: ${why}`, { actorId })
}
