/**
 * Records with a large state or long lists. A step changes little of these, so it must not copy them. Such a record holds
 * them in a form that successive records share, and its fields are getters that build the plain values when they are first
 * read. Code that runs for every step or commit uses the functions here instead of those fields.
 */
import { joined, SplitBytes, type StateBytes } from '../codec/split-bytes.js'
import { VersionedMap } from '../util/versioned-map.js'
import type { InvocationToken } from './command.js'
import type { ActorRecord, Child, Invocation, Task } from './record.js'

/** Shorter lists are copied faster than they are shared. */
const SHARED_ITEMS_MIN = 32

/** An immutable list of items with distinct ids. */
export type ById<Item> = readonly Item[] | VersionedMap<string, Item>

export interface Identified {
  readonly id: string
}

export function sizeOf(list: ById<unknown>): number {
  return list instanceof VersionedMap ? list.size : list.length
}

export function itemsOf<Item>(list: ById<Item>): readonly Item[] {
  return list instanceof VersionedMap ? list.values() : list
}

export function itemIn<Item extends Identified>(list: ById<Item>, id: string): Item | undefined {
  if (list instanceof VersionedMap) return list.get(id)
  for (let index = 0; index < list.length; index++) if (list[index]!.id === id) return list[index]
  return undefined
}

/** Replaces the item with the same id, or appends it. */
export function withItem<Item extends Identified>(list: ById<Item>, item: Item): ById<Item> {
  if (list instanceof VersionedMap) return list.with(item.id, item)
  if (list.length === 0) return [item]
  if (list.length >= SHARED_ITEMS_MIN) return shared(list).with(item.id, item)
  const index = list.findIndex(({ id }) => id === item.id)
  return index === -1 ? [...list, item] : list.with(index, item)
}

export function withoutItem<Item extends Identified>(list: ById<Item>, { id }: Item): ById<Item> {
  if (sizeOf(list) < SHARED_ITEMS_MIN / 2) return itemsOf(list).filter(one => one.id !== id)
  if (list instanceof VersionedMap) return list.without(id)
  return list.length < SHARED_ITEMS_MIN ? list.filter(one => one.id !== id) : shared(list).without(id)
}

function shared<Item extends Identified>(list: readonly Item[]): VersionedMap<string, Item> {
  return VersionedMap.of(list, ({ id }) => id)
}

export interface RecordLists {
  readonly invocations: ById<Invocation>
  readonly children: ById<Child>
}

export interface RecordParts extends RecordLists {
  readonly state: StateBytes
}

/** The field is not enumerable, so the codec ignores it, and a copy of the record has only the plain values. */
interface WithParts {
  readonly sharedParts?: RecordParts
}

const RECORD_GETTERS: PropertyDescriptorMap = {
  state: getter(record => joined((record as WithParts).sharedParts!.state)),
  invocations: getter(record => itemsOf((record as WithParts).sharedParts!.invocations)),
  children: getter(record => itemsOf((record as WithParts).sharedParts!.children)),
}

function getter(read: (object: object) => unknown): PropertyDescriptor {
  return {
    enumerable: true,
    get() {
      return read(this)
    },
  }
}

export function areShared({ state, invocations, children }: RecordParts): boolean {
  return (
    state instanceof SplitBytes || invocations instanceof VersionedMap || children instanceof VersionedMap
  )
}

/** @param fields becomes the record */
export function largeRecord(fields: Omit<ActorRecord, keyof RecordParts>, parts: RecordParts): ActorRecord {
  Object.defineProperty(fields, 'sharedParts', { value: parts })
  return Object.defineProperties(fields, RECORD_GETTERS) as ActorRecord
}

export function isLarge(record: object): boolean {
  return (record as WithParts).sharedParts !== undefined
}

/** The fields of a record, without building their plain values. */
export function partsOf<Field extends keyof RecordParts>(
  record: Pick<ActorRecord, Field>,
): Pick<RecordParts, Field> {
  return (record as WithParts).sharedParts ?? (record as Pick<RecordParts, Field>)
}

/** Whether commits handle the changes of these lists instead of all items (list-changes.ts). */
export function areLong(lists: RecordLists): boolean {
  return sizeOf(lists.invocations) >= SHARED_ITEMS_MIN || itemCount(lists) >= SHARED_ITEMS_MIN
}

/** The number of tasks and children. */
export function itemCount({ invocations, children }: RecordLists): number {
  if (!(invocations instanceof VersionedMap)) return countTasks(invocations) + sizeOf(children)
  return invocations.mapGroups(countTasks).reduce((sum, count) => sum + count, sizeOf(children))
}

/** The lowest `position` among the invocations; Infinity if there are none. */
export function firstPosition(invocations: ById<Invocation>): number {
  if (invocations instanceof VersionedMap) return Math.min(...invocations.mapGroups(firstPosition))
  let first = Number.POSITIVE_INFINITY
  for (const { position } of invocations) first = Math.min(first, position)
  return first
}

function countTasks(invocations: readonly Invocation[]): number {
  let count = 0
  for (let at = 0; at < invocations.length; at++) count += taskCount(invocations[at]!)
  return count
}

/** The invocation with the epoch of a token. An upgrade may have changed its id. */
export function invocationIn(
  invocations: ById<Invocation>,
  { id, epoch }: Pick<InvocationToken, 'id' | 'epoch'>,
): Invocation | undefined {
  const named = itemIn(invocations, id)
  return named?.epoch === epoch ? named : itemsOf(invocations).find(one => one.epoch === epoch)
}

interface SharedTasks {
  readonly byIndex: VersionedMap<number, Task>
  readonly unfinished: number
  /** No task before this index is queued. */
  readonly queuedFrom: number
}

/** As `WithParts`. */
interface WithTasks extends Invocation {
  readonly sharedTasks?: SharedTasks
}

const TASKS_GETTER = getter(invocation => (invocation as WithTasks).sharedTasks!.byIndex.values())

/** Undefined for few tasks. A plain invocation keeps the result, so that its successors share their tasks with it too. */
function sharedTasksOf(invocation: WithTasks): SharedTasks | undefined {
  if (invocation.sharedTasks !== undefined) return invocation.sharedTasks
  const { tasks } = invocation
  if (tasks.length < SHARED_ITEMS_MIN) return undefined
  const queuedFrom = tasks.findIndex(({ state }) => state === 'queued')
  const value: SharedTasks = {
    byIndex: VersionedMap.of(tasks, (_, at) => at),
    unfinished: tasks.filter(isUnfinished).length,
    queuedFrom: queuedFrom === -1 ? tasks.length : queuedFrom,
  }
  Object.defineProperty(invocation, 'sharedTasks', { value })
  return value
}

export function taskAt(invocation: Invocation, index: number): Task | undefined {
  const tasks = (invocation as WithTasks).sharedTasks
  return tasks === undefined ? invocation.tasks[index] : tasks.byIndex.get(index)
}

export function taskCount(invocation: Invocation): number {
  return (invocation as WithTasks).sharedTasks?.byIndex.size ?? invocation.tasks.length
}

export function hasUnfinishedTask(invocation: Invocation): boolean {
  const tasks = sharedTasksOf(invocation)
  return tasks === undefined ? invocation.tasks.some(isUnfinished) : tasks.unfinished > 0
}

/** The index of the first queued task; -1 if there is none. */
export function firstQueued(invocation: Invocation): number {
  const tasks = sharedTasksOf(invocation)
  if (tasks === undefined) return invocation.tasks.findIndex(({ state }) => state === 'queued')
  return tasks.queuedFrom < tasks.byIndex.size ? tasks.queuedFrom : -1
}

/** All of few tasks. Of many, the one in each state that is due first. */
export function earliestTasks(invocation: Invocation): readonly Task[] {
  const groups = sharedTasksOf(invocation)?.byIndex.mapGroups(earliestByState)
  return groups?.reduce<Task[]>(keepEarliest, []) ?? invocation.tasks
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

/** The indexes at which two invocations with equally many tasks differ. Undefined if they have few. */
export function changedTasks(before: Invocation, after: Invocation): readonly number[] | undefined {
  const was = sharedTasksOf(before)?.byIndex
  const is = sharedTasksOf(after)?.byIndex
  if (was === undefined || is === undefined) return undefined
  return is.since(was)?.map(({ key }) => key) ?? is.keys().filter(index => is.get(index) !== was.get(index))
}

/** The fields of an invocation, without building its tasks. */
export function withoutTasks(invocation: Invocation): Omit<Invocation, 'tasks'> {
  const fields: Record<string, unknown> = {}
  for (const field in invocation) if (field !== 'tasks') fields[field] = invocation[field as keyof Invocation]
  return fields as Omit<Invocation, 'tasks'>
}

export function withTask(invocation: Invocation, index: number, task: Task): Invocation {
  const before = sharedTasksOf(invocation)
  if (before === undefined) return { ...invocation, tasks: invocation.tasks.with(index, task) }
  const byIndex = before.byIndex.with(index, task)
  const change = Number(isUnfinished(task)) - Number(isUnfinished(before.byIndex.get(index)!))
  let queuedFrom = task.state === 'queued' ? Math.min(index, before.queuedFrom) : before.queuedFrom
  while (queuedFrom < byIndex.size && byIndex.get(queuedFrom)!.state !== 'queued') queuedFrom++
  const value: SharedTasks = { byIndex, unfinished: before.unfinished + change, queuedFrom }
  const changed = Object.defineProperty(withoutTasks(invocation), 'sharedTasks', { value })
  return Object.defineProperty(changed, 'tasks', TASKS_GETTER) as Invocation
}

function isUnfinished({ state }: Task): boolean {
  return state !== 'done' && state !== 'failed'
}
