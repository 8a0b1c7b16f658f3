/**
 * The messages between an inspected program and its viewers: those of `@statelyai/inspect` 0.7, one JSON text each.
 * Viewers only listen.
 *
 * Ours have an additional field `perdure`, which other viewers ignore.
 */

import type { ErrorValue } from '#actors/errors/errors.ts'
import { type Address, rootOf } from '#actors/model/address.ts'
import type { ActorEvent } from '#actors/model/command.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import type { ActorStatus } from '#actors/model/logic.ts'

/** Version of the package that defines the messages. */
const PROTOCOL = '0.7.2'

export const MESSAGE_BYTES_MAX = 256 * 1024
export const SOCKET_OPTIONS = { maxPayload: MESSAGE_BYTES_MAX, perMessageDeflate: false }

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
interface ActorMessage extends Head {
  readonly type: '@xstate.actor'
  readonly name: string
  readonly parentId: string | undefined
  /** The machine's config as JSON text. */
  readonly definition: string | undefined
  readonly snapshot: InspectorSnapshot
}

/** The actor got an event. */
interface EventMessage extends Head {
  readonly type: '@xstate.event'
  readonly sourceId: string | undefined
  readonly event: ActorEvent
}

/** The actor has a new state. */
interface SnapshotMessage extends Head {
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

export type MessageOrigin = Omit<Origin, 'kind'> & { readonly at: number }

/**
 * The fields that all messages have.
 * @param number orders the messages about one entry
 * @param sessionId that of an invocation; by default the message is about the actor
 */
export function headOf(
  { address, seq, position, at, version, ...more }: MessageOrigin,
  number: number,
  sessionId: string = address,
): Head {
  const kind = sessionId === address ? 'actor' : 'activity'
  return {
    rootId: rootOf(address),
    sessionId,
    createdAt: String(at),
    id: `${sessionId}:${seq}.${number}`,
    _version: PROTOCOL,
    perdure: { address, kind, seq, position, version, ...more },
  }
}

/** Whether a text from another program is a message of this protocol. */
export function isMessage(text: string): boolean {
  try {
    const { type, _version, sessionId } = JSON.parse(text)
    return (
      [type, _version, sessionId].every(field => typeof field === 'string') && type.startsWith('@xstate.')
    )
  } catch {
    return false
  }
}
