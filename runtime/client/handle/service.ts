/**
 * What handles need of a runtime, in this process or another. Subscriptions push states and events; histories are read at the reader's pace.
 * Together they deliver every state.
 */

import type { Api, Input } from '../../../actors/contract/contract.js'
import type {
  ActorView,
  CompactReply,
  EraseReply,
  HeartbeatView,
  QuarantineView,
} from '../../../actors/contract/views.js'
import type { ErrorValue, PerdureError } from '../../../actors/errors/errors.js'
import type { Limits } from '../../../actors/limits/limits.js'
import type { Address } from '../../../actors/model/address.js'
import { ERASED } from '../../../actors/model/audit.js'
import type { ActorEvent, Command } from '../../../actors/model/command.js'
import type { JournalEntry } from '../../../actors/model/commit.js'
import type { ActorLogic, ActorSnapshot } from '../../../actors/model/logic.js'
import type { WarningLogger } from '../../../actors/options/option-names.js'
import type { BlobStore } from '../../../actors/ports/blobs.js'
import type { Clock } from '../../../actors/ports/clock.js'
import type { AppliedCommand } from '../../../actors/ports/inbox.js'
import type { ListedActor, ListFilter, ListQuery } from '../../../actors/ports/journal.js'
import type { SendOrder } from './send-order.js'

/** Properties of a state that are known before it is decoded. */
export type StateOutline = Pick<ActorSnapshot, 'value' | 'status' | 'tags'>

export interface CommittedState {
  readonly snapshot: ActorSnapshot
  /** Present for a state that was not decoded yet. */
  readonly outline?: StateOutline | undefined
  readonly seq: number
  readonly version: string
  /** `at` of the entry, milliseconds since 1970. */
  readonly at: number
  /** The encoded state. */
  readonly state: Uint8Array
  /** Decodes `state`. Absent: `snapshot` was made for this object alone. */
  readonly logic?: ActorLogic
  /** Not from `getState`: the error of a timer's failed step, which left the actor in this state. The timer does not fire again by itself. */
  readonly failure?: ErrorValue | undefined
  /** Only from `getState`, for an actor that is quarantined. */
  readonly quarantine?: QuarantineView
  /** Only from `getState`, if activities have sent heartbeats. */
  readonly heartbeats?: readonly HeartbeatView[]
  /** Only from `getState`: the actor's pending work, timers and children, and who has started and ended it. */
  waiting?(): Pick<ActorView, 'pending' | 'timers' | 'children' | 'terminated' | 'cancelled' | 'startedBy'>
}

/**
 * Tells a wait that states will be missing. Without an error, the actor was removed before its last states could be delivered, as during a
 * lost connection. With one, its subscription has failed.
 */
export type OnLost = (error?: PerdureError) => void

export interface Watch {
  /** Undefined if the actor does not exist. @throws PerdureError */
  readonly now: Promise<CommittedState | undefined>
  stop(): void
}

/** The verbs of these names. Each resolves once its commit is durable. @throws PerdureError */
export type Revisions = {
  readonly [Name in 'reset' | 'fork' | 'upgrade']: (request: Input<Name>) => Promise<AppliedCommand>
}

export interface ActorService extends Pick<Api, 'events' | 'eventLog'> {
  readonly clock: Clock
  readonly limits: Limits
  /** For warnings about calls. */
  readonly logger?: WarningLogger | undefined
  readonly types: readonly string[]
  readonly revisions: Revisions
  readonly blobs: BlobStore
  /** Shared by all handles and verbs of a client. */
  readonly sendOrder: SendOrder
  /** All verbs, for operations. Absent only for a shard of a member, which has no clients of its own. */
  readonly api?: Api | undefined
  erase(request: Input<'erase'>): Promise<EraseReply>
  compact(): Promise<CompactReply>
  /** A new, unique command id. */
  mintId(): string
  /**
   * Resolves once the command's commit is durable.
   * @param until a state's path, `#tag` or `done` that the caller waits for. The result may then come later, with the first state at or after
   * the command that matches; the caller must check. With `STORED`, a command that a cluster holds rejects with `CommandHeldError`,
   * and an actor that has failed keeps an event.
   * @throws PerdureError
   */
  submit(command: Command, until?: SubmitUntil): Promise<AppliedCommand & Pick<CommittedState, 'outline'>>
  /** Whether the actor has applied a command with this id. False if the runtime cannot be asked that. @throws UnavailableError while it is away */
  remembers(address: Address, commandId: string): boolean | Promise<boolean>
  /** Runs a selector where the actor is. Absent: the caller runs it on the result of `getState`. @throws PerdureError */
  select?(address: Address, selector: string, argument: unknown): Promise<unknown>
  /** The actor as last committed, or as it was after entry `atSeq`. @throws LaterEntryError */
  getState(address: Address, atSeq?: number): Promise<CommittedState | undefined>
  /**
   * Calls the listener for each state committed from now on, in order, without gaps. Returns a function that ends it. A later call of `getState`,
   * `states` or `submit` shows every state that the listener does not get. Heartbeats make no new state, here and in `states`.
   */
  follow(address: Address, listener: (committed: CommittedState) => void, onLost?: OnLost): () => void
  /** `follow`, together with the actor as last committed, after which the listener's states begin. */
  watch(address: Address, listener: (committed: CommittedState) => void, onLost?: OnLost): Watch
  /** `watch` for a wait for the actor's end: states before it may be left out. Absent: that would save nothing. */
  watchForEnd?(address: Address, listener: (committed: CommittedState) => void, onLost?: OnLost): Watch
  /** Calls the listener for each event that the actor publishes, and that its running activities emit. */
  followEvents(address: Address, listener: (event: ActorEvent) => void): () => void
  /** Calls the listener once when the runtime has ended, or the client is closed. Returns a function that removes it. */
  onEnd(listener: (error: PerdureError) => void): () => void
  /** The states after entry `after` up to the last committed, oldest first. Keeps one page in memory. */
  states(address: Address, after: number): AsyncIterable<CommittedState>
  /** The entries after `after`, likewise. */
  entries(address: Address, after: number): AsyncIterable<JournalEntry>
  /** A page of actors, in address order. */
  list(query: ListQuery): Promise<readonly ListedActor[]>
  /** How many roots there are. */
  count(query: ListFilter): Promise<number>
}

/** For a root that existed: whether it is gone, or was terminated to be erased. False if that cannot be read. */
export async function isErased(
  root: Address,
  service: Pick<ActorService, 'entries'> & {
    getState(
      address: Address,
    ): Promise<{ readonly seq: number; readonly snapshot: Pick<ActorSnapshot, 'status'> } | undefined>
  },
): Promise<boolean> {
  try {
    const committed = await service.getState(root)
    if (committed?.snapshot.status !== 'stopped') return committed === undefined
    for await (const { command } of service.entries(root, committed.seq - 1))
      return (
        command.kind === 'operator' && command.order.type === 'terminate' && command.order.reason === ERASED
      )
    return true
  } catch {
    return false
  }
}

/** The caller needs only to know that its command is durable. */
export const STORED = Symbol('stored')

export type SubmitUntil = string | typeof STORED
