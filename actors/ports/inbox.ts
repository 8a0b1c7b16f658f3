/** The interface from which the engine takes commands: a queue in memory, or a stream in a cluster. */

import type { PerdureError } from '../errors/errors.js'
import type { Command } from '../model/command.js'
import type { InboxPosition } from '../model/commit.js'
import type { ActorLogic, ActorSnapshot } from '../model/logic.js'

/** A command with everything needed to reply to it. */
export interface Delivery {
  readonly command: Command
  /** Encoded size. */
  readonly bytes: number
  /** Its position in a stream; stored with the commit that contains it. */
  readonly place?: InboxPosition
  /** Whether it is a row of an outbox. */
  readonly isOfOutbox?: boolean
  /** An error found before any step, with which the command is refused. */
  readonly refusal?: PerdureError
  /** Whether nobody waits for a reply: if refused, the command becomes a dead letter. */
  readonly wantsNoReply?: boolean | undefined
  /** Whether its sender learns only that it is stored, so that an actor that has failed must hold it. */
  readonly holdIfFailed?: boolean | undefined
  /**
   * A state's path, `#tag` or `done`: the reply may wait, for a limited time, for the first state at or after the command that matches. The sender checks
   * the state it gets.
   */
  readonly until?: string | undefined
  /**
   * Called once, after the command's commit is durable or when it was refused. Before that it may be called with `JournalFull` while there is no space.
   */
  readonly settle: (outcome: CommandOutcome) => void
}

/** Whether its sender was told that it is stored. Then a shard that cannot step it now keeps it, in its order. */
export function isAcknowledged({ place, isOfOutbox }: Delivery): boolean {
  return place !== undefined || isOfOutbox === true
}

export type CommandOutcome =
  | { readonly ok: true; readonly applied: AppliedCommand }
  | { readonly ok: true; readonly letter: LetterReceipt }
  | { readonly ok: false; readonly error: PerdureError }

export interface AppliedCommand {
  readonly commandId: string
  readonly position: number
  readonly seq: number
  readonly version: string
  /** `at` of the entry that made the state, in ms since 1970. */
  readonly at: number
  /** The encoded state. */
  readonly state: Uint8Array
  /** Decodes `state`. Absent: `snapshot` was made for this object alone. */
  readonly logic?: ActorLogic
  /** How durable the commit is; absent: on the disk of the process that stepped it. */
  readonly durability?: 'disk' | 'replicated'
  /** The id was used before; this is the first result. */
  readonly duplicate: boolean
  readonly handled: boolean
  readonly created: boolean
  /** The actor's state after the command. Its contents may still be in use by the actor, so users get copies. */
  readonly snapshot: ActorSnapshot
}

/** Receipt for an operation on a dead letter, whose actor may not exist. */
export interface LetterReceipt {
  readonly commandId: string
  readonly position: number
  /** After a redrive: whether the actor reacted. False if it has ended or no longer waits for the command. */
  readonly handled: boolean
}

export interface Inbox {
  /** Takes the oldest delivery. */
  shift(): Delivery | undefined
  readonly size: number
  /** Called whenever a command has arrived. Only one listener. */
  onArrival(listener: () => void): void
}
