/**
 * Commands: everything that can change an actor. There are five kinds, and whatever happens outside (a request, an activity, a clock, another
 * actor) arrives as one of them.
 */

import type { ErrorValue } from '../errors/errors.js'
import type { Address, InstanceId } from './address.js'
import type { Caller } from './caller.js'
import type { ListFilter } from './list.js'
import type { TimerSortKey } from './sort-key.js'

export const COMMAND_ID_CHARS_MAX = 256

/** An event as in XState: an object with a `type`. */
export interface ActorEvent {
  readonly type: string
  readonly [field: string]: unknown
}

interface Envelope {
  /** Identifies the command within its actor. A second one with the same id gets the first reply and is not applied. */
  readonly commandId: string
  readonly target: Address
  /** The actor that sent it; absent for commands from outside. */
  readonly sender?: Address
  /** When it happened, in ms since 1970, if the sender determines that (event time). */
  readonly at?: number
  /** W3C trace context (trace-context.ts). Once stepped, that of its step. */
  readonly trace?: string
  /** How often a step of it was begun after a process had died. Stored before the step begins. */
  readonly attempts?: number
  /** Nobody waits for its reply, so it must become a dead letter if it is refused. Set when it is stored before its step. */
  readonly unheard?: true
  /** Id of the dead letter that it was, for a command that is stepped again; then its own id is not a duplicate. */
  readonly redriven?: string
  /** It is refused unless the actor matches when its turn comes. Not in entries. */
  readonly onlyIf?: ListFilter
  /** For a command that may start its actor: the newest version that its sender has of the type. Not in entries. */
  readonly callerVersion?: string
  /** Id of the letter in which it has waited for its actor's code. Not in entries. */
  readonly heldAs?: string
  /** Who asked for it, for histories and the audit log. */
  readonly caller?: Caller
}

interface ParsedEnvelope extends Envelope {
  /** Only in entries, if a schema has changed the input or event: the hash of the command as it was sent. */
  readonly sentHash?: string
}

/** Starts an actor from outside. If the actor exists, nothing changes, unless it has ended and its definition has `reopen`. */
export interface StartCommand extends ParsedEnvelope {
  readonly kind: 'start'
  readonly input: unknown
  /** Only in entries: the version that the actor was started on, so that a replay uses the same. */
  readonly version?: string
  /** From another actor, which gets the end of this one as the result of that invocation. Refused if the actor exists. */
  readonly link?: InvocationToken
  /** With `link`: the invocation gets its result as soon as this actor is started. */
  readonly isDetached?: true
}

/** An event for the actor. */
export interface MessageCommand extends ParsedEnvelope {
  readonly kind: 'message'
  readonly event: ActorEvent
  /** Input to start the actor with, if it does not exist. */
  readonly start?: { readonly input: unknown }
  /** How long to keep the event, as a timer of the actor, before it is stepped. */
  readonly delayMs?: number
  /** Which of successive actors at the target is meant (record.ts). Absent: whichever is there. */
  readonly instance?: InstanceId
  /** See sort-key.ts. Set where the parent sets timers later in the same step. */
  readonly place?: TimerSortKey
  /** Set by another actor's ask: the result of `selector` after the event is sent to `replyTo`. With `isCall` the reply is, and it has no selector. */
  readonly ask?: {
    readonly selector?: string
    readonly replyTo: InvocationToken
    readonly argument?: unknown
  }
  /** The sender waits for the `reply` of a workflow, which keeps it under the id of this command. */
  readonly isCall?: true
}

/** The condition of an event that is sent with `ifActive`. */
export const IF_ACTIVE: ListFilter = { status: 'active' }

/** The condition of a batch also has a type. */
export function isIfActive({ onlyIf }: Command): boolean {
  return onlyIf?.status === 'active' && Object.keys(onlyIf).length === 1
}

/** The result of something the actor has invoked: an attempt of an activity, an ask, a child. */
export interface ResultCommand extends Envelope {
  readonly kind: 'result'
  readonly token: InvocationToken
  readonly outcome: Outcome
}

/** A timer of the actor is due. `timer` is its number; a timer that was cancelled or replaced is not found. */
export interface TimerCommand extends Envelope {
  readonly kind: 'timer'
  readonly timer: number
}

/** An operation, from an operator, a parent or the engine itself. */
export interface OperatorCommand extends Envelope {
  readonly kind: 'operator'
  /** The operation. The name of the field is stored and sent. */
  readonly order: Operation
}

export type Operation =
  /** End the actor in its present state, with its invocations, timers and children. */
  | { readonly type: 'terminate'; readonly reason: string }
  /**
   * Stop stepping the actor and its children; commands that nobody waits for are kept in the record. Given to a root, which passes it on.
   */
  | { readonly type: 'quarantine'; readonly reason: string }
  /** End the quarantine, and step the kept commands first. */
  | { readonly type: 'release' }
  /** Begin the next attempt of every task that waits after a failure. */
  | { readonly type: 'retry' }
  /** From a parent: start as its child, under this invocation. */
  | {
      readonly type: 'spawn'
      /** Names of its logic among the sources, from the root down. */
      readonly srcs: readonly string[]
      readonly input: unknown
      readonly version: string
      readonly token: InvocationToken
      readonly syncSnapshot: boolean
      /** See sort-key.ts. Set where the parent sets timers later in the same step. */
      readonly place?: TimerSortKey
    }
  /** From a parent: end, if this is still the child of that epoch. `cleansUp`: like `cancel`; otherwise at once. */
  | ({ readonly type: 'stop'; readonly epoch: number; readonly cleansUp?: true } & PassedReason)
  /** From the actor that started this one: end, after any clean-up. */
  | ({ readonly type: 'cancel'; readonly token: InvocationToken } & PassedReason)
  /** The same from outside, for any actor. */
  | { readonly type: 'cancel'; readonly reason: string }
  /** From a workflow to itself: its record is full, so it runs its clean-up and ends with the error. */
  | { readonly type: 'overflow'; readonly error: ErrorValue }
  /** From any actor: send a result without output to this invocation when this actor ends. Refused with `NotFound` if it is not active. */
  | { readonly type: 'watch'; readonly token: InvocationToken }
  /**
   * An attempt begins: after the wait before a retry, or because its start must be known after a crash: of `once`, and of one that is suspected
   * of ending its process. A suspect begins together with `begunWith` others; the same operation without that field means that it is no longer a suspect.
   */
  | { readonly type: 'attempt'; readonly token: InvocationToken; readonly begunWith?: number }
  /**
   * The shard gets another owner. The attempts in `running` continue on the current member, which will send their results. Other attempts have
   * not begun.
   */
  | { readonly type: 'away'; readonly at: MemberSession; readonly running: readonly InvocationToken[] }
  /** The session has ended of the member on which attempts had continued. They count as lost and are repeated; after an orderly stop, as the same attempts. */
  | { readonly type: 'gone'; readonly at: MemberSession; readonly isInOrder?: true }
  | RecoverOperation
  /** An offered attempt begins: on the shard's owner, or with `leaseMs` on a worker, whose name is for display. */
  | {
      readonly type: 'claim'
      readonly token: InvocationToken
      readonly leaseMs?: number
      readonly worker?: string
    }
  /** An attempt returns to its queue and is not counted: from the worker with that lease, or without one from the shard's owner. */
  | { readonly type: 'unclaim'; readonly token: InvocationToken; readonly lease?: number }
  /** An attempt will be completed from outside by its token, whatever happens to the process that began it. */
  | { readonly type: 'handOff'; readonly token: InvocationToken }
  /** A heartbeat of an attempt that is worked on outside, with details for the next attempt. */
  | { readonly type: 'beat'; readonly token: InvocationToken; readonly details?: unknown }
  /** Stores the encoded `ResumePoint` of an actor that still has that end (revision.ts). */
  | {
      readonly type: 'prepareResume'
      readonly toSeq: number
      readonly end: string
      readonly point: Uint8Array
    }
  /** From its parent or starter: continue from the stored point, and report the end under this token. */
  | { readonly type: 'resume'; readonly token: InvocationToken }
  | DeadLetterOperation
  | RevisionOperation

export interface PassedReason {
  /** Why the sender was cancelled or terminated, if it was. */
  readonly senderReason?: string
}

export type OperationOf<Type extends Operation['type']> = Extract<Operation, { type: Type }>

/** The operation that a batch applies to each actor. */
export type BatchOperation =
  | { readonly send: ActorEvent }
  | { readonly cancel: string }
  | { readonly terminate: string }
  /** Retries the actor's failed activities now. */
  | { readonly retry: true }
  /** Move it to the newest version. */
  | { readonly upgrade: true }

/** A session of a cluster's member: it ends when the lease is lost. `life` is its id. */
export interface MemberSession {
  readonly member: string
  readonly life: string
}

/** The process that ran the attempts begun at or before position `until` is gone: they count as lost and are repeated. */
export interface RecoverOperation {
  readonly type: 'recover'
  readonly until: number
  /** Positions of earlier such losses that were not counted for this actor yet. */
  readonly earlier?: readonly number[]
}

/** An operation on a dead letter of this actor, which need not exist. The letter is removed with the commit. */
export type DeadLetterOperation =
  /**
   * Step its command again. If nothing waits for it any more (an ask whose sender got an error, an old timer) it does nothing. If it fails again
   * there is a new letter; if it is refused the letter stays.
   */
  | { readonly type: 'redrive'; readonly letter: string }
  | { readonly type: 'drop'; readonly letter: string; readonly reason?: string }

/** See revision.ts. */
export type RevisionOperation = ResetOperation | ForkOperation | UpgradeOperation

interface Restoring {
  /** The encoded `RestorePoint`, and its version. */
  readonly point: Uint8Array
  readonly version: string
  /** Whether work that was in progress at the point may run again. */
  readonly rerun: boolean
}

interface ResetOperation extends Restoring {
  readonly type: 'reset'
  readonly toSeq: number
  readonly reason: string
  /** The actor whose history was read: one that was started under its key since then is not reset. */
  readonly incarnation: number
  /** For a retry: the end that the actor must still have. `point` is then a `ResumePoint` (revision.ts). */
  readonly end?: string
}

interface ForkOperation extends Restoring {
  readonly type: 'fork'
  readonly of: Address
  /** As requested; absent: the last entry. */
  readonly atSeq?: number
}

export interface UpgradeOperation {
  readonly type: 'upgrade'
  readonly version: string
  /** What the actor was started with, for `migrate`; not in entries. */
  readonly start?: { readonly input: unknown }
  /** Only in entries: what `migrate` returned, so that a replay does not need that function. */
  readonly migrated?: unknown
  /** Only in entries, in place of `migrated`: the workflow has kept its recorded steps. */
  readonly isReplayed?: true
  /** Only in entries. */
  readonly reparsed?: ReparsedValues
}

/** The stored values that the schemas of a new version have changed, each with its number among all that were parsed. */
export type ReparsedValues = readonly (readonly [index: number, value: unknown])[]

export type Command = StartCommand | MessageCommand | ResultCommand | TimerCommand | OperatorCommand

/**
 * Identifies the attempt that a result belongs to. The epoch grows with every invocation an actor starts, so a late result of an earlier
 * invocation with the same id is not found and is dropped.
 */
export interface InvocationToken {
  readonly actor: Address
  /** The actor's incarnation, since a new actor at the same address counts epochs from the beginning. */
  readonly incarnation: number
  /** The id in the machine: `invoke.id`, or the child's id. */
  readonly id: string
  readonly epoch: number
  /** Index of the task within an `each`; 0 otherwise. */
  readonly task: number
  /** From 1. */
  readonly attempt: number
  /** In a report from outside: the numbers of the idempotency key that the attempt had, unless they are the above (attempt-token.ts). */
  readonly key?: string
}

/** The error of something that was invoked. */
export interface Failure {
  readonly status: 'error'
  readonly error: ErrorValue
  /** False ends the invocation, even if attempts are left. */
  readonly retry: boolean
  /** Details of the attempt's last heartbeat. */
  readonly heartbeat?: unknown
  /** The minimum wait before the next attempt. */
  readonly retryAfterMs?: number
  /** Where the activity threw, for display. */
  readonly stack?: string
  /** The member of a cluster that ran the attempt, for display. */
  readonly worker?: string
  /**
   * Set when the actor's own code threw on the result: the invocation ends with this error, or the actor does if its code threw on an error.
   * Absent: the result of one task, which may be repeated or collected by its `each`.
   */
  readonly ends?: 'invocation' | 'actor'
  /** Set by an actor that failed after it was cancelled. */
  readonly isOfCleanUp?: true
}

export type Outcome =
  | { readonly status: 'done'; readonly output: unknown }
  | Failure
  /** A child's state, for a parent that follows it (`syncSnapshot`, `onSnapshot`). */
  | { readonly status: 'snapshot'; readonly snapshot: unknown }
