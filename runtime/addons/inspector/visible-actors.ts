/**
 * Selects the actors that are shown, and keeps the last state of each. Slots are reserved for actors selected by id;
 * actors that match a query share the rest. When no slot is free, an actor that has ended is evicted, never an active
 * one.
 *
 * Children are shown with their root and need no slot.
 */
import { type Address, childAddress, idOf, rootOf } from '#actors/model/address.ts'
import { itemsOf } from '#actors/util/shared-list.ts'
import { statePaths } from '#journal/common/query.ts'
import { type ActorInstance, type FollowedStep, snapshotOf } from '#runtime/core/engine/index.ts'
import type { Inspection, InspectQuery, InspectSource } from '#runtime/hosts/inspector-options.ts'

/**
 * What a step changes for viewers. Usually that is given by the actor as it was `before` the step. If the step makes an
 * existing root visible, `arrived` has its whole tree instead.
 */
type Change = { before: ActorInstance | undefined } | { arrived: readonly ActorInstance[] }

export class VisibleActors {
  readonly #inspection: Inspection
  readonly #source: InspectSource
  readonly #actorsMax: number
  /** For each root that is shown, the actors of its tree, the root first. */
  readonly #families = new Map<Address, Map<Address, ActorInstance>>()

  constructor(inspection: Inspection, source: InspectSource, actorsMax: number) {
    this.#inspection = inspection
    this.#source = source
    this.#actorsMax = actorsMax
    for (const id of inspection.ids) this.#admit(source.read(id))
    for (const query of inspection.queries)
      for (const address of source.list(query, actorsMax))
        if (this.#hasFreeSlot() && !this.#families.has(address)) this.#admit(source.read(address))
  }

  /** All actors that are shown, parents before their children. */
  *all(): Generator<ActorInstance> {
    for (const family of this.#families.values()) yield* family.values()
  }

  /** Records a step. Returns undefined when the actor is not shown. */
  note({ entry, instance }: FollowedStep): Change | undefined {
    const { address } = entry
    const root = rootOf(address)
    const family = this.#families.get(root)
    if (family !== undefined) {
      const before = family.get(address)
      // A child is forgotten when it ends. A root that has ended stays until its slot is needed.
      if (instance.record.status === 'active' || address === root) family.set(address, instance)
      else family.delete(address)
      return { before }
    }
    if (address !== root || !isSelected(instance, this.#inspection) || !this.#freeSlot(address))
      return undefined
    const arrived = this.#admit(instance)
    // If the step has created the root, it is an ordinary step: its messages announce the actor.
    return entry.seq === 1 ? { before: undefined } : { arrived }
  }

  /** Removes actors whose shard has moved. Returns them as they were last seen, parents before their children. */
  leave(hasLeft: (root: Address) => boolean): readonly ActorInstance[] {
    const left = [...this.#families].filter(([root]) => hasLeft(root))
    for (const [root] of left) this.#families.delete(root)
    return left.flatMap(([, family]) => [...family.values()])
  }

  /** Shows a root from now on, and returns its tree. */
  #admit(root: ActorInstance | undefined): readonly ActorInstance[] {
    if (root === undefined) return []
    const tree = this.#treeOf(root)
    this.#families.set(root.record.address, new Map(tree.map(actor => [actor.record.address, actor])))
    return tree
  }

  #treeOf(instance: ActorInstance): ActorInstance[] {
    const { address, children } = instance.record
    const found = itemsOf(children).flatMap(({ id }) => this.#source.read(childAddress(address, id)) ?? [])
    return [instance, ...found.flatMap(child => this.#treeOf(child))]
  }

  /** Whether a slot is free that is not reserved for an actor selected by id. */
  #hasFreeSlot(): boolean {
    const { ids } = this.#inspection
    const named = ids.filter(id => !this.#families.has(id)).length
    return this.#families.size + named < this.#actorsMax
  }

  /**
   * Returns whether the root can get a slot. If none is free, this evicts an ended root that was not selected by id.
   */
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
