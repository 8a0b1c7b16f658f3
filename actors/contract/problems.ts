/** Responses of the verbs that summarize many actors: `problems`, `problemMembers`, `states` and `suggest`. */

import type { ErrorValue, TracedErrorValue } from '../errors/errors.ts'
import {
  anything,
  array,
  boolean,
  type Described,
  integer,
  number,
  object,
  oneOf,
  string,
  typed,
} from './schema.ts'
import { SourceView } from './system.ts'
import { CallView, UnservedQueue } from './waits.ts'

/** A call that was stopped while it may have taken effect. */
const InDoubtView = object(
  {
    /** Names the call among those of its actor, and never changes. `closeCall` takes it. */
    call: string,
    /** Whether a late result or a `lookup` has shown that the call has succeeded. */
    hasSucceeded: boolean,
  },
  {
    input: anything,
    /** The call has the option `keepInput: false`, so its input is not shown. */
    isInputWithheld: boolean,
    /** Absent if no attempt has read the key. */
    idempotencyKey: string,
    /** What the call has returned, if that could be stored. */
    result: anything,
    /** The error of its last failed attempt. */
    error: typed<ErrorValue>(object({ name: string, message: string }, { code: string })),
    /** When its `lookup` is due, in ms since 1970. */
    lookupAt: number,
  },
)

/** An actor, a dead letter or a call in doubt that has a problem. */
export const ProblemMember = object(
  {
    /** May be that of a child. */
    address: string,
    /** When it failed last, in ms since 1970. */
    at: number,
  },
  {
    /** Absent if it is not recorded. Only the example of a group has the stack, an HTTP status and the causes. */
    error: typed<TracedErrorValue>(
      object(
        { name: string, message: string },
        { code: string, stack: string, cause: typed({ type: 'object' }) },
      ),
    ),
    /** The entry that has the error. */
    seq: integer,
    /** Id of the dead letter. For a call in doubt, it serves only as the position of a page. */
    letter: string,
    inDoubt: InDoubtView,
    /** Of a retrying activity: the attempt that is running or will run next. */
    attempt: integer,
    /** When that attempt is due, if it waits; in ms since 1970. */
    dueAt: number,
    /** With `withCalls`: the actor's calls that have the problem. */
    calls: array(CallView),
    /** With `withCalls`: names the member's present state, for `retry` or a batch. */
    seen: string,
  },
)
export type ProblemMember = Described<typeof ProblemMember>

export const ProblemView = object(
  {
    id: string,
    kind: oneOf('retrying', 'failed', 'deadLetter', 'suspended', 'paused', 'inDoubt'),
    type: string,
    /** Name of the error. */
    name: string,
    /** Number of actors, of dead letters, or of calls in doubt. For notices, how often their trouble has occurred. */
    count: integer,
    /** Milliseconds since 1970. For a retrying activity the first time is when it was invoked. */
    firstAt: number,
    lastAt: number,
    /** The member that failed last. */
    example: ProblemMember,
  },
  {
    /**
     * The name of the activity, or the type of the dead letters' event. For failed actors, it is the id of the
     * invocation that failed, if one did. Four values stand for actors that still run:
     * - `(task)`: workflows in which a background task has failed
     * - `(undo)`: workflows in which a compensation has failed
     * - `(ticks)`: schedules that keep skipping or queuing their ticks
     * - `(unbegun)`: actors with a timer or an `invoke` that an edit or an import has not begun
     */
    activity: string,
    /** The error's message with `*` for ids and numbers. Absent if the group has many different ones. */
    message: string,
    /**
     * What tells this group from others with the same message: an HTTP status, the codes of the error and its causes,
     * or the innermost cause.
     */
    detail: string,
  },
)
export type ProblemView = Described<typeof ProblemView>

/** A consumer group whose handler fails, or that holds as many unhandled events as it may. */
const StuckGroup = object(
  {
    name: string,
    /** The type whose events it reads. */
    type: string,
    /** Number of events that have failed and will be tried again. */
    retrying: integer,
    /** Whether it reads no further events until some are handled. */
    isFull: boolean,
  },
  {
    /** The offsets of the events that still fail after 15 minutes. `settle` takes them as `call`. */
    stuck: array(string),
  },
)
export type StuckGroup = Described<typeof StuckGroup>

/** Ended actors that are kept beyond `retainMs`. */
const KeptActors = object(
  {
    type: string,
    /** Each shard counts at most 1,000. */
    count: integer,
    example: string,
  },
  {
    /** The removed version that keeps them. Absent if their dead letters do. */
    version: string,
  },
)
export type KeptActors = Described<typeof KeptActors>

/**
 * The beginning of a shard's history, which only a stopped member may have. The shard's log is not purged meanwhile.
 */
const MissingHistory = object({
  shard: integer,
  /** The position at which the history on the running members begins. */
  from: integer,
  /** The members that may have the earlier entries. Empty if they are not known. */
  members: array(string),
})
export type MissingHistory = Described<typeof MissingHistory>

/** A shard whose checkpoints lack its history, or whose next checkpoint cannot be stored. */
const CheckpointProblem = object(
  {
    shard: integer,
    /**
     * - `noRoom`: the checkpoint does not fit into NATS
     * - `failed`: a member could not pack it, as when its journal is damaged or its disk is full
     * - `off`, `earlierFormat`, `pending`: the owner's directory will vanish, and the checkpoints lack the history,
     *   because of `cluster.checkpointHistory`, because an upgrade is not complete, or until the next checkpoint
     */
    cause: oneOf('noRoom', 'failed', 'off', 'earlierFormat', 'pending'),
    /** Whether the shard's log is not purged meanwhile. */
    holdsPurge: boolean,
  },
  {
    /**
     * For `noRoom`: the free bytes that the shard needs in each replica of the checkpoints' stream. Before its first
     * checkpoint with history, that includes the room for the other shards.
     */
    neededBytes: integer,
    /** For `failed`: the member, and its error. */
    reason: string,
  },
)
export type CheckpointProblem = Described<typeof CheckpointProblem>

export const ProblemsReply = object(
  {
    /** Largest first. */
    problems: array(ProblemView),
    /** Number of smaller groups that are left out. */
    more: integer,
  },
  {
    /** A shard of a cluster has left out groups, so counts may be too low. Ask for one type. */
    isPartial: typed<true>({ const: true }),
    /** Queues without a worker in which attempts wait, largest first. Only a running runtime knows them. */
    queues: array(UnservedQueue),
    consumerGroups: array(StuckGroup),
    /** Only from a running runtime. */
    keptActors: array(KeptActors),
    /** Sources that keep failing, or wait for an operator. */
    sources: array(SourceView),
    /** Only in a cluster, and only if no type is asked for. */
    missingHistories: array(MissingHistory),
    /** Only in a cluster, and only if no type is asked for. */
    checkpoints: array(CheckpointProblem),
  },
)
export type ProblemsReply = Described<typeof ProblemsReply>

/** What a retry would do with a failed actor. */
export const RetryPreview = object(
  { resumes: boolean },
  {
    /** Why the retry would not resume the actor. */
    reason: string,
    /** The steps that keep the actor from being resumed, unless the retry names them as `harmless`. */
    steps: array(string),
    /** Types of the events that it has published since the failure. Their consumers may have acted on them. */
    published: array(string),
  },
)
export type RetryPreview = Described<typeof RetryPreview>

export const StateCount = object(
  {
    /** A path, `a.b`. An actor counts for each state that it is in, and for their ancestors. */
    state: string,
    /** Actors of any status. */
    count: integer,
    active: integer,
  },
  {
    /** The earliest `enteredAt` of the active actors. */
    oldestAt: number,
    /** Actors with an activity that awaits its next attempt, and actors that have failed in this state. Absent if none. */
    retrying: integer,
    failed: integer,
  },
)
export type StateCount = Described<typeof StateCount>

/** From the best state to the worst. `failed`: the function `attributes` has thrown for a stored actor. */
export const INDEX_STATES = ['complete', 'building', 'failed'] as const
export type IndexState = (typeof INDEX_STATES)[number]

export const Suggestions = object(
  {
    attributes: array(string),
    keys: array(string),
    /** Dates as ISO 8601 strings. */
    values: array(typed<string | number | boolean>()),
  },
  {
    /**
     * Whether the attributes of idle actors have been indexed by the present code. It is absent without a running
     * runtime.
     */
    isIndexed: boolean,
    /**
     * Whether the index has the present attributes of all actors whose version is listed. It is absent without a
     * running runtime.
     */
    index: oneOf(...INDEX_STATES),
  },
)
export type Suggestions = Described<typeof Suggestions>
