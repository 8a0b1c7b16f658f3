/**
 * The children and invocations that a step starts. Assigns their epochs, so that references can name a specific child before
 * the engine has applied the effects, and replaces their temporary objects by references at the end of the step.
 */

import type { Address, InstanceId } from '../../../actors/model/address.js'
import { FORMAT_OF, mayUse } from '../../../actors/model/formats.js'
import type { StepContext } from '../../../actors/model/logic.js'
import { childInstance } from '../../../actors/model/record.js'
import { setOwn } from '../../../actors/util/objects.js'
import { ChildReference, replaceReferences } from './references.js'
import { type Recorded, SpawnList } from './system.js'
import { home, type OpenSnapshot, type SpawnedActor } from './types.js'

/** The instance id of a child started in this step; undefined where references contain only an address. */
export type InstanceOf = (actor: SpawnedActor) => InstanceId | undefined

export class SpawnEpochs {
  readonly #spawns: SpawnList
  readonly #incarnation: number
  /** The last epoch assigned before the step. */
  readonly #before: number

  /** Whether sends to a new child come after its start, as in XState. Before format 3, the start was moved forward. */
  readonly areSentAfterSpawns: () => boolean

  constructor(spawns: SpawnList, incarnation: number, before: number, areSentAfterSpawns: () => boolean) {
    this.areSentAfterSpawns = areSentAfterSpawns
    this.#spawns = spawns
    this.#incarnation = incarnation
    this.#before = before
  }

  of(actor: SpawnedActor): number {
    return this.#before + this.#spawns.indexOf(actor) + 1
  }

  instanceOf: InstanceOf = actor => childInstance(this.#incarnation, this.of(actor))
}

/**
 * Undefined when the engine assigns the epochs. That is enough as long as user code got no reference to the new children,
 * and activities receive no events.
 */
export function spawnEpochs(
  recorded: readonly Recorded[],
  context: StepContext,
  isTask: (src: string) => boolean,
): SpawnEpochs | undefined {
  const { incarnation, epoch } = context
  if (incarnation === undefined || epoch === undefined) return undefined
  if (!recorded.some(each => each.kind === 'spawn')) return undefined
  if (!hasChild(recorded, isTask) && isKnownByName(recorded)) return undefined
  if (!mayUse(context, FORMAT_OF.instances)) return undefined
  const actors = recorded.flatMap(each => (each.kind === 'spawn' ? [each.actor] : []))
  return new SpawnEpochs(new SpawnList(actors), incarnation, epoch, () => mayUse(context, FORMAT_OF.sortKeys))
}

const unnumbered: InstanceOf = () => undefined

function hasChild(recorded: readonly Recorded[], isTask: (src: string) => boolean): boolean {
  return recorded.some(each => each.kind === 'spawn' && !isTask(each.actor.src as string))
}

/**
 * Whether all new children were invoked, or spawned by an action that names them, so that user code has no reference to
 * them.
 */
function isKnownByName(recorded: readonly Recorded[]): boolean {
  let unnamed = 0
  for (const each of recorded)
    if (each.kind === 'spawn') unnamed++
    else if (each.action.type === 'xstate.spawnChild')
      if ((each.action.params as { actorRef: unknown }).actorRef !== undefined) unnamed--
  return unnamed === 0
}

/** Replaces new children, which user code may hold, by references. */
export type Release = <Value>(value: Value) => Value

export const unchanged: Release = value => value

/**
 * Replaces the new children in a fresh snapshot, which is not shared yet. Returns a function that does the same for the
 * values in effects.
 */
export function resolveSpawnedChildren(
  recorded: readonly Recorded[],
  before: OpenSnapshot | undefined,
  next: OpenSnapshot,
  self: Address,
  instanceOf: InstanceOf = unnumbered,
): Release {
  const spawned = spawnedChildrenOf(recorded, self, instanceOf)
  if (spawned !== undefined || before?.[home] !== undefined) next[home] = self
  if (spawned !== undefined) nameChildren(next.children, spawned)
  if (next.status !== 'active') next.children = {}
  if (spawned === undefined || isKnownByName(recorded)) return unchanged
  const release: Release = value => replaceReferences(value, found => referenceTo(spawned, found))
  next.context = release(next.context)
  next.output = release(next.output)
  return release
}

/** The children started by the step, each with its reference. */
interface SpawnedChildren {
  readonly spawns: SpawnList
  readonly references: readonly ChildReference[]
}

/** Undefined when there are none. */
function spawnedChildrenOf(
  recorded: readonly Recorded[],
  self: Address,
  instanceOf: InstanceOf,
): SpawnedChildren | undefined {
  let actors: SpawnedActor[] | undefined
  for (const each of recorded) {
    if (each.kind !== 'spawn') continue
    if (actors === undefined) actors = [each.actor]
    else actors.push(each.actor)
  }
  if (actors === undefined) return undefined
  const references = actors.map(
    actor => new ChildReference(self, actor.id, String(actor.src), instanceOf(actor)),
  )
  for (let at = 0; at < actors.length; at++) actors[at]!.reference = references[at]
  return { spawns: new SpawnList(actors), references }
}

function referenceTo({ spawns, references }: SpawnedChildren, found: unknown): ChildReference | undefined {
  const at = spawns.indexOf(found)
  return at === -1 ? undefined : references[at]
}

/** Changes the object in place: it was made in this step and is not shared yet. */
function nameChildren(children: Record<string, unknown>, spawned: SpawnedChildren): void {
  const { spawns, references } = spawned
  let isComplete = true
  for (const [index, actor] of spawns.actors.entries())
    if (Object.hasOwn(children, actor.id) && children[actor.id] === actor)
      setOwn(children, actor.id, references[index])
    else isComplete = false
  if (isComplete) return
  // Removes children that were stopped in the same step. A child spawned without an id has another key than its own id.
  for (const id in children) {
    const reference = referenceTo(spawned, children[id])
    if (reference !== undefined) setOwn(children, id, reference)
  }
}
