/**
 * Formats: what entries, records, operations, messages between members, and checkpoints may contain. An older version drops fields that it does not know and
 * ignores operations that it does not know. So nothing new is written until all live members read it; they announce their format with their heartbeats
 * (cluster/members/failure-detector.ts).
 *
 * To write something new:
 * 1. Give it a name in `FORMAT_OF`, with the current format; if that was released already, raise the format first.
 * 2. Where it is written, ask `draft.mayUse(FORMAT_OF.name)` in a step, or `mayUse(context, FORMAT_OF.name)` in an actor's logic. If it returns false,
 *    write what was written before. A true result is recorded in the entry, so a replay decides the same.
 * 3. Outside of steps compare with `format()` of the shard host's options, or `membership.format` in a cluster. For a new schema of journals, add its
 *    format to `schemaFormats`.
 * 4. Read it wherever it occurs, whatever the current format is.
 */

/**
 * 1: what the first release reads.
 * 2: `JournalEntry.format` and `JournalEntry.patches`; `error.stack` of an entry; `Failure.retryAfterMs` and `Failure.ends`; `instance` in references,
 *    messages and timers; `Timer.position`; `isInOrder` of the operation `gone`.
 * 3: `place` in messages, timers and the operation `spawn`; `Task.deaths`, `Task.begunWith` and `begunWith` of the operation `attempt`;
 *    `link` of a start and of a record; the operation `cancel`; the task state `linked`; `ActorRecord.attributes`.
 * 4: the operations `reset`, `fork` and `upgrade`; a start at the address of a root that has ended.
 *    Actors of the built-in type `perdure:group`.
 *    `Commit.removals`.
 *    The task state `offered`, `Task.lease`, the operations `claim` and `unclaim`, and the requests `poll`, `report` and `queue` between members.
 *    The state of an agent without recorded steps, and its pages of messages (machines/agent/agent.ts).
 * 5: rows of a workflow's state that name their rules (machines/workflow/recorded-steps.ts), the events that it holds, and
 *    the steps whose actors it has asked to end. It waits for the clean-up of the items of an `each`.
 *    `cleansUp` of the operation `stop`; `Failure.isOfCleanUp`; `ActorRecord.successor`.
 *    `isCall` of a message, and the calls in a workflow's state; `cancel` with a reason; `isDetached` of a start; `Invocation.isStopping`;
 *    `argument` of an ask.
 *    `JournalEntry.error` of a step that ends its actor in an error.
 *    A store applies events that have a handler but no entry in its `schemas.events` (machines/store/store-logic.ts).
 *    A misspelled name in the input of `starts` or `asks` fails the invocation (runtime/engine/step/linked-actors.ts).
 *    The operation `watch` and `ActorRecord.watchers`; the state of a schedule with `runs` (runtime/features/schedules/schedule-step.ts).
 *    `Command.onlyIf`, the operation `retry`, the request `applyIf` between members, and `skipped` in the state of a batch.
 *    Events of a commit in several batches of the log (cluster/log/commit-log.ts).
 *    Requests to an owner with a type in their subject (cluster/client/owners.ts); reply subjects with the name of an inbox.
 *    Seeds of more than 32 bits in the rows of a workflow's state (machines/common/random.ts); values of `Math.random` and the global `crypto` that depend on the actor.
 *    Instances of users' classes (actors/codec/classes.ts). Older members keep them as they are, so they are written at once.
 *    `sentHash` of a start or message whose value a schema has changed (runtime/engine/step/parse-command.ts).
 *    References to blobs in values (actors/codec/blob.ts), the object store of blobs, and the request `blobs` between members.
 *    In an agent's state and pages (machines/agent/state.ts, messages.ts): the window, step records, providers' call ids, metadata, call options, data
 *    parts, compacted messages and files as large values; the activity `rewind`; `format` in the inputs of its activities; `finishReason` of its output.
 *    `MemberAbout.directory`, and the keys `cluster`, `recovery` and `empty.N` of the bucket of shards. Older members ignore them, so they are
 *    written at once.
 *    Keys and priorities in the messages between shards and the queue coordinator. An older coordinator ignores them and applies
 *    the limits of a key to its whole activity, so they are sent at once.
 *    Journals that a restore has rebuilt (journal/rebuild/), `PublishedEvent.originalId` and `moved` in a group's `SYNC`: only in a new directory or cluster.
 *    `readAt` and `missed` in the state of a consumer group.
 *    The request `transfer` to a member, and the keys `backup` and `restore` of the bucket of shards, which older members refuse or ignore.
 *    `fetchesHistories`, `isFetching` and the lists of shards in a member's replies to `shards` and `drain`, which older members ignore.
 *    `end` in the note of the longest journal, and the hash at the start of a recreated log (runtime/member/shards/replicated-log.ts), which older
 *    members ignore.
 *    Commits in the table `new_segment`, compressed segments and records (journal/sqlite/tables/segment-table.ts), and the short form
 *    of history pages: only in journals and checkpoints of schema 12.
 *    Patched records that hold the changes of their invocations and children (journal/segment/changed-lists.ts).
 *    A request `fork` without its restore point, which an older owner refuses unless it has the original actor.
 *    `ActorRecord.cancelled`; `worker` of the operation `claim` and of a failure. Older members ignore it in polls and grants.
 *    `Command.caller` and `Commit.audit` (audit.ts), and the request `audit` between members. Older members ignore the header `Perdure-Caller`
 *    and `caller` in requests, so those are sent at once.
 *    `isForEnd` in the request `follow`, which older members ignore.
 *    The requests `definition`, `system`, `doctor` and `timeline`, and the order `longest`, which older members refuse.
 *    Baggage in trace contexts (trace-context.ts).
 *    `DeadLetter.heldFor`, `Command.callerVersion` and `Command.heldAs`. Older members ignore the header `Perdure-Version` and the `previous`
 *    of a heartbeat, so those are sent at once.
 *    Queued steps in a workflow's state, and `JournalEntry.capacity`; recorded steps beyond `stateBytesMax`; its effects
 *    counted by kind. Digests in which a hash stands for long recorded steps, or for many children of a machine.
 *    `JournalEntry.policies`; `generation` of entries and records; outlines in the table `fingerprint` and under the keys `outline.*`
 *    of the bucket of shards, which older members ignore.
 *    The requests `problems`, `problemMembers`, `states` and `suggest`, which older members refuse. `prefix`, ages and `order` in `list` and `count`,
 *    whose responses have `format` to show that these were applied. `prefix`, ages and `problem` in the query of a batch.
 * 6: see `FORMAT_OF`.
 */
export const CURRENT_FORMAT = 6

/** The format from which each feature may be written. */
export const FORMAT_OF = {
  /** `Commit.ids` and `ActorRecord.hasOlderIds`; a child keeps the ids of the one before it at its address. */
  idIndex: 6,

  /**
   * Idempotency keys that are stored: `keyHashes` of entries and invocations, `Task.key`, and `key` of a token. The identity of a store
   * is written at once, since older members ignore it: a row of the table `fingerprint`, the key `store` of the bucket of shards.
   */
  storedKeys: 6,

  /** The rules 6 of a workflow's rows: hashes of the inputs of its steps, the key of a fork's original, and no step that is yielded twice. */
  inputHashes: 6,

  /** `JournalEntry.unreceived`. */
  unreceivedEvents: 6,

  /** Upgrades of workflows by replay, and at `continueAsNew`: `JournalEntry.upgrade`; `isReplayed` and `reparsed` of the operation. */
  workflowUpgrades: 6,

  /** A store applies the events that were sent to it with a delay. */
  delayedStoreEvents: 6,

  /** A hash of the effects in the digest of every entry (runtime/engine/step/entry-digest.ts). */
  effectHashes: 6,

  /** `ref.send()` within the step of a machine, as in `assign`. A custom action sends plain messages, in any format. */
  sendsOfActions: 6,

  /** Erasure of the dead letters of consumer groups. */
  erasedLetters: 6,

  /** `end` of a reset, the operations `prepareResume` and `resume`, `ActorRecord.resumePoint` and `Task.resumes` (resumption.ts). */
  resume: 6,

  /** `ActorRecord.undelivered`. The id of an event that a failed actor does not handle is not remembered. */
  undeliveredCommands: 6,
} as const

export const FIRST_FORMAT = 1

/** The format that each schema of journals belongs to. Checkpoints with it are made once all members read that format. */
export const schemaFormats: Readonly<Record<number, number>> = { 9: FIRST_FORMAT, 10: 3, 11: 4, 12: 5, 13: 6 }

/** By the format that a cluster writes: the schema that its journals keep, so that a member can go back to the release of that format. */
export const DOWNGRADE_SCHEMAS: Readonly<Record<number, number>> = { 4: 11, 5: 12 }

/** Decides during a step what may be written. */
export interface FormatGate {
  /** Whether all readers of the step know that format. A true result is recorded in the entry. */
  mayUse(format: number): boolean
  /** Whether a workflow adopts a change of its code in this step. A replay makes the recorded decision. */
  adoptsChange(change: string): boolean
  /** What the step may begin within the limits. Undefined: anything. In a replay it is what was recorded. */
  capacity?(): Capacity | undefined
  /** Records the capacity in the entry, because the step has left something for later. */
  recordCapacity?(): void
}

/** How many invocations, children and timers an actor may have, and how many of the first two its step may start. */
export type Capacity = readonly [invocations: number, children: number, timers: number, starts: number]

/** For a step of a logic. Outside of the engine everything may be used. */
export function mayUse(context: { readonly formats?: FormatGate }, format: number): boolean {
  return context.formats === undefined || context.formats.mayUse(format)
}
