/** Types for the input and the result of applying a command. */

import type { PerdureError, TracedErrorValue } from '../../../actors/errors/errors.js'
import type { Limits } from '../../../actors/limits/limits.js'
import type { Address } from '../../../actors/model/address.js'
import type { Command } from '../../../actors/model/command.js'
import type {
  DeadLetter,
  JournalEntry,
  PublishedEvent,
  RestartUpgrade,
} from '../../../actors/model/commit.js'
import type { Capacity } from '../../../actors/model/formats.js'
import type { Policies } from '../../../actors/model/logic.js'
import type { RecentCommand } from '../../../actors/model/record.js'
import type { ActorInstance } from './actor-instance.js'
import type { Bindings } from './bindings.js'
import type { Act, FailedAttempt, MovedId } from './draft.js'

export type OlderIds = (address: Address, commandId: string) => RecentCommand | undefined

/** The context in which a command is applied. */
export interface StepDeps {
  readonly position: number
  /** Time of the clock. The step's own time is never before the actor's last `at`. */
  readonly now: number
  readonly limits: Limits
  readonly bindings: Bindings
  /** The newest storage format that every reader of the step supports (actors/model/formats.ts). */
  readonly format: number
  /** How many commands the step may send before the queue of commands sent by actors is full. */
  readonly sendsMax: number
  /** How many bytes those commands may have. */
  readonly sendsBytesMax: number
  /** Finds a command in the journal's index of ids. Absent: only the record is searched. */
  readonly olderId?: OlderIds
  /** Whether the entry's digest covers its state; when absent, sampling decides. */
  readonly digest?: boolean
  /** Whether the actor was started for this very message. */
  readonly isJustStarted?: boolean
  /** Whether a journal entry is replayed. Its command was accepted then, so it is not refused now. */
  readonly isReplay?: true
  /**
   * The code changes that a workflow adopted in the recorded step. Absent in a live step, which adopts every change
   * it asks for.
   */
  readonly patches?: readonly string[]
  /** The changed policies that the recorded step read. Absent in a live step. */
  readonly policies?: Policies
  /** As in the entry that is replayed. */
  readonly capacity?: Capacity | undefined
  readonly keyHashes?: string | undefined
  /** The identity of the store, for idempotency keys. Absent in a replay. */
  readonly storeId?: string | undefined
  readonly upgrade?: RestartUpgrade | undefined
}

export interface Applied {
  readonly kind: 'applied'
  readonly instance: ActorInstance
  readonly entry: JournalEntry
  readonly sends: readonly Command[]
  readonly published: readonly PublishedEvent[]
  readonly acts: readonly Act[]
  /** Bytes of all that the step sends and publishes. */
  readonly outgoingBytes: number
  /** Commands that were held in quarantine, to be applied before any other command. */
  readonly released: readonly Command[]
  readonly movedIds: readonly MovedId[]
  readonly deadLetter?: DeadLetter
  /** For a failed step: the error with its stack. */
  readonly thrown?: TracedErrorValue
  /** For a step that ended the actor in an error: that error with its stack. */
  readonly endedIn?: TracedErrorValue | undefined
  readonly failedAttempt?: FailedAttempt | undefined
  /** For a step that ended a workflow: how many events it had not received. */
  readonly unreceivedCount?: number
}

export type Application =
  | Applied
  /** The actor remembers this command id; `recent` holds the first outcome. */
  | { readonly kind: 'repeated'; readonly recent: RecentCommand }
  /** The actor could not be created, so it has no entry. */
  | {
      readonly kind: 'startFailed'
      readonly error: TracedErrorValue
      readonly deadLetter: DeadLetter
      /** The error result for the actor that started this one. */
      readonly sends: readonly Command[]
    }
  /** A start command for an existing actor. */
  | { readonly kind: 'existing' }
  /** `isKept`: the command is already stored in a dead letter. */
  | { readonly kind: 'refused'; readonly error: PerdureError; readonly isKept?: true }
  /** The command is obsolete, such as the result of an old attempt or a cancelled timer. */
  | { readonly kind: 'dropped' }
