/**
 * The contract: every verb that clients can ask of a runtime, with its input, its answer, its HTTP form, and who answers it in a cluster. HTTP
 * routes, the OpenAPI document, the control socket, requests between members and the remote client are derived from this table. To add a verb,
 * add an entry here and implement it in `runtime/api/live-api.ts`; if it only reads, also in `offline-api.ts`, for journals without a runtime.
 *
 * HTTP conventions
 * - `:type/:key` stand for `address`; a child is its root's path and `?child=`, its ids percent-encoded and joined by `/`. Other parameters of a
 *   path are one percent-encoded segment, the input field named by `http.id`.
 * - Input fields that are neither in the path nor in the body are query parameters.
 * - Bodies are JSON, or `application/msgpack` in the stored encoding (actors/codec/codec.ts), which loses nothing. `Content-Type` names the form of a
 *   request, `Accept` that of its answer. In MessagePack an `ActorView` has its `state`.
 * - The body of an event is the event itself, or `{ event, start: { input } }` to start the actor if necessary. A command's `id` is the header
 *   `Idempotency-Key` (or `?commandId=`, for ids that no header can hold), its `trace` the header `traceparent`.
 * - Answers are `{ ok: true, … }`, or `{ ok: false, error: { code, message, retryable, actorId?, details? } }`. A `NotFound` with an `actorId`
 *   means that the actor does not exist; without one, that there is no such type or route.
 * - Streams are server-sent events named `stream.event`; a client continues after the id of the last one (`Last-Event-ID`, or `?after=`). The
 *   event `failed` has the body of an error and is the last. With `?encoding=msgpack` the data are base64 of MessagePack.
 */

import type { Where } from '../model/attributes.js'
import type { BatchOperation } from '../model/command.js'
import type { ListFilter } from '../model/list.js'
import type { RestorePoint } from '../model/revision.js'
import { EventPage } from '../ports/event-log.js'
import { LeasedTask, pollOptions, ReportedError, ReportResult, WorkerReport } from './queues.js'
import {
  anything,
  array,
  type Described,
  described,
  type HttpForm,
  object,
  type Schema,
  text,
  truth,
  typed,
  type Verb,
  whole,
} from './schema.js'
import {
  ActorView,
  AskReply,
  BackupReply,
  type BatchOutcome,
  CompactReply,
  DeadLetterView,
  Description,
  Entry,
  EraseReply,
  Event,
  ListedView,
  PublishedPage,
  ReceiptReply,
  RetryReply,
  StartReply,
  Stats,
  status,
  TellReply,
} from './views.js'

const ms = (description: string) => described(whole, description)
const filter = {
  type: described(text, 'Of that type.'),
  state: described(text, "In that state, written 'a.b', or below it."),
  tag: described(text, 'In a state with that tag.'),
  status: described(status, 'Of that status.'),
  version: described(text, 'Pinned to that version.'),
  quarantined: described(truth, 'Quarantined, or not.'),
  retrying: described(truth, 'With an activity that has failed and waits for its next attempt, or without.'),
  idleMs: ms('Without an entry for that many milliseconds.'),
  /** Over HTTP as JSON. */
  where: described(
    typed<Where>({ type: 'object' }),
    'Whose attributes fit: `{"customer":"ann","total":{"gt":100}}`; also `gte`, `lt`, `lte`, `in`. A date as its ISO text.',
  ),
}
const limit: Schema<number> = { type: 'integer', minimum: 1, description: 'Rows at the most.' }
const afterSeq = ms('The seq of the entry after which the page or the stream begins.')
const afterName = (what: string) =>
  described(text, `Continue after this one, the last of the page before: ${what}.`)

const address = text
const command = {
  /** Idempotency key of the command; a new one is made when absent. */
  id: text,
  /** W3C trace context. */
  trace: text,
}
const wait = {
  /** The answer is the first state at or after the command that fits. */
  until: described(text, "What to wait for: a state 'a.b', '#tag', or 'done' for its end."),
  timeoutMs: ms('Milliseconds to wait.'),
}
const message = {
  ...command,
  /** Input to start the actor with, if it does not exist. */
  start: typed<{ readonly input: unknown }>(object({}, { input: anything })),
  delayMs: ms('Milliseconds to keep the event before it is stepped.'),
}
const reason = text
const newKeys = described(
  truth,
  'Allows the reset although actors were started after that entry: their keys will not be started again.',
)
const rerun = described(
  truth,
  'Whether activities and children that were in progress at that entry may run again.',
)

const ACTOR = '/actors/:type/:key'
const get = (path: string, rest: Partial<HttpForm> = {}): HttpForm => ({ method: 'GET', path, ...rest })
const post = (path: string, rest: Partial<HttpForm> = {}): HttpForm => ({ method: 'POST', path, ...rest })
const withChild = { takesChild: true } as const
const body = (name: string, fields: readonly string[], isOptional?: true): Pick<HttpForm, 'body'> => ({
  body: { name, fields, ...(isOptional && { isOptional }) },
})
const EVENT = body('eventBody', ['event', 'start'])
const REASON = body('reasonBody', ['reason'])

export const contract = {
  describe: {
    summary: 'What runs here: types, versions, selectors, position.',
    input: object({}),
    answer: Description,
    http: get('/'),
    answeredBy: 'shards',
    isRead: true,
  },
  stats: {
    summary: 'Numbers about the runtime and its journal.',
    input: object({}),
    answer: Stats,
    http: get('/stats'),
    answeredBy: 'shards',
    isRead: true,
  },
  list: {
    summary: 'A page of root actors, in the order of their addresses or of an attribute.',
    input: object(
      {},
      {
        ...filter,
        orderBy: described(
          text,
          "An attribute of `type`; '-total' for descending. Actors without it are left out.",
        ),
        after: afterName('an address; with `orderBy` also a comma and the value as JSON'),
        limit,
      },
    ),
    answer: array(ListedView),
    http: get('/actors', { reply: 'actors' }),
    answeredBy: 'shards',
    isRead: true,
  },
  count: {
    summary: 'How many root actors there are.',
    input: object({}, filter),
    answer: whole,
    http: get('/actors/count', { reply: 'count' }),
    answeredBy: 'shards',
    isRead: true,
  },
  start: {
    summary: 'Starts the actor. If it exists already, the status is 200 and nothing changes.',
    input: object({ address }, { ...command, input: anything, ...wait }),
    answer: StartReply,
    http: post(`${ACTOR}/start`, { ...body('inputBody', ['input']), gives201: true }),
    isCommand: true,
    waits: true,
    answeredBy: 'inbox',
  },
  /** Durable and applied when it resolves. */
  tell: {
    summary: 'Sends an event; answers when it is durable and applied.',
    input: object({ address, event: Event }, message),
    answer: TellReply,
    http: post(`${ACTOR}/send`, { ...EVENT, ...withChild, alias: `${ACTOR}/tell` }),
    isCommand: true,
    answeredBy: 'inbox',
  },
  ask: {
    summary: 'Sends an event; answers with the state after it, or with the first that fits `until`.',
    input: object({ address, event: Event }, { ...message, ...wait }),
    answer: AskReply,
    http: post(`${ACTOR}/ask`, { ...EVENT, ...withChild }),
    isCommand: true,
    waits: true,
    answeredBy: 'inbox',
  },
  terminate: {
    summary: 'Ends the actor in its present state, with everything it runs.',
    input: object({ address, reason }, command),
    answer: ReceiptReply,
    http: post(`${ACTOR}/terminate`, { ...REASON, ...withChild }),
    isCommand: true,
    answeredBy: 'inbox',
  },
  /**
   * Timers and activities wait; requests that need a step get `Unavailable` with `details.quarantined`; commands that nobody waits for are kept.
   */
  quarantine: {
    summary: 'Stops the actor and its children until their release.',
    input: object({ address, reason }),
    answer: ReceiptReply,
    http: post(`${ACTOR}/quarantine`, REASON),
    answeredBy: 'owner',
  },
  release: {
    summary: 'Ends the quarantine; commands kept meanwhile are stepped first.',
    input: object({ address }),
    answer: ReceiptReply,
    http: post(`${ACTOR}/release`),
    answeredBy: 'owner',
  },
  retry: {
    summary: 'Begins the next attempt of its failed activities now.',
    input: object({ address }),
    answer: RetryReply,
    http: post(`${ACTOR}/retry`, withChild),
    answeredBy: 'owner',
  },
  reset: {
    summary: 'Lets the actor continue from its state after entry `toSeq`. Its history stays.',
    input: object({ address, toSeq: whole, reason }, { ...command, rerun, newKeys }),
    answer: AskReply,
    http: post(`${ACTOR}/reset`, body('resetBody', ['toSeq', 'reason', 'rerun', 'newKeys'])),
    isCommand: true,
    answeredBy: 'owner',
  },
  /** In a cluster the owner of the new actor answers. */
  fork: {
    summary: 'Starts the actor `key` with the state of this one, now or after entry `atSeq`.',
    input: object({ address, key: text }, { ...command, atSeq: whole, rerun }),
    answer: AskReply,
    http: post(`${ACTOR}/fork`, { ...body('forkBody', ['key', 'atSeq', 'rerun']), gives201: true }),
    isCommand: true,
    answeredBy: 'owner',
  },
  restorePoint: {
    summary: 'What a fork of the actor begins with.',
    input: object({ address }, { atSeq: whole, rerun }),
    answer: typed<RestorePoint>({ type: 'object' }),
    http: get(`${ACTOR}/restore-point`, { reply: 'point', open: 'local' }),
    answeredBy: 'owner',
    isRead: true,
  },
  upgrade: {
    summary: "Moves the actor to the newest version, by that version's `migrate`.",
    input: object(
      { address },
      {
        ...command,
        version: described(text, 'A version that the runtime must have, or it refuses.'),
        timeoutMs: ms(
          'Milliseconds to wait for work that the new version cannot take over; at most 5,000 count.',
        ),
      },
    ),
    answer: AskReply,
    http: post(`${ACTOR}/upgrade`),
    isCommand: true,
    answeredBy: 'owner',
  },
  applyIf: {
    summary: 'Applies the operation of a batch, if the actor matches `onlyIf` in that step.',
    input: object(
      {
        address,
        id: text,
        order: typed<BatchOperation>({ type: 'object' }),
        onlyIf: typed<ListFilter>({ type: 'object' }),
      },
      { version: described(text, 'For an upgrade: a version that the runtime must have.') },
    ),
    answer: typed<BatchOutcome>({ type: 'string' }),
    http: post(`${ACTOR}/apply-if`, {
      ...body('applyIfBody', ['id', 'order', 'onlyIf', 'version']),
      reply: 'outcome',
      open: 'local',
    }),
    answeredBy: 'owner',
  },
  /** @throws LaterEntryError for an entry that does not exist yet */
  get: {
    summary: 'The state now, or after entry `atSeq`. Changes nothing.',
    input: object({ address }, { atSeq: ms('Number of the entry after which the state is wanted.') }),
    answer: ActorView,
    http: get(ACTOR, { reply: 'actor', ...withChild }),
    mayBeMissing: true,
    answeredBy: 'owner',
    isRead: true,
  },
  /** An empty page is the end. Pages with large entries are shorter. */
  history: {
    summary: 'A page of entries after a seq, oldest first.',
    input: object({ address }, { after: afterSeq, limit }),
    answer: array(Entry),
    http: get(`${ACTOR}/history`, { reply: 'entries', ...withChild }),
    answeredBy: 'owner',
    isRead: true,
  },
  /**
   * Computed from the entries with the actor's code. At most `limit` events, but all events of one entry are in one page.
   * @throws UnavailableError without that code
   */
  published: {
    summary: 'A page of the events that it published after a seq: its audit trail.',
    input: object({ address }, { after: afterSeq, limit }),
    answer: PublishedPage,
    http: get(`${ACTOR}/published`, withChild),
    answeredBy: 'owner',
    isRead: true,
  },
  changes: {
    summary: 'Each state after a seq (from now on, when absent), none left out.',
    input: object({ address }, { after: afterSeq }),
    answer: ActorView,
    http: get(`${ACTOR}/changes`, withChild),
    stream: { event: 'change', id: 'seq' },
  },
  /**
   * Includes events that its running activities emit; those are not stored and have no id.
   * @throws OverloadedError when the reader is more than `eventsWaitingMax` events behind.
   */
  events: {
    summary: 'Events that the actor emits after the one with that id (from now on, when absent).',
    input: object(
      { address },
      { after: described(text, "The id of an event, '12.1', or the seq of an entry.") },
    ),
    answer: Event,
    http: get(`${ACTOR}/events`, withChild),
    stream: { event: 'emitted' },
  },
  /** The first page has no events and says where reading begins. */
  eventLog: {
    summary:
      'Pages of the events that all actors of a type publish after an offset (from now on, when absent).',
    input: object({ type: text }, { after: described(text, "An offset; '0.0' is before all events.") }),
    answer: EventPage,
    http: get('/events/:type', { id: 'type' }),
    stream: { event: 'page', id: 'offset' },
  },
  select: {
    summary: 'Runs a selector of the definition on the present state.',
    input: object({ address, selector: text }),
    answer: anything,
    http: get(`${ACTOR}/select/:selector`, { id: 'selector', reply: 'value' }),
    answeredBy: 'owner',
    isRead: true,
  },
  /**
   * With an output (undefined when both are absent) or an error. Repeating the call gives the first answer.
   * @throws InvalidKeyError for an invalid token; AttemptOverError when nobody waits for that attempt any more
   */
  complete: {
    summary: 'Completes an attempt that is worked on elsewhere, by its token.',
    input: object(
      { token: text },
      {
        output: anything,
        error: ReportedError,
      },
    ),
    answer: ReceiptReply,
    http: post('/activities/:id/done', { id: 'token', ...body('doneBody', ['output', 'error']) }),
    answeredBy: 'owner',
  },
  /** The next attempt gets the details as `lastHeartbeat`. @throws as `complete` */
  beat: {
    summary: 'Reports progress of an attempt, with details for the next one.',
    input: object({ token: text }, { details: anything }),
    answer: ReceiptReply,
    http: post('/activities/:id/beat', { id: 'token', ...body('beatBody', ['details'], true) }),
    answeredBy: 'owner',
  },
  /** In a cluster the owner of the first shard answers. */
  poll: {
    summary: 'Leases attempts of a queue to a worker; waits while there is none.',
    input: object({ queue: text }, pollOptions),
    answer: array(LeasedTask),
    http: post('/queues/:id/poll', {
      id: 'queue',
      reply: 'tasks',
      ...body('pollBody', Object.keys(pollOptions), true),
    }),
    waits: true,
    answeredBy: 'shards',
  },
  report: {
    summary: 'Several reports of a worker about its attempts; answers with a result for each.',
    input: object({ reports: array(WorkerReport) }),
    answer: array(ReportResult),
    http: post('/activities/report', { reply: 'results', ...body('reportBody', ['reports']) }),
    answeredBy: 'shards',
  },
  deadLetters: {
    summary: 'A page of commands that could not be applied, oldest first.',
    input: object({}, { after: afterName('the id of a letter'), limit }),
    answer: array(DeadLetterView),
    http: get('/dead-letters', { reply: 'deadLetters' }),
    answeredBy: 'shards',
    isRead: true,
  },
  deadLetter: {
    summary: 'One dead letter.',
    input: object({ id: text }),
    answer: DeadLetterView,
    http: get('/dead-letters/:id', { id: 'id', reply: 'deadLetter' }),
    mayBeMissing: true,
    answeredBy: 'shards',
    isRead: true,
  },
  /** The letter is removed and its command stepped in one commit. */
  retryDeadLetter: {
    summary: 'Steps its command again.',
    input: object({ id: text }),
    answer: TellReply,
    http: post('/dead-letters/:id/retry', { id: 'id' }),
    answeredBy: 'shards',
  },
  dropDeadLetter: {
    summary: 'Removes the dead letter.',
    input: object({ id: text }, { reason }),
    answer: ReceiptReply,
    http: post('/dead-letters/:id/drop', { id: 'id', ...body('dropBody', ['reason'], true) }),
    answeredBy: 'shards',
  },
  erase: {
    summary:
      "Ends and deletes the actor with its children and history; answers when its owner's files hold nothing of it.",
    input: object(
      { address },
      { wait: described(truth, 'In a cluster: also clean standbys, images and streams before the answer.') },
    ),
    answer: EraseReply,
    http: post(`${ACTOR}/erase`),
    answeredBy: 'owner',
    isLong: true,
  },
  compact: {
    summary: 'Returns the unused space of the journal to the file system.',
    input: object({}),
    answer: CompactReply,
    http: post('/compact'),
    answeredBy: 'shards',
    isLong: true,
  },
  /** A copy as of one commit, into a new or empty directory, without stopping work. */
  backup: {
    summary: 'Copies the journal into a new directory.',
    input: object({ to: reason }),
    answer: BackupReply,
    http: post('/backup', { ...body('backupBody', ['to']), open: 'local' }),
    isLong: true,
  },
} as const satisfies Readonly<Record<string, Verb>>

export type Contract = typeof contract
export type VerbName = keyof Contract

export const verbNames = Object.keys(contract) as readonly VerbName[]

export function verbOf(name: VerbName): Verb {
  return contract[name]
}

/** The name of a verb in messages and documents. `tell` is its name on the wire only. */
export function publicName(name: VerbName): string {
  return name === 'tell' ? 'send' : name
}

interface Waiting {
  /** Ends the wait or the stream, not the command. */
  readonly signal?: AbortSignal | undefined
}

interface Following extends Waiting {
  /** Called once the stream is established: nothing is missed after it. */
  readonly onOpen?: (() => void) | undefined
  /** Called before an item with its id, in a stream whose items do not contain it. */
  readonly onId?: ((id: string) => void) | undefined
}

/** The input of a verb. */
export type Input<Name extends VerbName> = Described<Contract[Name]['input']> &
  (Contract[Name] extends { readonly stream: unknown }
    ? Following
    : Contract[Name] extends { readonly waits: true }
      ? Waiting
      : object)

type CommandOutcome<Name extends VerbName> = Described<Contract[Name]['answer']>

type Result<Name extends VerbName> = Contract[Name] extends { readonly stream: unknown }
  ? AsyncIterable<CommandOutcome<Name>>
  : Promise<
      CommandOutcome<Name> | (Contract[Name] extends { readonly mayBeMissing: true } ? undefined : never)
    >

/**
 * The contract as functions, implemented for a runtime in this process (live-api.ts), for a journal without a runtime (offline-api.ts), and by
 * clients that forward to a runtime or cluster elsewhere. All throw PerdureError, or SetupError for errors of journals and directories, with the
 * same codes everywhere.
 */
export type Api = {
  readonly [Name in VerbName]: (
    ...input: Record<string, never> extends Input<Name> ? [input?: Input<Name>] : [input: Input<Name>]
  ) => Result<Name>
}
