/**
 * Records with a large state or long lists. A step changes little of these, so it must not copy them. Such a record holds
 * them in a form that successive records share, and its fields are getters that build the plain values when they are first
 * read, usually once for a commit. Code that runs in every step uses the functions here instead of those fields.
 */
import { joined, SplitBytes, type StateBytes } from '../codec/split-bytes.js'
import { VersionedMap } from '../util/versioned-map.js'
import type { InvocationToken } from './command.js'
import type { ActorRecord, Child, Invocation, Task } from './record.js'

/** Shorter lists are copied faster than they are shared. */
const SHARED_ITEMS_MIN = 32

/** An immutable list of items with distinct ids. */
export type ById<Item> = readonly Item[] | VersionedMap<string, Item>

interface Identified {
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

export interface RecordParts {
  readonly state: StateBytes
  readonly invocations: ById<Invocation>
  readonly children: ById<Child>
}

/** Its constructor returns the argument, so that a subclass adds its private fields to that object. */
class Existing {
  constructor(object: object) {
    // biome-ignore lint/correctness/noConstructorReturn: see above
    return object
  }
}

/** A private field leaves the record a plain object for the codec, and a copy of it has only the plain values. */
class WithParts extends Existing {
  readonly #parts: RecordParts

  constructor(record: object, parts: RecordParts) {
    super(record)
    this.#parts = parts
  }

  static of(record: object): RecordParts | undefined {
    return #parts in record ? record.#parts : undefined
  }
}

const RECORD_GETTERS: PropertyDescriptorMap = {
  state: getter(record => joined(WithParts.of(record)!.state)),
  invocations: getter(record => itemsOf(WithParts.of(record)!.invocations)),
  children: getter(record => itemsOf(WithParts.of(record)!.children)),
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
  return Object.defineProperties(new WithParts(fields, parts), RECORD_GETTERS) as unknown as ActorRecord
}

export function isLarge(record: object): boolean {
  return WithParts.of(record) !== undefined
}

/** The fields of a record, without building their plain values. */
export function partsOf<Field extends keyof RecordParts>(
  record: Pick<ActorRecord, Field>,
): Pick<RecordParts, Field> {
  return WithParts.of(record) ?? (record as Pick<RecordParts, Field>)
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

class WithTasks extends Existing {
  readonly #tasks: SharedTasks

  constructor(invocation: object, tasks: SharedTasks) {
    super(invocation)
    this.#tasks = tasks
  }

  static of(invocation: object): SharedTasks | undefined {
    return #tasks in invocation ? invocation.#tasks : undefined
  }
}

const TASKS_GETTER = getter(invocation => WithTasks.of(invocation)!.byIndex.values())

export function taskAt(invocation: Invocation, index: number): Task | undefined {
  const tasks = WithTasks.of(invocation)
  return tasks === undefined ? invocation.tasks[index] : tasks.byIndex.get(index)
}

export function taskCount(invocation: Invocation): number {
  return WithTasks.of(invocation)?.byIndex.size ?? invocation.tasks.length
}

export function hasUnfinishedTask(invocation: Invocation): boolean {
  const tasks = WithTasks.of(invocation)
  return tasks === undefined ? invocation.tasks.some(isUnfinished) : tasks.unfinished > 0
}

/** The index of the first queued task; -1 if there is none. */
export function firstQueued(invocation: Invocation): number {
  const tasks = WithTasks.of(invocation)
  if (tasks === undefined) return invocation.tasks.findIndex(({ state }) => state === 'queued')
  return tasks.queuedFrom < tasks.byIndex.size ? tasks.queuedFrom : -1
}

export function withTask(invocation: Invocation, index: number, task: Task): Invocation {
  if (taskCount(invocation) < SHARED_ITEMS_MIN)
    return { ...invocation, tasks: invocation.tasks.with(index, task) }
  const before = WithTasks.of(invocation) ?? {
    byIndex: VersionedMap.of(invocation.tasks, (_, at) => at),
    unfinished: invocation.tasks.filter(isUnfinished).length,
    queuedFrom: 0,
  }
  const byIndex = before.byIndex.with(index, task)
  const change = Number(isUnfinished(task)) - Number(isUnfinished(before.byIndex.get(index)!))
  let queuedFrom = task.state === 'queued' ? Math.min(index, before.queuedFrom) : before.queuedFrom
  while (queuedFrom < byIndex.size && byIndex.get(queuedFrom)!.state !== 'queued') queuedFrom++
  const changed: Record<string, unknown> = {}
  for (const field in invocation)
    if (field !== 'tasks') changed[field] = invocation[field as keyof Invocation]
  const tasks: SharedTasks = { byIndex, unfinished: before.unfinished + change, queuedFrom }
  return Object.defineProperty(new WithTasks(changed, tasks), 'tasks', TASKS_GETTER) as unknown as Invocation
}

function isUnfinished({ state }: Task): boolean {
  return state !== 'done' && state !== 'failed'
}
