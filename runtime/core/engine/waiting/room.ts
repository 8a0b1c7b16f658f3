/** Whether an actor can take another event now. */

import { lengthMaxOf } from '#actors/codec/split-bytes.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import { type ActorInstance, recordBytesOf } from '../step/actor-instance.ts'

/**
 * Events may fill this share of a state or record. A mailbox that was refilled to the limit would fail the actor's next
 * step.
 */
const EVENTS_SHARE = 7 / 8

/**
 * The share of a record that queued events may fill as deferred events. It is less than a step allows
 * (step/held/deferred-events.ts), since a schema may make an event larger.
 */
const DEFERRED_EVENTS_SHARE = 1 / 2

/**
 * Whether `count` more events of `bytes` in total fit into the actor. A quarantined or suspended actor stores them as
 * held commands, a machine as deferred events, and a workflow in its mailbox. Other actors store none, and always have
 * room.
 */
export function hasRoom(actor: ActorInstance, count: number, bytes: number, limits: Limits): boolean {
  const { state, quarantine, earlyEvents } = actor.record
  if (quarantine !== undefined)
    return (
      quarantine.held.length + count <= limits.heldCommandsMax &&
      isRecordWithin(actor, EVENTS_SHARE * limits.recordBytesMax - bytes)
    )
  if ((actor.binding.defer ?? earlyEvents) !== undefined)
    return (
      (earlyEvents?.length ?? 0) + count <= limits.heldCommandsMax &&
      isRecordWithin(actor, DEFERRED_EVENTS_SHARE * limits.recordBytesMax - bytes)
    )
  const mailbox = actor.binding.logic.mailbox?.(actor.state)
  if (mailbox === undefined) return true
  const events = mailbox.events + count
  // A single event in an empty mailbox may use the whole limit. A large event could otherwise never be taken.
  const share = events === 1 ? 1 : EVENTS_SHARE
  // A workflow's long recorded steps (`recordedBytes`) are part of its encoded state, but count only toward the limit
  // of the record. So they are subtracted for the limit of the state.
  return (
    events <= mailbox.eventsMax &&
    lengthMaxOf(state) - mailbox.recordedBytes + bytes <= share * limits.stateBytesMax &&
    isRecordWithin(actor, share * limits.recordBytesMax - bytes)
  )
}

/** Whether the record has at most that many bytes. It is measured only if its `weight`, an upper bound, is too high. */
function isRecordWithin({ weight, record }: ActorInstance, bytes: number): boolean {
  return weight <= bytes || recordBytesOf(record) <= bytes
}

/**
 * Whether anything but a new event could make the actor go on. A full workflow without timers, calls or children only
 * waits for other events than those in its mailbox.
 */
export function mayMakeRoom({ quarantine, timers, invocations, children }: ActorRecord): boolean {
  return quarantine !== undefined || timers.length + invocations.length + children.length > 0
}
