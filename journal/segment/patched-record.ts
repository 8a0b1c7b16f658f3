/**
 * A record that is stored as its difference from an earlier one, its base. The record's row is followed by:
 * 1. the `seq` of the base;
 * 2. with the flag `WITH_CHANGES`, the changes of its lists, which are `invocations` and `children`;
 * 3. with the flag `WITH_NEW_IDS`, the changes of `recent`, which holds the ids of its latest commands;
 * 4. a patch of its state (patch.ts).
 *
 * A list of changes has the id of each removed item, and each added or replaced item, in the order in which they are
 * applied.
 *
 * Invariant: applying the changes to the lists that they were made from gives the newer lists exactly.
 */

import { decode, plainWriter, writeKnown } from '#actors/codec/codec.ts'
import type { PlainWriter } from '#actors/codec/plain-writer.ts'
import { SplitBytes, type StateBytes } from '#actors/codec/split-bytes.ts'
import { limits } from '#actors/limits/limits.ts'
import type { RecordChange, StateAt } from '#actors/model/commit.ts'
import {
  type ActorRecord,
  type Child,
  type Invocation,
  type InvocationChange,
  invocationChanges,
  itemCount,
  type RecentCommand,
  type RecordLists,
  type Task,
  taskAt,
  withTask,
} from '#actors/model/record.ts'
import { required } from '#actors/util/invariant.ts'
import {
  type ById,
  type Identified,
  itemChanges,
  itemIn,
  withItem,
  withoutItem,
} from '#actors/util/shared-list.ts'
import { patchedState, patchOf, writeLiteralPatch } from './patch.ts'
import {
  droppedSince,
  PATCHED,
  RECORD_HEAD_BYTES,
  recentRow,
  stateAt,
  unpackAround,
  WITH_CHANGES,
  WITH_NEW_IDS,
  writeAroundState,
  writeRecord,
} from './rows.ts'

const SEQ_BYTES = 8
const SECTION_HEAD_BYTES = 4
const NO_LISTS: RecordLists = { invocations: [], children: [] }
const seqBytes = Buffer.alloc(SEQ_BYTES)

/** Writes a record as its difference from `base`, or in full if neither its state, its lists nor its ids allow that. */
export function writePatchedRecord(to: PlainWriter, change: RecordChange, base: StateAt): void {
  const { record, before, idsBefore } = change
  const { state } = record
  // `before` and `idsBefore` come from the previous record, if its lists or ids are long. They can be used only if that
  // record is the base. Each of the three differences is undefined if that part is better written in full.
  const changes = before?.seq === base.seq ? changedLists(before, record) : undefined
  const ids = idsBefore?.seq === base.seq ? newIds(idsBefore.recent, record.recent) : undefined
  const patch = state.length < limits.patchedStateBytesMin ? undefined : patchOf(base.state, state)
  if ((changes ?? ids ?? patch) === undefined) return writeRecord(to, record)
  const { invocations, children } = changes ? NO_LISTS : record
  const flags = PATCHED + (changes ? WITH_CHANGES : 0) + (ids ? WITH_NEW_IDS : 0)
  writeAroundState(to, { ...record, invocations, children, recent: ids ? [] : record.recent }, flags)
  seqBytes.writeDoubleLE(base.seq)
  to.writeBytes(seqBytes)
  if (changes) writeSection(to, changes)
  if (ids) writeSection(to, ids)
  if (patch) to.writeBytes(patch)
  else writeLiteralPatch(to, state)
}

function writeSection(to: PlainWriter, value: ChangedLists | NewIds): void {
  const lengthAt = to.reserve(SECTION_HEAD_BYTES)
  writeKnown(to, value)
  to.setUint32(lengthAt, to.length - lengthAt - SECTION_HEAD_BYTES)
}

/** Whether a record holds only the command ids that its base lacks. */
export function hasNewIds(bytes: Buffer): boolean {
  return (bytes.readUInt32LE(0) & WITH_NEW_IDS) !== 0
}

/** Whether a record holds only the changes of its invocations and children. */
export function hasChangedLists(bytes: Buffer): boolean {
  // The two flags are the highest bits, so this tests that both are set.
  return bytes.readUInt32LE(0) >= PATCHED + WITH_CHANGES
}

/** Stored size of the state, whether full or a patch, and of the changes of the lists. */
export function stateBytes(bytes: Buffer): number {
  return bytes.length - stateAt(bytes)
}

/** An unpatched record as the base of a patch. Its state is a view, not a copy. */
export function baseIn(bytes: Buffer, seq: number): StateAt {
  return new StoredBase(seq, bytes.subarray(stateAt(bytes)), bytes)
}

/** A base that decodes its lists and ids from the stored record, unless its constructor was given them. */
class StoredBase implements StateAt {
  readonly seq: number
  readonly state: StateBytes
  readonly #bytes: Buffer
  readonly #lists: RecordLists | undefined
  readonly #recent: Ids | undefined

  constructor(seq: number, state: StateBytes, bytes: Buffer, lists?: RecordLists, recent?: Ids) {
    this.seq = seq
    this.state = state
    this.#bytes = bytes
    this.#lists = lists
    this.#recent = recent
  }

  lists(): RecordLists {
    return this.#lists ?? (unpackAround(this.#bytes) as unknown as RecordLists)
  }

  recent(): Ids {
    return this.#recent ?? (unpackAround(this.#bytes).recent as Ids)
  }
}

/** The state, lists and ids of the patched record with that `seq`; undefined if `base` is not its base. */
export function applyPatch(bytes: Buffer, seq: number, base: StateAt): StateAt | undefined {
  if (patchedSeq(bytes) !== base.seq) return undefined
  let at = stateAt(bytes) + SEQ_BYTES
  const nextSection = (): unknown => {
    const start = at + SECTION_HEAD_BYTES
    at = start + bytes.readUInt32LE(at)
    return decode(bytes.subarray(start, at))
  }
  let lists: RecordLists | undefined
  let recent: Ids | undefined
  if (hasChangedLists(bytes)) {
    lists = base.lists && withChanges(base.lists(), nextSection() as ChangedLists)
    if (lists === undefined) return undefined
  }
  if (hasNewIds(bytes)) {
    recent = base.recent && withNewIds(base.recent(), nextSection() as NewIds)
    if (recent === undefined) return undefined
  }
  return new StoredBase(seq, patchedState(base.state, bytes.subarray(at)), bytes, lists, recent)
}

/** A record that is in memory as the base of a patch. @param bytes its stored form */
export function patchBaseOf(
  { seq, state, invocations, children, recent }: ActorRecord,
  bytes: Buffer,
): StateAt {
  return new StoredBase(seq, state, bytes, { invocations, children }, recent)
}

/** The seq of a patched record's base state. */
export function patchedSeq(bytes: Buffer): number {
  return bytes.readDoubleLE(stateAt(bytes))
}

const wholeRecords = plainWriter()

/** A patched record as `writeRecord` would have written it. @param applied the result of its patch */
export function withoutPatch(bytes: Buffer, applied: StateAt): Buffer {
  if (hasChangedLists(bytes) || hasNewIds(bytes))
    try {
      writeRecord(wholeRecords, unpackPatched(bytes, applied))
      return wholeRecords.since(0)
    } finally {
      wholeRecords.truncate(0)
    }
  // Only the state was patched. So the stored row is kept, and its prefix is written again without the flags.
  const { state } = applied
  const parts = state instanceof SplitBytes ? [state.head.bytes, state.tail] : [state]
  const whole = Buffer.concat([bytes.subarray(0, stateAt(bytes)), ...parts])
  whole.writeUInt32LE(stateAt(bytes) - RECORD_HEAD_BYTES, 0)
  return whole
}

/** Decodes a patched record. @param applied the result of its patch */
export function unpackPatched(bytes: Buffer, applied: StateAt): ActorRecord {
  const fields = unpackAround(bytes) as unknown as ActorRecord
  const { invocations, children } = hasChangedLists(bytes)
    ? required(applied.lists?.(), 'applied changes give lists')
    : fields
  const recent = hasNewIds(bytes) ? required(applied.recent?.(), 'applied changes give ids') : fields.recent
  const { state } = applied
  const plainState =
    state instanceof SplitBytes ? state : new Uint8Array(state.buffer, state.byteOffset, state.length)
  return Object.assign(fields, { state: plainState, invocations, children, recent })
}

type Ids = readonly RecentCommand[]

/** How many ids the base has, how many of its oldest are dropped, and the rows of those that are added. */
type NewIds = readonly [count: number, dropped: number, added: readonly (readonly unknown[])[]]

/**
 * Describes how the command ids have changed. Returns undefined unless the newer ids begin with the end of the older.
 */
function newIds(older: Ids, newer: Ids): NewIds | undefined {
  const dropped = droppedSince(older, newer)
  if (dropped === -1) return undefined
  return [older.length, dropped, newer.slice(older.length - dropped).map(recentRow.pack)]
}

function withNewIds(older: Ids, [count, dropped, added]: NewIds): Ids | undefined {
  return older.length === count ? older.slice(dropped).concat(added.map(recentRow.unpack)) : undefined
}

/** An invocation in which only some tasks were replaced. */
interface ReplacedTasks {
  readonly id: string
  readonly indexes: readonly number[]
  readonly tasks: readonly Task[]
}

type ChangedLists = readonly [
  invocations: readonly (string | Invocation | ReplacedTasks)[],
  children: readonly (string | Child)[],
]

/** Changes are stored with the names of their fields, so whole lists are shorter unless they have that many items for each. */
const ITEMS_PER_CHANGE_MIN = 4

/** Returns the changes of the invocations and children, or undefined if the whole lists would be shorter. */
function changedLists(older: RecordLists, newer: RecordLists): ChangedLists | undefined {
  const invocations = invocationChanges(older.invocations, newer.invocations)
  const children = itemChanges(older.children, newer.children)
  const count = invocations.reduce((sum, change) => sum + sizeOf(change), children.length)
  if (count * ITEMS_PER_CHANGE_MIN > itemCount(newer)) return undefined
  return [invocations.map(storedChange), children.map(({ key, after }) => after ?? key)]
}

/** Returns how many items a change stores: the replaced tasks, one id for a removal, or all tasks of the invocation. */
function sizeOf({ after, indexes }: InvocationChange): number {
  return indexes?.length ?? (after === undefined ? 1 : after.tasks.length)
}

/** A removed invocation is stored as its id, one with replaced tasks as those tasks, and any other in full. */
function storedChange({ key, after, indexes }: InvocationChange): string | Invocation | ReplacedTasks {
  if (after === undefined || indexes === undefined) return after ?? key
  return {
    id: key,
    indexes,
    tasks: indexes.map(index => required(taskAt(after, index), 'a changed task exists')),
  }
}

/** Applies stored changes to the lists. Returns undefined if the changes name an item that the lists lack. */
function withChanges(lists: RecordLists, changes: ChangedLists): RecordLists | undefined {
  let invocations: ById<Invocation> | undefined = lists.invocations
  let children: ById<Child> | undefined = lists.children
  for (const change of changes[0]) {
    const isWhole = typeof change === 'string' || !('indexes' in change)
    invocations &&= isWhole ? withChange(invocations, change) : withTasks(invocations, change)
  }
  for (const change of changes[1]) children &&= withChange(children, change)
  return invocations && children && { invocations, children }
}

function withChange<Item extends Identified>(
  list: ById<Item>,
  change: string | Item,
): ById<Item> | undefined {
  if (typeof change !== 'string') return withItem(list, change)
  const removed = itemIn(list, change)
  return removed && withoutItem(list, removed)
}

function withTasks(
  list: ById<Invocation>,
  { id, indexes, tasks }: ReplacedTasks,
): ById<Invocation> | undefined {
  const before = itemIn(list, id)
  if (before === undefined || indexes.some(index => index >= before.tasks.length)) return undefined
  return withItem(
    list,
    indexes.reduce(
      (changed, index, at) => withTask(changed, index, required(tasks[at], 'each stored index has its task')),
      before,
    ),
  )
}
