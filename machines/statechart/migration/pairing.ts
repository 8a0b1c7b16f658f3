/** Finds the `after` or `invoke` of a changed machine that takes the place of one in the old machine. */

import type { Timer } from '#actors/model/record.ts'
import { constantToMs } from '../interpreter/delays.ts'
import { pathOf, type StateWork } from '../interpreter/state-work.ts'
import type { AnyStateNode } from '../interpreter/types.ts'

export interface Pairs<Item> {
  readonly successors: ReadonlyMap<Item, Item>
  readonly added: readonly Item[]
}

/**
 * Pairs old items with new ones. All items are tried with the first key, those that remain with the second, and so on.
 * The new items that remain in the end are `added`.
 */
export function pair<Item>(
  olds: readonly Item[],
  news: readonly Item[],
  keys: readonly ((item: Item) => unknown)[],
): Pairs<Item> {
  const successors = new Map<Item, Item>()
  const added = [...news]
  for (const key of keys)
    for (const old of olds) {
      const index = successors.has(old) ? -1 : added.findIndex(candidate => key(candidate) === key(old))
      if (index !== -1) successors.set(old, added.splice(index, 1)[0]!)
    }
  return { successors, added }
}

export interface Delay extends StateWork {
  /** The id of its timer, and the type of its event. */
  readonly id: string
  /** The path of its state. */
  readonly state: string
  /** Its key under `after`: a number or a name. */
  readonly key: unknown
  /** NaN if a function computes it. */
  readonly ms: number
  /** The paths of its target states, joined for comparison. */
  readonly targets: string
  /** The names of its actions. */
  readonly actions: string
}

/** The delays of these states. A delay with several guarded transitions is one timer. */
export function delaysOf(
  nodes: readonly AnyStateNode[],
  named: Readonly<Record<string, unknown>> = {},
  nameState = pathOf,
): Delay[] {
  return nodes.flatMap(node =>
    [...new Map(node.after.map(({ eventType, delay }) => [eventType, delay]))].map(([id, key]) => {
      const transitions = node.after.filter(({ eventType }) => eventType === id)
      const targets = transitions.flatMap(({ target = [] }) => target.map(node => nameState(node))).join()
      const actions = transitions
        .flatMap(transition => transition.actions)
        .flatMap(action => (typeof action === 'string' ? action : (Object(action).type ?? [])))
        .join()
      const ms = Number(typeof key === 'string' ? constantToMs(named[key]) : key)
      return { id, state: nameState(node), name: `${key} ${targets} ${actions}`, key, ms, targets, actions }
    }),
  )
}

/**
 * The ways to recognize a delay after an edit, in the order in which they are tried. What a delay does comes first,
 * because an edit may give one delay the duration that another had.
 */
const SAME_DELAY: readonly ((delay: Delay) => string)[] = [
  ({ state, targets, actions }) => `${state} ${targets} ${actions}`,
  ({ name }) => name,
  ({ state, targets }) => `${state} ${targets}`,
  ({ state, key }) => `${state} ${key}`,
]

interface DelayPairs extends Pairs<Delay> {
  /** The old delays for which another successor is as likely. */
  readonly ambiguous: ReadonlySet<Delay>
}

/**
 * Pairs the delays of an old machine with those of a new one. Within a group of delays that look alike, they are paired
 * by their duration. If the group has kept its size but a duration has changed, they are paired by their order.
 */
export function matchDelays(olds: readonly Delay[], news: readonly Delay[]): DelayPairs {
  const successors = new Map<Delay, Delay>()
  const ambiguous = new Set<Delay>()
  const added = new Set(news)
  for (const likeness of SAME_DELAY)
    for (const group of new Set(olds.map(likeness))) {
      const was = olds.filter(old => !successors.has(old) && likeness(old) === group)
      const is = [...added].filter(delay => likeness(delay) === group)
      const byKey = pair(was, is, [({ key }) => key]).successors
      // For example, `after: { 1000, 2000 }` has become `after: { 2000, 3000 }` with the same targets and actions.
      const isShifted = was.length === is.length && byKey.size < was.length
      const found = isShifted ? new Map(was.map((old, index) => [old, is[index]!])) : byKey
      // The pairs are clear if one side is used up, and pairing by order has not separated two equal durations. In the
      // example, the old 2000 is paired with 3000 although there is a new 2000, so the group is ambiguous.
      const isClear =
        found.size === Math.min(was.length, is.length) &&
        [...byKey].every(([old, next]) => found.get(old) === next)
      if (!isClear) for (const old of was) ambiguous.add(old)
      for (const [old, next] of found) {
        successors.set(old, next)
        added.delete(next)
      }
    }
  return { successors, added: [...added], ambiguous }
}

/**
 * Returns when the actor entered the timer's state, or NaN if that is not known. The time follows from the delay,
 * unless `movedTimer` has stored it in the event.
 */
export function enteredAt({ event, dueAt }: Timer, delay: Delay): number {
  return (event.enteredAt as number | undefined) ?? dueAt - delay.ms
}

/** Hands a timer over to another delay. If their durations differ, its event keeps the time of entry for later upgrades. */
export function movedTimer(timer: Timer, from: Delay, to: Delay): Timer {
  // NaN stands for "nothing to store": with an equal duration, the time of entry can still be computed as before.
  const entry = from.ms === to.ms ? Number.NaN : enteredAt(timer, from)
  const event = { ...timer.event, type: to.id, ...(Number.isFinite(entry) && { enteredAt: entry }) }
  return { ...timer, id: to.id, event }
}
