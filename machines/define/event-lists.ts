/** Checks the options `defer` and `internalEvents`. A misspelled event type would leave the real events unaffected. */

import type { EventLists } from '#actors/model/logic.ts'
import { nearMiss } from '#actors/util/similar-names.ts'
import { isReservedType } from '../common/schemas.ts'
import { listsEvent, matchesEvent } from '../statechart/interpreter/state-tree.ts'
import type { AnyStateMachine } from '../statechart/interpreter/types.ts'
import { actionsOf, isBuiltin } from './machine-parts.ts'
import { Problems } from './problems.ts'

export const EVENT_LISTS = ['defer', 'internalEvents'] as const

/**
 * Returns checked copies of the lists that are not empty.
 * @param handled the event types of the machine's transitions
 * @throws SetupError `InvalidDefinition`
 */
export function checkedEventLists(type: string, options: EventLists, handled: readonly string[]): EventLists {
  const problems = new Problems(`definition '${type}'`)
  const lists: Record<string, readonly string[]> = {}
  for (const option of EVENT_LISTS) {
    const { [option]: list = [] } = options
    if (!Array.isArray(list) || list.some(name => typeof name !== 'string')) {
      problems.add(option, 'expected a list of event types')
      continue
    }
    for (const name of list) {
      const problem = problemOf(name, handled)
      if (problem !== undefined) problems.add(option, problem)
    }
    if (list.length > 0) lists[option] = [...list]
  }
  problems.assertNone()
  return lists
}

/**
 * Refuses a machine that lists its events under `events`, and raises another one that any client could send too. Only a
 * `raise` with a constant event is seen.
 * @throws SetupError `InvalidDefinition`
 */
export function assertRaisedEventsListed(
  type: string,
  machine: AnyStateMachine,
  { events, internalEvents }: EventLists & { readonly events?: object | undefined },
): void {
  if (events === undefined) return
  const problems = new Problems(`definition '${type}'`)
  for (const { location, part } of actionsOf(machine)) {
    const raised: unknown =
      isBuiltin(part) && part.type === 'xstate.raise' ? Object(part.event).type : undefined
    if (typeof raised !== 'string' || isReservedType(raised)) continue
    if (Object.hasOwn(events, raised) || listsEvent(internalEvents, raised)) continue
    if (!machine.events.some(own => matchesEvent(own, raised) || matchesEvent(raised, own))) continue
    problems.add(
      location,
      `raises '${raised}', which a client could send too: list it under 'internalEvents', or under 'events' if clients may send it`,
    )
  }
  problems.assertNone()
}

function problemOf(name: string, handled: readonly string[]): string | undefined {
  if (isReservedType(name)) return `the event type '${name}' is reserved`
  // Either the listed name or the machine's own type may be a wildcard, such as `order.*`.
  if (handled.some(own => matchesEvent(name, own) || matchesEvent(own, name))) return undefined
  const meant = nearMiss(name, handled)
  return `no transition has the event type '${name}'${meant === undefined ? '' : `; did you mean '${meant}'?`}`
}
