/**
 * The record of an actor: everything about it after a certain entry. Whatever else the journal keeps (due timers, actors with work, lists by state) is an
 * index on records. A record is a pure fold of the actor's entries; `verify` proves that.
 *
 * Successive records share a large state (actors/codec/split-bytes.ts) and long lists (actors/util/shared-list.ts), so these are not plain bytes and arrays.
 * `joined`, `itemsOf` and `plainRecord` build those, in time proportional to their size.
 */

import { createHash } from 'node:crypto'
import { joined, type StateBytes } from '../codec/split-bytes.js'
import type { ErrorValue } from '../errors/errors.js'
import { required } from '../util/invariant.js'
import { type ById, itemChanges, itemIn, itemsOf, SHARED_ITEMS_MIN, SharedList } from '../util/shared-list.js'
import { type Difference, VersionedMap } from '../util/versioned-map.js'
import type { Address, InstanceId } from './address.js'
import type { Attributes } from './attributes.js'
import type { ActorEvent, Command, InvocationToken, MemberSession } from './command.js'
import type { ActorStatus, TaskFailure } from './logic.js'
import type { TimerSortKey } from './sort-key.js'

export interface ActorRecord {
  readonly address: Address
  /** Position of the entry that created it. */
  readonly incarnation: number
  /** Version of the definition that it stays on. */
  readonly version: string
  /** Names the structure that it runs, if its version has had another one before (runtime/core/engine/verify/version-history.ts). */
  readonly generation?: string
  /** Number of its last entry, from 1. */
  readonly seq: number
  /** Position of its last entry in the shard. */
  readonly position: number
  /** `at` of its last entry. */
  readonly at: number
  readonly status: ActorStatus
  /** State of its logic, encoded. */
  readonly state: StateBytes
  /** For a child: its logic, and the invocation to notify when it ends. */
  readonly child?: ParentLink
  readonly timers: readonly Timer[]
  readonly invocations: ById<Invocation>
  readonly children: ById<Child>
  /** Last epoch and last timer number that were used. */
  readonly epoch: number
  readonly timer: number
  /** Recently applied commands, oldest first. */
  readonly recent: readonly RecentCommand[]
  /** Set once an older one has moved to the journal's index of ids. Only then is the index read. */
  readonly hasOlderIds?: true
  /** Reason of its termination, if it was terminated. */
  readonly terminated?: string
  /** Reason of its first cancellation, also while it cleans up. */
  readonly cancelled?: string
  /** Set while it is quarantined. */
  readonly quarantine?: Quarantine
  /** Of a root that another actor started: the invocation that gets its end as a result. */
  readonly link?: InvocationToken
  /** Invocations of other actors that wait for its end: the operation `watch`. */
  readonly watchers?: readonly InvocationToken[]
  /** Invocations of other actors that wait for its replies, with the ids of their calls. */
  readonly callers?: readonly { readonly id: string; readonly token: InvocationToken }[]
  /** Search attributes, as computed in its last step. They are not part of its state. */
  readonly attributes?: Attributes
  /** Of a child that cleans up: the operation `spawn` of the next child at its address, and the messages for that one. */
  readonly successor?: readonly Command[]
  /** Of a failed actor: commands whose senders were only told that they are stored, oldest first. They are stepped when it continues. */
  readonly undelivered?: readonly Command[]
  /** Of an ended actor that a retry has prepared: its encoded `ResumePoint` (revision.ts). */
  readonly resumePoint?: Uint8Array
  /** Of an active workflow: the oldest failure of a background task that its code has not seen. */
  readonly failedTask?: TaskFailure
}

/** A record for code that reads all of it, or puts its parts into a command. */
export interface PlainRecord extends ActorRecord {
  readonly state: Uint8Array
  readonly invocations: readonly PlainInvocation[]
  readonly children: readonly Child[]
}

export interface PlainInvocation extends Invocation {
  readonly tasks: readonly Task[]
}

export function plainRecord(record: ActorRecord): PlainRecord {
  const { state, invocations, children } = record
  return {
    ...record,
    state: joined(state),
    invocations: plainInvocations(invocations),
    children: itemsOf(children),
  }
}

export function plainInvocations(invocations: ById<Invocation>): readonly PlainInvocation[] {
  return itemsOf(invocations).map(invocation => ({ ...invocation, tasks: itemsOf(invocation.tasks) }))
}

/** Whether an activity has failed and waits for its next attempt. */
export function isRetrying({ invocations }: Pick<ActorRecord, 'invocations'>): boolean {
  return hasTask(invocations, ({ state }) => state === 'waiting')
}

/** Reads all tasks. */
export function hasTask(invocations: ById<Invocation>, matches: (task: Task) => boolean): boolean {
  return itemsOf(invocations).some(({ tasks }) => itemsOf(tasks).some(matches))
}

/** When the engine must act for a task: to begin its next attempt, or to end one that is too late. Undefined: never. */
export function dueAtOf({ state, dueAt }: Task, invocation: Invocation): number | undefined {
  if (state === 'waiting' || state === 'elsewhere') return dueAt
  return state === 'asked' || state === 'offered' ? invocation.deadlineAt : undefined
}

/** Identifies one end of an actor. It changes when the actor is reset or started again, but not with commands that it ignores. */
export function endOf({ incarnation, status, epoch, timer, state }: ActorRecord): string {
  return `${incarnation}.${status}.${epoch}.${timer}.${createHash('sha256').update(joined(state)).digest('base64url')}`
}

export interface Quarantine {
  readonly reason: string
  /** `at` of the entry that began it. */
  readonly since: number
  /** Commands that came meanwhile and nobody waits for, oldest first. They are stepped first after the release. */
  readonly held: readonly Command[]
}

/** A child's link to its parent. */
export interface ParentLink {
  /** Names of its logic among the sources, from the root down. */
  readonly srcs: readonly string[]
  readonly token: InvocationToken
  /** Whether the parent gets every state. */
  readonly syncSnapshot: boolean
}

/** A parent's link to a child. */
export interface Child {
  readonly id: string
  readonly src: string
  readonly epoch: number
}

export interface Timer {
  readonly number: number
  readonly id: string
  /** Infinity after the machine has failed on it: then a dead letter holds the timer. */
  readonly dueAt: number
  readonly event: ActorEvent
  /** Receiver of the event; absent: the actor itself. */
  readonly to?: Address
  /** Trace context of the step that has set it. */
  readonly trace?: string
  /** Which of successive actors at `to` is meant (record.ts); absent: whichever is there. */
  readonly instance?: InstanceId
  /** Position of the entry that has set it. Among timers due at the same moment, the one set first fires first. */
  readonly position?: number
  /** Orders the timer instead of `position` where that would give the wrong order (sort-key.ts). */
  readonly place?: TimerSortKey
}

/** An activity, ask or `each` in progress. */
export interface Invocation {
  readonly id: string
  readonly src: string
  readonly epoch: number
  /** `at` of the entry that has started it. */
  readonly startedAt: number
  /** Position of that entry, or of the one that recovered it; shows whether its attempts were begun by this process. */
  readonly position: number
  /** After that time no attempt begins, and an ask is given up. */
  readonly deadlineAt: number
  /** One task, or one for each item of an `each`. */
  readonly tasks: TaskList
  /** It was stopped, and waits for the end of the attempts that run. No further attempt begins. */
  readonly isStopping?: true
  /** Trace context of the step that has started it, for its attempts. */
  readonly trace?: string
  /** What the idempotency keys of its tasks contain (runtime/core/engine/step/key-hashes.ts). Absent: their indexes. */
  readonly keyHashes?: string
}

export interface Task {
  readonly input: unknown
  /** The attempt that is running or will run next, from 1. */
  readonly attempt: number
  readonly state: TaskState
  /** When `waiting`: when the next attempt is due. When `elsewhere`: when its heartbeat times out. When `offered`: since when, if not since the invocation began. */
  readonly dueAt?: number
  readonly output?: unknown
  readonly error?: ErrorValue
  /** Details of the last heartbeat of a finished attempt. */
  readonly heartbeat?: unknown
  /** The member on which the attempt runs, if the shard has moved since it began. */
  readonly away?: MemberSession
  /** When an attempt that is `elsewhere` times out, with or without heartbeats. */
  readonly endsAt?: number
  /** Number of processes in a row that ended while it ran. After three it is suspected of ending them. */
  readonly deaths?: number
  /** Of a suspect: number of others that were started together with it the last time. */
  readonly begunWith?: number
  /** Of an attempt that a worker holds: the position of its claim, and the heartbeat timeout that the worker asked for (0: none). */
  readonly lease?: { readonly id: number; readonly ms: number }
  /** Its idempotency key, if that is not the one that its invocation gives it (runtime/core/engine/step/attempt-commands.ts). Of a call, its id. */
  readonly key?: string
  /** Of a task that had started an actor: that actor is resumed instead of started. */
  readonly resumes?: true
}

/**
 * - `offered`: waits in a queue or for a limit, until it is claimed.
 * - `ready`: to be dispatched once this state is durable. For `once` and for suspects, dispatching it only asks for the state `started`.
 * - `started`: to be dispatched, for `once` and for suspects.
 * - `waiting`: for the time of its next attempt.
 * - `elsewhere`: completed from outside by its token; no process runs it.
 * - `asked`: the request to another actor was sent.
 * - `linked`: another actor was started, and its end is awaited.
 * - `queued`: waits for a free slot in its `each`.
 * - `parked`: its result is on its way after a recovery, or has come and the machine failed on it (a dead letter holds it).
 * - `done`, `failed`.
 */
export type TaskState =
  | 'offered'
  | 'ready'
  | 'started'
  | 'waiting'
  | 'elsewhere'
  | 'asked'
  | 'linked'
  | 'queued'
  | 'parked'
  | 'done'
  | 'failed'

/** A recently applied command, with everything needed to reply to the same id again. */
export interface RecentCommand {
  readonly commandId: string
  /** Hash of the payload. The same id with another payload is a conflict. */
  readonly payload: string
  readonly seq: number
  readonly position: number
  readonly at: number
  readonly handled: boolean
  /** Set if the step failed. */
  readonly error?: ErrorValue
  /** For a start: whether it created the actor. */
  readonly created?: boolean
}

/**
 * Instance ids distinguish successive actors at one address: a child that was stopped and invoked again must not get messages for its predecessor.
 * A child and its own children use its incarnation. Roots are addressed without an instance, since users and `ref(type, key)` do not know it.
 */
export function ownInstance(incarnation: number): InstanceId {
  return String(incarnation)
}

/** A parent names its child by the epoch of the invocation, which is known before the child exists. */
export function childInstance(parentIncarnation: number, epoch: number): InstanceId {
  return `${parentIncarnation}.${epoch}`
}

export function isInstance({ incarnation, child }: ActorRecord, instance: InstanceId): boolean {
  if (instance === ownInstance(incarnation)) return true
  return child !== undefined && instance === childInstance(child.token.incarnation, child.token.epoch)
}

/** A long list of tasks by their index, with what would otherwise take a pass over all of them after each result. */
class SharedTasks extends SharedList<number, Task> {
  readonly unfinished: number
  /** No task before this index is queued. */
  readonly queuedFrom: number

  constructor(byIndex: VersionedMap<number, Task>, unfinished: number, queuedFrom: number) {
    super(byIndex)
    this.unfinished = unfinished
    this.queuedFrom = queuedFrom
  }
}

type TaskList = readonly Task[] | SharedTasks

export type RecordLists = Pick<ActorRecord, 'invocations' | 'children'>

/** Whether commits handle the changes of these lists instead of all items. */
export function areLong(lists: RecordLists): boolean {
  return lists.invocations.length >= SHARED_ITEMS_MIN || itemCount(lists) >= SHARED_ITEMS_MIN
}

/** The number of tasks and children. */
export function itemCount({ invocations, children }: RecordLists): number {
  if (!(invocations instanceof SharedList)) return countTasks(invocations) + children.length
  return invocations.byKey.mapGroups(countTasks).reduce((sum, count) => sum + count, children.length)
}

/** Estimates for a task or child: the least that it adds to a stored record, and what it usually takes, stored or in memory. */
export const ITEM_BYTES = { least: 64, usual: 256 } as const

function countTasks(invocations: readonly Invocation[]): number {
  let count = 0
  for (let at = 0; at < invocations.length; at++) count += invocations[at]!.tasks.length
  return count
}

/** The lowest `position` among the invocations; Infinity if there are none. */
export function firstPosition(invocations: ById<Invocation>): number {
  if (invocations instanceof SharedList) return Math.min(...invocations.byKey.mapGroups(firstPosition))
  let first = Number.POSITIVE_INFINITY
  for (const { position } of invocations) first = Math.min(first, position)
  return first
}

/** The invocation with the epoch of a token. An upgrade may have changed its id. */
export function invocationIn(
  invocations: ById<Invocation>,
  { id, epoch }: Pick<InvocationToken, 'id' | 'epoch'>,
): Invocation | undefined {
  const named = itemIn(invocations, id)
  return named?.epoch === epoch ? named : itemsOf(invocations).find(invocation => invocation.epoch === epoch)
}

/** A long array of tasks is converted once, so that the invocations which are made from it share their tasks with it too. */
const sharedByArray = new WeakMap<readonly Task[], SharedTasks>()

/** An array only if the list is short. */
function shared(tasks: TaskList): TaskList {
  if (tasks instanceof SharedTasks || tasks.length < SHARED_ITEMS_MIN) return tasks
  let converted = sharedByArray.get(tasks)
  if (converted === undefined) {
    const byIndex = VersionedMap.of(tasks, (_, at) => at)
    converted = new SharedTasks(byIndex, tasks.filter(isUnfinished).length, nextQueued(byIndex, 0))
    sharedByArray.set(tasks, converted)
  }
  return converted
}

function nextQueued(tasks: VersionedMap<number, Task>, from: number): number {
  let index = from
  while (index < tasks.size && tasks.get(index)!.state !== 'queued') index++
  return index
}

function isUnfinished({ state }: Task): boolean {
  return state !== 'done' && state !== 'failed'
}

export function taskAt({ tasks }: Invocation, index: number): Task | undefined {
  return tasks instanceof SharedTasks ? tasks.byKey.get(index) : tasks[index]
}

export function withTask(invocation: Invocation, index: number, task: Task): Invocation {
  const before = shared(invocation.tasks)
  if (!(before instanceof SharedTasks)) return { ...invocation, tasks: before.with(index, task) }
  const replaced = required(before.byKey.get(index), 'a task that is replaced exists')
  const change = Number(isUnfinished(task)) - Number(isUnfinished(replaced))
  const byIndex = before.byKey.with(index, task)
  const from = task.state === 'queued' ? Math.min(index, before.queuedFrom) : before.queuedFrom
  // Stored with `tasks` as its last field.
  const { tasks: _, ...fields } = invocation
  return {
    ...fields,
    tasks: new SharedTasks(byIndex, before.unfinished + change, nextQueued(byIndex, from)),
  }
}

export function hasUnfinishedTask(invocation: Invocation): boolean {
  const tasks = shared(invocation.tasks)
  return tasks instanceof SharedTasks ? tasks.unfinished > 0 : tasks.some(isUnfinished)
}

/** The index of the first queued task; -1 if there is none. */
export function firstQueued(invocation: Invocation): number {
  const tasks = shared(invocation.tasks)
  if (!(tasks instanceof SharedTasks)) return tasks.findIndex(({ state }) => state === 'queued')
  return tasks.queuedFrom < tasks.length ? tasks.queuedFrom : -1
}

/** All of few tasks. Of many, the one in each state that is due first. */
export function earliestTasks(invocation: Invocation): readonly Task[] {
  const tasks = shared(invocation.tasks)
  if (!(tasks instanceof SharedTasks)) return tasks
  return tasks.byKey.mapGroups(earliestByState).reduce<Task[]>(keepEarliest, [])
}

function earliestByState(tasks: readonly Task[]): readonly Task[] {
  return keepEarliest([], tasks)
}

function keepEarliest(earliest: Task[], tasks: readonly Task[]): Task[] {
  for (const task of tasks) {
    let at = 0
    while (at < earliest.length && earliest[at]!.state !== task.state) at++
    if (at === earliest.length || (task.dueAt ?? 0) < (earliest[at]!.dueAt ?? 0)) earliest[at] = task
  }
  return earliest
}

export interface InvocationChange extends Difference<string, Invocation> {
  /** Set if it has many tasks, and differs only in those with these indexes. */
  readonly indexes: readonly number[] | undefined
}

export function invocationChanges(
  older: ById<Invocation>,
  newer: ById<Invocation>,
): readonly InvocationChange[] {
  return itemChanges(older, newer).map(({ key, before, after }) => ({
    key,
    before,
    after,
    indexes: before && after && changedTasks(before, after),
  }))
}

function changedTasks(before: Invocation, after: Invocation): readonly number[] | undefined {
  const was = shared(before.tasks)
  const is = shared(after.tasks)
  if (!(was instanceof SharedTasks && is instanceof SharedTasks) || was.length !== is.length) return undefined
  const fields = Object.keys({ ...before, ...after }) as (keyof Invocation)[]
  if (fields.some(field => field !== 'tasks' && before[field] !== after[field])) return undefined
  const logged = is.byKey.since(was.byKey)?.map(({ key }) => key)
  return logged ?? is.byKey.keys().filter(index => is.byKey.get(index) !== was.byKey.get(index))
}

/** The indexes of the tasks that a change concerns. @param invocation its `before` or `after` */
export function indexesIn(invocation: Invocation, { indexes }: InvocationChange): Iterable<number> {
  return indexes ?? itemsOf(invocation.tasks).keys()
}
