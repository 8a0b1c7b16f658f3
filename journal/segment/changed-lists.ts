/**
 * The stored form of the changes in a record's invocations and children. A list of changes
 * has the id of each removed item, and each added or replaced item, in the order in which they are applied.
 *
 * Invariant: applying the changes to the lists that they were made from gives the newer lists exactly.
 */

import {
  type Child,
  type Invocation,
  type InvocationChange,
  invocationChanges,
  itemCount,
  type RecordLists,
  type Task,
  taskAt,
  withTask,
} from '../../actors/model/record.js'
import {
  type ById,
  type Identified,
  itemChanges,
  itemIn,
  withItem,
  withoutItem,
} from '../../actors/util/shared-list.js'

/** An invocation in which only some tasks were replaced. */
interface ReplacedTasks {
  readonly id: string
  readonly indexes: readonly number[]
  readonly tasks: readonly Task[]
}

export type ChangedLists = readonly [
  invocations: readonly (string | Invocation | ReplacedTasks)[],
  children: readonly (string | Child)[],
]

/** Changes are stored with the names of their fields, so whole lists are shorter unless they have that many items for each. */
const ITEMS_PER_CHANGE_MIN = 4

/** Undefined if too much has changed. */
export function changedLists(older: RecordLists, newer: RecordLists): ChangedLists | undefined {
  const invocations = invocationChanges(older.invocations, newer.invocations)
  const children = itemChanges(older.children, newer.children)
  const count = invocations.reduce((sum, change) => sum + sizeOf(change), children.length)
  if (count * ITEMS_PER_CHANGE_MIN > itemCount(newer)) return undefined
  return [invocations.map(storedChange), children.map(({ key, after }) => after ?? key)]
}

function sizeOf({ after, indexes }: InvocationChange): number {
  return indexes?.length ?? (after === undefined ? 1 : after.tasks.length)
}

function storedChange({ key, after, indexes }: InvocationChange): string | Invocation | ReplacedTasks {
  if (after === undefined || indexes === undefined) return after ?? key
  return { id: key, indexes, tasks: indexes.map(index => taskAt(after, index)!) }
}

/** Undefined if the changes name an item that these lists lack. */
export function withChanges(lists: RecordLists, changes: ChangedLists): RecordLists | undefined {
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
    indexes.reduce((changed, index, at) => withTask(changed, index, tasks[at]!), before),
  )
}
