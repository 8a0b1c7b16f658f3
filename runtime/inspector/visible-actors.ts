/**
 * Selects the actors that are shown, and keeps the last state of each. Slots are reserved for actors selected by id;
 * actors that match a query share the rest. When no slot is free, an actor that has ended is evicted, never an active
 * one.
 *
 * Children are shown with their root and need no slot.
 */
import { type Address, idOf, rootOf } from '../../actors/model/address.js'
import { statePaths } from '../../journal/common/query.js'
import type { FollowedStep } from '../engine/dispatch/followers.js'
import { type ActorInstance, snapshotOf } from '../engine/step/actor-instance.js'
import { childrenOf } from './messages.js'
import type { Inspection, InspectQuery } from './options.js'

/** Access to actors. */
export interface VisibleActorsDeps {
  read(address: Address): ActorInstance | undefined
  /** The first actors that match a query, in order of their addresses. */
  list(query: InspectQuery, limit: number): readonly Address[]
  readonly actorsMax: number
}

export class VisibleActors {
  readonly #inspection: Inspection
  readonly #deps: VisibleActorsDeps
  /** For each root that is shown, the actors of its tree, the root first. */
  readonly #families = new Map<Address, Map<Address, ActorInstance>>()

  constructor(inspection: Inspection, deps: VisibleActorsDeps) {
    this.#inspection = inspection
    this.#deps = deps
    for (const id of inspection.ids) this.#admit(id, deps.read(id))
    for (const query of inspection.queries)
      for (const address of deps.list(query, deps.actorsMax))
        if (this.#hasFreeSlot()) this.#admit(address, deps.read(address))
  }

  /** All actors that are shown, parents before their children. */
  *all(): Generator<ActorInstance> {
    for (const family of this.#families.values()) yield* family.values()
  }

  /**
   * Records a step. Returns what to send to viewers: the actor before the step; or, for a root that is shown from now
   * on, its whole tree; undefined when the actor is not shown.
   */
  note({
    entry,
    instance,
  }: FollowedStep):
    | { before: ActorInstance | undefined }
    | { arrived: readonly ActorInstance[] }
    | undefined {
    const { address } = entry
    const root = rootOf(address)
    const family = this.#families.get(root)
    if (family !== undefined) {
      const before = family.get(address)
      if (instance.record.status === 'active' || address === root) family.set(address, instance)
      else family.delete(address)
      return { before }
    }
    if (address !== root || !isSelected(instance, this.#inspection) || !this.#freeSlot(address))
      return undefined
    this.#admit(address, instance)
    return entry.seq === 1 ? { before: undefined } : { arrived: [...this.#families.get(root)!.values()] }
  }

  /** Removes actors whose shard has moved. Returns them as they were last seen, parents before their children. */
  leave(hasLeft: (root: Address) => boolean): readonly ActorInstance[] {
    const left = [...this.#families].filter(([root]) => hasLeft(root))
    for (const [root] of left) this.#families.delete(root)
    return left.flatMap(([, family]) => [...family.values()])
  }

  #admit(address: Address, instance: ActorInstance | undefined): void {
    if (instance === undefined || this.#families.has(address)) return
    const family = new Map<Address, ActorInstance>()
    const add = (one: ActorInstance | undefined) => {
      if (one === undefined) return
      family.set(one.record.address, one)
      for (const child of childrenOf(one)) add(this.#deps.read(child))
    }
    add(instance)
    this.#families.set(address, family)
  }

  /** Whether a slot is free that is not reserved for an actor selected by id. */
  #hasFreeSlot(): boolean {
    const { ids } = this.#inspection
    const named = ids.filter(id => !this.#families.has(id)).length
    return this.#families.size + named < this.#deps.actorsMax
  }

  #freeSlot(address: Address): boolean {
    const { ids } = this.#inspection
    if (ids.includes(address) || this.#hasFreeSlot()) return true
    for (const [root, family] of this.#families) {
      if (ids.includes(root) || family.get(root)?.record.status === 'active') continue
      this.#families.delete(root)
      return true
    }
    return false
  }
}

export function isSelected(instance: ActorInstance, { ids, queries }: Inspection): boolean {
  return ids.includes(instance.record.address) || queries.some(query => matchesQuery(instance, query))
}

function matchesQuery(instance: ActorInstance, { type, state, tag, status }: InspectQuery): boolean {
  if (idOf(instance.record.address).type !== type) return false
  const { value, tags } = snapshotOf(instance)
  return (
    (status === undefined || status === instance.record.status) &&
    (tag === undefined || tags.has(tag)) &&
    (state === undefined || statePaths(value).includes(state))
  )
}
