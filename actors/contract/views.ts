/**
 * Answers of the contract's verbs, as schemas. Both the TypeScript types and the components of the OpenAPI document are derived from them.
 */

import { type ErrorValue, requestErrorCodes, setupErrorCodes } from '../errors/errors.js'
import type { Attributes } from '../model/attributes.js'
import type { ActorEvent } from '../model/command.js'
import type { JournalEntry } from '../model/commit.js'
import type { ActorStatus } from '../model/logic.js'
import {
  anything,
  array,
  type Described,
  named,
  number,
  object,
  oneOf,
  record,
  type Schema,
  text,
  truth,
  typed,
  whole,
} from './schema.js'

export const status: Schema<ActorStatus> = oneOf('active', 'done', 'error', 'stopped')

/** The encoded state, which only a client with the definition can read. Present in MessagePack, not in JSON. */
export const STATE_FIELD = 'state'

export const Event = named(
  'Event',
  typed<ActorEvent>({
    type: 'object',
    properties: { type: text },
    required: ['type'],
    additionalProperties: true,
  }),
)

const errorValue = typed<ErrorValue>({ type: 'object' })
const isTrue = typed<true>({ const: true })

const Failure = named(
  'Failure',
  object({
    ok: typed<false>({ const: false }),
    error: object(
      {
        code: oneOf(...new Set([...requestErrorCodes, ...setupErrorCodes])),
        message: text,
        retryable: truth,
      },
      { actorId: text, details: typed<object>({ type: 'object' }), cause: errorValue },
    ),
  }),
)

export const QuarantineView = object({
  reason: text,
  /** Milliseconds since 1970. */
  since: number,
  /** How many commands are kept for its release. */
  held: whole,
})
export type QuarantineView = Described<typeof QuarantineView>

/** The last heartbeat of an activity. */
export const HeartbeatView = object(
  {
    /** Id of the invocation. */
    id: text,
    /** The attempt that is running or will run next. */
    attempt: whole,
    details: anything,
  },
  /** Index of the item, in an `each`. */
  { task: whole },
)
export type HeartbeatView = Described<typeof HeartbeatView>

/** An activity, a question to another actor, or an item of an `each`, that has no result yet. */
export const PendingView = object(
  {
    /** Of the invocation. */
    id: text,
    /** What the definition calls it. */
    src: text,
    /**
     * `running`, or about to · `waiting` for its next attempt · `elsewhere`: with whoever has its token · `queued` for a worker, a limit or the
     * concurrency of its `each` · `parked`: its result came and could not be applied yet, or ever (a dead letter says why).
     */
    state: oneOf('running', 'waiting', 'elsewhere', 'queued', 'parked'),
    /** The attempt that is under way, or comes next; from 1. */
    attempt: whole,
    /** Milliseconds since 1970 at which the invocation began. */
    since: number,
  },
  {
    /** Index of the item, within an `each`. */
    task: whole,
    /** How many attempts there are at the most, where the definition is at hand. */
    attempts: whole,
    /** Milliseconds since 1970: when the next attempt is due; of one `elsewhere`, when it has been silent for too long. */
    dueAt: number,
    /** What the last attempt ended in. */
    error: errorValue,
  },
)
export type PendingView = Described<typeof PendingView>

/** How many attempts were begun before their time. */
export const RetryReply = object({ begun: whole })
export type RetryReply = Described<typeof RetryReply>

/** A timer that is set: an `after`, or an event with a delay. */
export const TimerView = object(
  {
    id: text,
    /** The event's type. */
    event: text,
  },
  {
    /** Milliseconds since 1970. Absent once the machine failed on it: a dead letter holds it. */
    dueAt: number,
    /** Whom the event is for, when that is another actor. */
    to: text,
  },
)
export type TimerView = Described<typeof TimerView>

const shown = {
  id: text,
  value: anything,
  tags: array(text),
  status,
  version: text,
  seq: whole,
  /** `at` of its last entry, milliseconds since 1970. */
  at: number,
}

/** An actor's state as data. */
export const ActorView = named(
  'ActorView',
  object(shown, {
    context: anything,
    output: anything,
    error: anything,
    /** Set while it is quarantined. */
    quarantine: QuarantineView,
    /** Set if its activities have sent heartbeats. */
    heartbeats: array(HeartbeatView),
    /** What it waits for. Only `get` answers with these; absent if there is none. */
    pending: array(PendingView),
    timers: array(TimerView),
    /** Ids of its children. */
    children: array(text),
    /** What a timer's step threw that left it in this state. */
    failure: errorValue,
    /** The encoded state, for a client with the definition. */
    [STATE_FIELD]: typed<Uint8Array>(),
  }),
)
export type ActorView = Described<typeof ActorView>

/** Whether the machine failed on a timer of the actor: in which entry only the history tells. */
export function hasFailedTimer({ timers = [] }: Pick<ActorView, 'timers'>): boolean {
  return timers.some(({ dueAt }) => dueAt === undefined)
}

export const ListedView = named(
  'ListedView',
  object(
    {
      ...shown,
      /** The key as given; in the id it is percent-encoded. */
      key: text,
    },
    {
      quarantined: isTrue,
      /** An activity of it has failed and waits for its next attempt. */
      retrying: isTrue,
      /** What it is searched by. */
      attributes: typed<Attributes>({ type: 'object' }),
    },
  ),
)
export type ListedView = Described<typeof ListedView>

export const Entry = named(
  'Entry',
  typed<JournalEntry>(
    object(
      {
        address: text,
        seq: whole,
        position: whole,
        at: number,
        command: typed({ type: 'object' }),
        outcome: oneOf('applied', 'unhandled', 'failed', 'held'),
      },
      { error: errorValue, value: anything, digest: text },
    ),
  ),
)

export const PublishedView = named(
  'PublishedView',
  object({
    /** Number of the entry that published it. */
    seq: whole,
    /** `at` of that entry, in ms since 1970. */
    at: number,
    event: Event,
  }),
)
export type PublishedView = Described<typeof PublishedView>

export const PublishedPage = object(
  { events: array(PublishedView) },
  /** Pass it as `after` to get the next page, even if this one has no events; absent at the end. */
  { next: whole },
)
export type PublishedPage = Described<typeof PublishedPage>

export const DeadLetterView = named(
  'DeadLetterView',
  object({
    /** For `retry` and `drop`. Letters sort by it, oldest first. */
    id: text,
    address: text,
    at: number,
    position: whole,
    kind: text,
    /** The event's type, or what stands for it in other commands. */
    event: text,
    command: typed<unknown>({ type: 'object' }),
    error: errorValue,
  }),
)
export type DeadLetterView = Described<typeof DeadLetterView>

export const TypeView = named(
  'TypeView',
  object(
    {
      type: text,
      /** Older versions that this runtime has. */
      previous: array(text),
      /** Fingerprint of the structure of each version. */
      fingerprints: record(text),
      selectors: array(text),
    },
    {
      /** The version of new actors. Without a definition `version` and `kind` are absent. */
      version: text,
      kind: oneOf('machine', 'store', 'workflow'),
      /** What can be waited for and listed by: `a.b`, `#tag`. Of a machine, with those of its older versions. */
      states: array(text),
      /** Types of events, each with the states that take it; none for one that every state takes. Not of a workflow. */
      events: record(array(text)),
      /** Names of its activities that are on a queue, by queue. */
      queues: record(array(text)),
    },
  ),
)
export type TypeView = Described<typeof TypeView>

export const Description = object(
  {
    perdure: text,
    /** `live` answers all verbs, `offline` only reads. */
    mode: oneOf('live', 'offline'),
    /** Absolute path of the data directory. */
    path: text,
    position: whole,
    types: array(TypeView),
  },
  {
    /** Process id of the runtime that holds the directory; offline, of one that cannot be reached. */
    pid: whole,
    /** When it started, in ms since 1970; absent offline. */
    startedAt: number,
  },
)
export type Description = Described<typeof Description>

/** Figures about a runtime or a journal; offline some are missing. */
export const Stats = object(
  {
    position: whole,
    bytes: whole,
    actors: array(object({ type: text, version: text, status, count: whole })),
    deadLetters: whole,
  },
  {
    /** Of the running engine. */
    live: object({
      uptimeMs: number,
      commandsWaiting: whole,
      activitiesRunning: whole,
      actorsInMemory: whole,
    }),
  },
)
export type Stats = Described<typeof Stats>

const receipt = {
  /** Id of the command. */
  id: text,
  position: whole,
  durability: oneOf('disk', 'replicated'),
  duplicate: truth,
}
/** Whether the state had a transition for the event; for a dead letter, whether the actor reacted. */
const handled = { ...receipt, handled: truth }
const applied = {
  ...handled,
  /** Whether the command created the actor. */
  created: truth,
  snapshot: ActorView,
}

export const ReceiptReply = object(receipt)
export type ReceiptReply = Described<typeof ReceiptReply>
export const TellReply = object(handled)
export type TellReply = Described<typeof TellReply>
export const AskReply = object(applied)
export type AskReply = Described<typeof AskReply>
export const StartReply = AskReply
export type StartReply = Described<typeof StartReply>

export const BackupReply = object({
  to: text,
  /** Position of the last entry in it. */
  position: whole,
  bytes: whole,
})
export type BackupReply = Described<typeof BackupReply>

export const EraseReply = object({ existed: truth })
export type EraseReply = Described<typeof EraseReply>

/** Size of the journal's database; in a cluster, the sum for the owners' journals. */
export const CompactReply = object({ bytesBefore: whole, bytesAfter: whole })
export type CompactReply = Described<typeof CompactReply>

/** Schemas with a name in the OpenAPI document. */
export const components: Readonly<Record<string, Schema>> = {
  Failure,
  Event,
  ActorView,
  ListedView,
  Entry,
  PublishedView,
  DeadLetterView,
  TypeView,
}

/** What the operation of a batch did to one actor. */
export type BatchOutcome = 'applied' | 'unhandled' | 'skipped' | 'missing'
