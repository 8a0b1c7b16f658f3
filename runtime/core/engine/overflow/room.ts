/** Whether an actor can take another event now. */

import { lengthMaxOf } from '#actors/codec/split-bytes.js'
import type { Limits } from '#actors/limits/limits.js'
import type { ActorRecord } from '#actors/model/record.js'
import { type ActorInstance, recordBytesOf } from '../step/actor-instance.js'

/** Events may fill this share of a state or record. A mailbox that was refilled to the limit would fail the actor's next step. */
const EVENTS_SHARE = 7 / 8

/** Less than a step allows (step/deferred-events.ts), since a schema may make an event larger. */
const DEFERRED_EVENTS_SHARE = 1 / 2

/**
 * Whether that many more events fit into the hold of a stopped actor, into the mailbox of a workflow, or among the
 * deferred events of a machine. Other actors store none.
 */
export function hasRoom(actor: ActorInstance, count: number, bytes: number, limits: Limits): boolean {
  const { state, quarantine, earlyEvents } = actor.record
  if (quarantine !== undefined)
    return (
      quarantine.held.length + count <= limits.heldCommandsMax &&
      isRecordWithin(actor, EVENTS_SHARE * limits.recordBytesMax - bytes)
    )
  if (actor.binding.defer !== undefined)
    return (
      (earlyEvents?.length ?? 0) + count <= limits.heldCommandsMax &&
      isRecordWithin(actor, DEFERRED_EVENTS_SHARE * limits.recordBytesMax - bytes)
    )
  const mailbox = actor.binding.logic.mailbox?.(actor.state)
  if (mailbox === undefined) return true
  const events = mailbox.events + count
  const share = events === 1 ? 1 : EVENTS_SHARE
  return (
    events <= mailbox.eventsMax &&
    lengthMaxOf(state) - mailbox.recordedBytes + bytes <= share * limits.stateBytesMax &&
    isRecordWithin(actor, share * limits.recordBytesMax - bytes)
  )
}

/** The weight is an upper bound, and costs nothing. */
function isRecordWithin({ weight, record }: ActorInstance, bytes: number): boolean {
  return weight <= bytes || recordBytesOf(record) <= bytes
}

/** False for a workflow that only waits for other events than those in its mailbox. */
export function mayMakeRoom({ quarantine, timers, invocations, children }: ActorRecord): boolean {
  return quarantine !== undefined || timers.length + invocations.length + children.length > 0
}

export function isRunning(actor: ActorInstance | undefined): actor is ActorInstance {
  return actor?.record.status === 'active' && actor.record.quarantine === undefined
}
