/**
 * An actor in memory: its record, the decoded state and the logic that steps it. An instance is immutable, except
 * that `keptState` may replace its state; applying a command makes a new instance.
 *
 * Invariant: `state` is what `record.state` encodes. User code could break this by changing the state in place, so a
 * state that a step keeps is compared with the record, and decoded again if it differs.
 */

import { encode } from '../../../actors/codec/codec.js'
import type { ActorEvent } from '../../../actors/model/command.js'
import type { Behavior } from '../../../actors/model/definition.js'
import type { ActorLogic, ActorSnapshot, Parser } from '../../../actors/model/logic.js'
import type { ActorRecord } from '../../../actors/model/record.js'
import type { ChangedPolicies } from './policies.js'

export interface ActorInstance {
  readonly record: ActorRecord
  state: unknown
  readonly binding: Binding
  /**
   * Size of the record in bytes, possibly overestimated: the exact size is measured only when it may exceed the
   * limit.
   */
  readonly weight: number
}

/** The code that an actor runs: the definition of its root actor and, for a child, the logic of that child. */
export interface Binding {
  readonly behavior: Behavior
  readonly logic: ActorLogic
  /** The event by which this actor is cancelled. */
  readonly cancelEvent?: ActorEvent | undefined
  readonly parser?: Parser | undefined
  /** As in the records of its actors. */
  readonly generation?: string | undefined
  readonly changedPolicies?: ChangedPolicies | undefined
  /** Set for an ended actor whose code is not registered: its logic only reads its last state. */
  readonly hasNoCode?: true
}

/** Makes an instance from its record. Runs no user code. */
export function revive(record: ActorRecord, binding: Binding): ActorInstance {
  return { record, state: binding.logic.decode(record.state), binding, weight: recordBytesOf(record) }
}

/** The state of an instance that user code has seen and the step keeps; decoded again if it was changed in place. */
export function keptState(instance: ActorInstance): unknown {
  const { record, state, binding } = instance
  if (!isStored(binding.logic, state, record.state)) instance.state = binding.logic.decode(record.state)
  return instance.state
}

function isStored(logic: ActorLogic, state: unknown, bytes: Uint8Array): boolean {
  try {
    return Buffer.compare(logic.encode(state), bytes) === 0
  } catch {
    return false
  }
}

/**
 * The state as users see it. An actor that was terminated or stopped has the status of its record, not that of its
 * logic.
 */
export function snapshotOf({ record, state, binding }: ActorInstance): ActorSnapshot {
  const snapshot = binding.logic.snapshot(state)
  if (snapshot.status === record.status) return snapshot
  return Object.create(snapshot, { status: { value: record.status, enumerable: true } })
}

/** Bytes of the record's fields that may be large: state, timers, invocations and held commands. */
export function recordBytesOf(
  record: Pick<ActorRecord, 'state' | 'timers' | 'invocations' | 'quarantine' | 'successor'>,
): number {
  const { state, timers, invocations, quarantine, successor } = record
  if (successor !== undefined)
    return state.length + encode([timers, invocations, quarantine, successor]).length
  if (quarantine !== undefined) return state.length + encode([timers, invocations, quarantine]).length
  if (timers.length === 0 && invocations.length === 0) return state.length
  return state.length + encode([timers, invocations]).length
}
