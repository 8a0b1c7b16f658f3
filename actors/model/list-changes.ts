/**
 * What has changed in the invocations and children between two records of an actor. For long lists, a commit writes and
 * dispatches only that. Items are compared by identity: a step replaces what it changes.
 */
import { type Difference, VersionedMap } from '../util/versioned-map.js'
import { type ById, changedTasks, type Identified, itemsOf, taskCount, withoutTasks } from './large-record.js'
import type { Invocation } from './record.js'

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
    indexes: before && after && differOnlyInTasks(before, after) ? changedTasks(before, after) : undefined,
  }))
}

function differOnlyInTasks(before: Invocation, after: Invocation): boolean {
  const fields = Object.keys({ ...withoutTasks(before), ...withoutTasks(after) }) as (keyof Invocation)[]
  return taskCount(before) === taskCount(after) && fields.every(field => before[field] === after[field])
}

/** The indexes of the tasks that a change concerns. @param invocation its `before` or `after` */
export function indexesIn(invocation: Invocation, { indexes }: InvocationChange): Iterable<number> {
  return indexes ?? invocation.tasks.keys()
}

/** Applied in order with `withItem` and `withoutItem`, they turn the older list into the newer one, also in its order. */
export function itemChanges<Item extends Identified>(
  older: ById<Item>,
  newer: ById<Item>,
): readonly Difference<string, Item>[] {
  if (older === newer) return []
  const logged =
    older instanceof VersionedMap && newer instanceof VersionedMap ? newer.since(older) : undefined
  return logged ?? compared(itemsOf(older), itemsOf(newer))
}

/** Items keep their place as long as they occur in the older order. All after those count as appended. */
function compared<Item extends Identified>(
  older: readonly Item[],
  newer: readonly Item[],
): readonly Difference<string, Item>[] {
  const changes: Difference<string, Item>[] = []
  let kept = 0
  for (const before of older) {
    const after = newer[kept]?.id === before.id ? newer[kept++] : undefined
    if (after !== before) changes.push({ key: before.id, before, after })
  }
  for (const after of newer.slice(kept)) changes.push({ key: after.id, before: undefined, after })
  return changes
}
