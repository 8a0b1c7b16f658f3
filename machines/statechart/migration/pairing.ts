/** Finds the `after` or `invoke` of a changed machine that takes the place of one in the old machine. */

import type { Timer } from '../../../actors/model/record.js'
import type { AnyStateNode } from '../interpreter/types.js'

export interface Pairs<Item> {
  readonly successors: ReadonlyMap<Item, Item>
  readonly added: readonly Item[]
}

/** Pairs old items with new ones, by the first of the keys on which they agree. */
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

export interface Delay {
  /** The id of its timer, and the type of its event. */
  readonly id: string
  readonly state: string
  /** Its key under `after`: a number or a name. */
  readonly key: unknown
  /** NaN if a function computes it. */
  readonly ms: number
  readonly targets: string
}

/** The delays of these states. A delay with several guarded transitions is one timer. */
export function delaysOf(
  nodes: readonly AnyStateNode[],
  named: Readonly<Record<string, unknown>> = {},
): Delay[] {
  return nodes.flatMap(({ id: state, after }) =>
    [...new Map(after.map(({ eventType, delay }) => [eventType, delay]))].map(([id, key]) => {
      const targets = after.flatMap(({ eventType, target = [] }) => (eventType === id ? target : []))
      const ms = Number(typeof key === 'string' ? named[key] : key)
      return { id, state, key, ms, targets: targets.map(target => target.id).join() }
    }),
  )
}

/** The targets come first, since one delay of a state may get the duration that another one had. */
export const SAME_DELAY: readonly ((delay: Delay) => string)[] = [
  ({ id, targets }) => `${id} ${targets}`,
  ({ state, targets }) => `${state} ${targets}`,
  ({ id }) => id,
]

/** When the actor entered the timer's state. NaN if that is not known. */
export function enteredAt({ event, dueAt }: Timer, delay: Delay): number {
  return (event.enteredAt as number | undefined) ?? dueAt - delay.ms
}

/** Hands a timer over to another delay. If their durations differ, its event keeps the time of entry for later upgrades. */
export function movedTimer(timer: Timer, from: Delay, to: Delay): Timer {
  const entry = from.ms === to.ms ? Number.NaN : enteredAt(timer, from)
  const event = { ...timer.event, type: to.id, ...(Number.isFinite(entry) && { enteredAt: entry }) }
  return { ...timer, id: to.id, event }
}
