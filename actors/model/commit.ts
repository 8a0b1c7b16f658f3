/**
 * Commits and their parts. A commit is everything that a group of steps has produced in one shard. It becomes durable completely or not at all; before that nothing in it
 * has happened.
 *
 * Once it is durable the following is dispatched, in this order: replies to the senders of commands, published events, custom actions, attempts
 * of activities that the records require.
 */

import type { StateBytes } from '../codec/split-bytes.js'
import type { ErrorValue, TracedErrorValue } from '../errors/errors.js'
import type { Address } from './address.js'
import type { Attributes } from './attributes.js'
import type { AuditRecord } from './audit.js'
import type { ActorEvent, Command, ReparsedValues } from './command.js'
import type { IndexedId } from './command-id.js'
import type { Capacity, Edition } from './formats.js'
import type { Policies } from './logic.js'
import type { ActorRecord, RecordLists } from './record.js'

export interface Commit {
  /** Position of its first entry: one more than the last of the commit before. */
  readonly first: number
  /** Milliseconds since 1970, for display only. */
  readonly at: number
  /** The applied commands in order, at positions `first`, `first + 1`, … */
  readonly entries: readonly JournalEntry[]
  /** Each touched actor as it is after the commit, once. */
  readonly records: readonly RecordChange[]
  /** All commands that actors have sent and that are not stepped yet. Replaces the list of the commit before. */
  readonly pending: readonly Command[]
  readonly published: readonly PublishedEvent[]
  readonly deadLetters: readonly DeadLetter[]
  /** Dead letters of earlier commits that are removed. */
  readonly settledLetters: readonly ResolvedLetter[]
  /** Commands to actors in other shards, which are written together with the commit, in this order. Absent: none. */
  readonly sent?: readonly Command[]
  /** How far each stream was read, for inboxes whose position has changed. Absent: none has. */
  readonly taken?: readonly InboxPosition[]
  /** All losses that are not counted in records yet. Absent: as in the commit before. */
  readonly losses?: readonly Loss[]
  /** Applied after its entries. Absent: none. */
  readonly removals?: Removals
  /** Who asked for its operations. Absent: none is recorded. */
  readonly audit?: readonly AuditRecord[]
  /** The ids that its steps have moved out of records. Absent: none. */
  readonly ids?: readonly IndexedId[]
}

/** What a commit removes. It is invisible once the commit is durable; rows and bytes are deleted later. */
export interface Removals {
  /** Removed with their children: records, histories, published events and dead letters. */
  readonly roots: readonly Address[]
  /** For each history that is pruned, the record after its last removed entry. */
  readonly bases: readonly ActorRecord[]
  /** Whether each journal must also compact its file, so that no byte of the roots is left. */
  readonly isErasure: boolean
}

/**
 * A process has ended with attempts in progress. For each actor up to an address, every attempt counts as lost whose invocation was begun or
 * recovered at or before a position.
 */
export interface Loss {
  readonly until: number
  /** The last actor concerned, in address order. Attempts of later actors have not begun since. */
  readonly to: Address
}

/** An applied command and its outcome. Immutable; an actor can be rebuilt from its entries. */
export interface JournalEntry {
  readonly address: Address
  readonly seq: number
  readonly position: number
  /** When the owner applied it, in ms since 1970; never less than in the actor's entry before. */
  readonly at: number
  readonly command: Command
  /** `held`: not stepped because the actor is quarantined; the command gets another entry after the release. */
  readonly outcome: 'applied' | 'unhandled' | 'failed' | 'held'
  /** Why the step failed, or the error in which it ended the actor; with the stack, which no replay compares. */
  readonly error?: TracedErrorValue
  /** The state's value after it, if that has changed, for display. */
  readonly value?: unknown
  /** Hash of its effects and, on a sample of entries, of the state after it (runtime/core/engine/step/entry.ts). */
  readonly digest?: string
  /** The newest format that the step has used (formats.ts). Absent: the first. */
  readonly format?: number
  /** Changes of its code that a workflow has adopted in this step. */
  readonly patches?: readonly string[]
  /** The retries and deadlines that the step read, where they differ from those with which its version first ran. */
  readonly policies?: Policies
  /** As in the actor's record. */
  readonly generation?: string
  /** The limits that made a workflow queue steps in this step. */
  readonly capacity?: Capacity
  /** Those of the invocations that the step started, in their order. */
  readonly keyHashes?: string
  /** Set if a workflow continued as new on another version in this step. */
  readonly upgrade?: RestartUpgrade
  /** For an entry that ends a workflow: the events that it had not received. Beyond 64 KiB in all, only their types. */
  readonly unreceived?: readonly ActorEvent[]
  /** The edition by which the step ran, if the step depends on it. Absent: 1. */
  readonly edition?: Edition
}

export interface RestartUpgrade {
  readonly version: string
  readonly reparsed?: ReparsedValues
  /** Those that the step read on the old version. The entry has those of the new one. */
  readonly policies?: Policies
}

export interface RecordChange {
  readonly record: ActorRecord
  /** Values by which the record is found. */
  readonly index: RecordIndex
  /** Whether to keep this record as a persisted snapshot too. */
  readonly persistSnapshot: boolean
  /** The actor before the commit, if its lists are long and may be stored as changes. It is not stored itself. */
  readonly before?: ActorRecord
}

/** Values by which records are found without decoding them. */
export interface RecordIndex {
  readonly value: unknown
  readonly tags: readonly string[]
  /** When the actor's first timer is due, in its own time; undefined: none. */
  readonly timerDueAt?: number
  /** When the engine must act next for the actor, in real time (retries, deadlines). */
  readonly retryDueAt?: number
  /** Whether it has attempts to dispatch or replies to wait for. */
  readonly hasWork: boolean
  /** Set while it is quarantined; then none of its timers and retries is due. */
  readonly quarantined?: true
  /** Whether an activity of it has failed and waits for its next attempt. */
  readonly retrying?: true
  readonly attributes?: Attributes
  /** Set if its record has `failedTask`. */
  readonly hasFailedTask?: true
}

export interface PublishedEvent {
  readonly address: Address
  readonly seq: number
  readonly position: number
  readonly at: number
  readonly event: ActorEvent
  /** Only after a restore: the id that it had in the event log that it was first published to. */
  readonly originalId?: string
  /** Only after a restore: the consumer groups that had read it although it is after their new offset, or know it by another id. */
  readonly groups?: Readonly<Record<string, { readonly isRead?: boolean; readonly id?: string }>>
}

/** A command that could not be applied, and why. Kept until it is retried or dropped. */
export interface DeadLetter {
  readonly position: number
  readonly at: number
  readonly command: Command
  readonly error: ErrorValue
  /** Set if it is not dead, but waits for a member that has this code (runtime/core/engine/commit/held-for-code.ts). */
  readonly heldFor?: MissingCode
}

export interface MissingCode {
  readonly type: string
  /** Absent: any. */
  readonly version?: string
}

/** A position in a stream that an inbox reads: what comes after it has not been stepped. */
export interface InboxPosition {
  /** Which of the shard's inboxes. */
  readonly inbox: 'commands' | 'sends'
  /** Sequence of the last message read, from 1; 0: none. */
  readonly sequence: number
  /** Hash of that message, which proves later that the stream is the same. At the start of a recreated log: of the last commit before it. */
  readonly hash: string
  /** How many commands of that message were taken, if not all. Reading continues within it. */
  readonly index?: number
}

/** How a dead letter was removed. */
export interface ResolvedLetter {
  readonly id: string
  readonly how: 'redriven' | 'dropped'
  readonly reason?: string
}

/** What a patch is applied to: an actor's encoded state and its lists after entry `seq`. */
export interface StateAt {
  readonly seq: number
  readonly state: StateBytes
  /** Only the readers of patches need them. May have to decode them. */
  lists?(): RecordLists
}

/** Returns an actor's state after the commit before; undefined when there is none or it cannot be read. */
export type StatesBefore = (address: Address, estimatedBytes?: number) => StateAt | undefined

/**
 * A commit as it is read from the log of a cluster. The record of a large state may hold only a patch against the state after the previous
 * commit, with the digest of that state, and only the changes of long lists. Everything but the records can be read without it.
 *
 * A state is written in full after a claim of the shard, with a persisted snapshot, after `logPatchesMax` patches in a row (more for
 * a very large one), and when the patches have grown larger than the whole record.
 */
export interface LoggedCommit extends Omit<Commit, 'records'> {
  /**
   * The complete commit.
   * @param log where it was read, for error messages.
   * @throws LogMismatchError `another state` when a patch was not made against the state that `before` returns.
   */
  whole(before: StatesBefore, log: { readonly stream: string; readonly shard: number }): Commit
}
