/**
 * The messages between an inspected program and its viewers: those of `@statelyai/inspect` 0.7, one JSON text each.
 * Viewers only listen.
 *
 * Ours have an additional field `perdure`, which other viewers ignore.
 */

import type { ErrorValue } from '../../actors/errors/errors.js'
import type { Address } from '../../actors/model/address.js'
import type { ActorEvent } from '../../actors/model/command.js'
import type { JournalEntry } from '../../actors/model/commit.js'
import type { ActorStatus } from '../../actors/model/logic.js'

/** Version of the package that defines the messages. */
const PROTOCOL = '0.7.2'

export type Message = ActorMessage | EventMessage | SnapshotMessage

interface Head {
  /** Session of the root actor, also for its descendants. */
  readonly rootId: string
  readonly sessionId: string
  /** Milliseconds since 1970, as text. */
  readonly createdAt: string
  readonly id: string
  readonly _version: string
  readonly perdure: Origin
}

/** Announces an actor. */
export interface ActorMessage extends Head {
  readonly type: '@xstate.actor'
  readonly name: string
  readonly parentId: string | undefined
  /** The machine's config as JSON text. */
  readonly definition: string | undefined
  readonly snapshot: InspectorSnapshot
}

/** The actor got an event. */
export interface EventMessage extends Head {
  readonly type: '@xstate.event'
  readonly sourceId: string | undefined
  readonly event: ActorEvent
}

/** The actor has a new state. */
export interface SnapshotMessage extends Head {
  readonly type: '@xstate.snapshot'
  readonly event: ActorEvent
  readonly snapshot: InspectorSnapshot
}

export interface InspectorSnapshot {
  readonly status: ActorStatus
  readonly value?: unknown
  readonly context?: unknown
  readonly output?: unknown
  readonly error?: unknown
  readonly tags?: readonly string[]
  readonly children?: Readonly<Record<string, { readonly sessionId: string }>>
}

/** The entry that a message is about. */
interface Origin {
  readonly address: Address
  readonly kind: 'actor' | 'activity'
  readonly seq: number
  readonly position: number
  readonly version: string
  readonly outcome?: JournalEntry['outcome']
  readonly error?: ErrorValue
  /** Whether it is about the past, for a viewer that has just connected. */
  readonly past?: true
  /** How many messages this viewer has missed because it was too slow; the message shows the current state. */
  readonly missed?: number
}

/** Fields that all messages about one entry have in common. */
export function headOf(sessionId: string, rootId: string, at: number, number: number, origin: Origin): Head {
  return {
    rootId,
    sessionId,
    createdAt: String(at),
    id: `${sessionId}:${origin.seq}.${number}`,
    _version: PROTOCOL,
    perdure: origin,
  }
}

/** Whether a value from another program is a message of this protocol. */
export function isMessage(value: unknown): value is { readonly type: string; readonly sessionId: string } {
  if (typeof value !== 'object' || value === null) return false
  const { type, _version, sessionId } = value as Partial<Record<string, unknown>>
  return (
    typeof type === 'string' &&
    type.startsWith('@xstate.') &&
    typeof _version === 'string' &&
    typeof sessionId === 'string'
  )
}
