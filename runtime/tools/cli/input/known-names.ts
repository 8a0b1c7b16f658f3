/**
 * Suggests existing events and states for an unknown name, from the result of `describe`.
 */

import type { Api, Input } from '#actors/contract/contract.ts'
import type { TypeView } from '#actors/contract/views.ts'
import { InvalidEventError } from '#actors/errors/errors.ts'
import { type Address, parentOf, typeOf } from '#actors/model/address.ts'
import { namedStatesOf } from '#actors/model/list.ts'
import { nearestFirst } from '#actors/util/similar-names.ts'
import { statePaths } from '#journal/index.ts'

const SUGGESTIONS_MAX = 8

/** Explains why an event changed nothing: no state handles it, only other states do, or a guard has refused it. */
export async function whyUnhandled(api: Api, actor: Address, event: string): Promise<string> {
  const plain = `its state has no transition for ${event}`
  const events = await eventsOf(api, actor)
  if (events === undefined) return plain
  if (!Object.hasOwn(events, event)) return noSuchEvent(actor, event, Object.keys(events))
  // `states` are the states that handle the event. An empty list means that every state handles it.
  const states = events[event]!
  const view = await api.get({ address: actor })
  // An actor that has ended has no active states, so even an event that every state handles gets the `plain` answer.
  const active = view?.status === 'active' ? statePaths(view.value) : []
  if (active.some(state => states.length === 0 || states.includes(state)))
    return `a guard has refused ${event}, or its transition does nothing`
  return states.length === 0 ? plain : `${plain} (states that have one: ${nearestNames('', states)})`
}

/** Explains that no state of the actor's type handles an event; undefined when one may. */
export async function unknownEvent(api: Api, actor: Address, event: string): Promise<string | undefined> {
  const events = await eventsOf(api, actor)
  if (events === undefined || Object.hasOwn(events, event)) return undefined
  return noSuchEvent(actor, event, Object.keys(events))
}

function noSuchEvent(actor: Address, event: string, events: readonly string[]): string {
  return `'${typeOf(actor)}' has no event ${event}: it accepts ${nearestNames(event, events)}`
}

/** All events of the actor's type; undefined if they are not known. */
async function eventsOf(api: Api, actor: Address): Promise<TypeView['events']> {
  // The machine of a child is not described.
  if (parentOf(actor) !== undefined) return undefined
  const events = (await typesOf(api)).find(type => type.type === typeOf(actor))?.events
  // The names of the events that a wildcard handles are unknown.
  return Object.keys(events ?? {}).some(type => type.includes('*')) ? undefined : events
}

/**
 * Checks that the runtime has an actor type.
 * @throws InvalidEventError about `actor` if the runtime does not have the type
 */
export async function assertKnownType(api: Api, actor: Address, type: string): Promise<void> {
  const types = (await typesOf(api)).map(type => type.type)
  if (!types.includes(type)) throw new InvalidEventError(actor, `a type of ${types.join(', ')}`, `'${type}'`)
}

/**
 * Explains that a state or tag of a filter is neither in its type nor in a stored actor. A runtime refuses such a query
 * itself, but the command line has no definitions with which to check a query of a cluster, or one without a type.
 */
export async function unknownFilter(
  api: Api,
  { type, state, tag }: Input<'count'>,
): Promise<string | undefined> {
  for (const { name, filter } of namedStatesOf({ state, tag })) {
    const isStored = (await api.count({ type, ...filter, upTo: 1 })) > 0
    const problem = isStored ? undefined : await unknownState(api, type, name)
    if (problem !== undefined) return problem
  }
  return undefined
}

/**
 * Explains that no actor can be in `state`, which is a path such as `a.b` or a tag such as `#late`. Returns undefined
 * if some actor can, or if the states of a type are not known, as for a workflow.
 */
async function unknownState(api: Api, type: string | undefined, state: string): Promise<string | undefined> {
  const types = (await typesOf(api)).filter(candidate => type === undefined || candidate.type === type)
  const names = new Set<string>()
  for (const { states } of types) {
    if (states === undefined) return undefined
    for (const name of states) names.add(name)
  }
  if (types.length === 0 || names.has(state)) return undefined
  const isTag = state.startsWith('#')
  const whose = type === undefined ? 'no actor' : `no actor of type '${type}'`
  const others = [...names]
    .filter(name => name.startsWith('#') === isTag)
    .map(name => (isTag ? name.slice(1) : name))
  const asked = isTag ? state.slice(1) : state
  return `${whose} can have the ${isTag ? 'tag' : 'state'} '${asked}': expected ${nearestNames(asked, others)}`
}

async function typesOf(api: Api): Promise<readonly TypeView[]> {
  return (await api.describe()).types
}

/** Lists the first few names, those most similar to `asked` first. `asked` is empty if there is no name to correct. */
function nearestNames(asked: string, names: readonly string[]): string {
  const shown = nearestFirst(asked, names).slice(0, SUGGESTIONS_MAX)
  const more = names.length - shown.length
  return `${shown.join(', ') || 'none'}${more > 0 ? ` or ${more} others` : ''}`
}
