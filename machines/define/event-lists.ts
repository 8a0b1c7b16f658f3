/** Checks the options `defer` and `internalEvents`. A misspelled event type would leave the real events unaffected. */

import type { EventLists } from '#actors/model/logic.ts'
import { nearMiss } from '#actors/util/similar-names.ts'
import { isReservedType } from '../common/schemas.ts'
import { matchesEvent } from '../statechart/interpreter/state-tree.ts'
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

function problemOf(name: string, handled: readonly string[]): string | undefined {
  if (isReservedType(name)) return `the event type '${name}' is reserved`
  // Either the listed name or the machine's own type may be a wildcard, such as `order.*`.
  if (handled.some(own => matchesEvent(name, own) || matchesEvent(own, name))) return undefined
  const meant = nearMiss(name, handled)
  return `no transition has the event type '${name}'${meant === undefined ? '' : `; did you mean '${meant}'?`}`
}
