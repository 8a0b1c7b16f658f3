/** Turns actors, dead letters and definitions into the answers of `Api`. */

import { idOf } from '../../actors/address.js'
import type { Behaviour } from '../../actors/definition.js'
import type { KeptLetter, ListedActor } from '../../actors/journal.js'
import type { ActorSnapshot } from '../../actors/logic.js'
import type { ActorRecord } from '../../actors/record.js'
import { shownEvent } from '../../actors/shown-event.js'
import type {
  ActorView,
  DeadLetterView,
  HeartbeatView,
  ListedView,
  QuarantineView,
  TypeView,
} from '../../actors/views.js'
import { stateNames } from '../../machines/index.js'
import { queuesOf } from '../activity-names.js'
import type { SeenActor } from '../client/service.js'

/** Copies nothing, since callers encode the view at once. */
export function actorView(id: string, seen: SeenActor): ActorView {
  const { snapshot, seq, version, at, state, failure, quarantine, heartbeats, waiting } = seen
  const view = { id, ...shownState(snapshot), seq, version, at, state, ...(failure && { failure }) }
  if (quarantine === undefined && waiting === undefined) return view
  return { ...view, ...(quarantine && { quarantine }), ...(heartbeats && { heartbeats }), ...waiting?.() }
}

/** The quarantine of a record, for a view; an empty object without one. */
export function quarantineIn({ quarantine }: ActorRecord): { readonly quarantine?: QuarantineView } {
  if (quarantine === undefined) return {}
  const { reason, since, held } = quarantine
  return { quarantine: { reason, since, held: held.length } }
}

/** The latest heartbeats of a record's activities, for a view; an empty object without any. */
export function heartbeatsIn({ invocations }: ActorRecord): { readonly heartbeats?: HeartbeatView[] } {
  const heartbeats = invocations.flatMap(({ id, tasks }) =>
    tasks.flatMap(({ heartbeat: details, attempt }, task) => {
      if (details === undefined) return []
      return tasks.length === 1 ? { id, attempt, details } : { id, attempt, details, task }
    }),
  )
  return heartbeats.length === 0 ? {} : { heartbeats }
}

function shownState({ value, context, status, output, error, tags }: ActorSnapshot) {
  return {
    value,
    context,
    status,
    ...(output === undefined ? {} : { output }),
    ...(error === undefined ? {} : { error }),
    tags: [...tags],
  }
}

export function listedView({ address, ...rest }: ListedActor): ListedView {
  return { id: address, key: idOf(address).key, ...rest }
}

export function letterView({ id, command, at, position, error }: KeptLetter): DeadLetterView {
  const { target, kind } = command
  return { id, address: target, at, position, kind, event: shownEvent(command).type, command, error }
}

export function typeView(current: Behaviour): TypeView {
  const { type, version, previous, selectors, kind } = current
  const queues = queuesOf(current)
  return {
    type,
    version,
    previous: previous.map(one => one.version),
    fingerprints: Object.fromEntries([current, ...previous].map(one => [one.version, one.fingerprint])),
    selectors: Object.keys(selectors),
    kind,
    ...namesIn([current, ...previous]),
    ...(Object.keys(queues).length > 0 && { queues }),
  }
}

/** States and events of a machine or a store, to suggest when an unknown one is requested. */
function namesIn(versions: readonly Behaviour[]): Pick<TypeView, 'states' | 'events'> {
  if (versions.some(({ kind }) => kind === 'workflow')) return {}
  const states = new Set<string>()
  const events = new Map<string, Set<string>>()
  for (const { logic, storeEvents = [] } of versions) {
    const names = stateNames(logic)
    for (const path of names?.paths ?? []) states.add(path)
    for (const tag of names?.tags ?? []) states.add(`#${tag}`)
    for (const [type, takers] of names?.events ?? storeEvents.map(type => [type, []] as const))
      events.set(type, new Set([...(events.get(type) ?? []), ...takers]))
  }
  return {
    states: [...states],
    events: Object.fromEntries([...events].map(([type, takers]) => [type, [...takers]])),
  }
}
