/**
 * The children and invocations that a step starts. Assigns their epochs, so that references can name a specific child before
 * the engine has applied the effects, and replaces their temporary objects by references at the end of the step.
 *
 * An actor numbers all that it starts, and such a number is an **epoch**. It tells a child from an earlier one with the
 * same id.
 */

import type { Address, InstanceId } from '#actors/model/address.ts'
import { stepFormat } from '#actors/model/formats.ts'
import type { StepContext } from '#actors/model/logic.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import { childInstance } from '#actors/model/record.ts'
import { setOwn } from '#actors/util/objects.ts'
import { ChildReference, replaceReferences } from './references.ts'
import type { Recorded, SpawnList } from './system.ts'
import type { OpenSnapshot, SpawnedActor } from './types.ts'

export class SpawnEpochs {
  readonly #spawns: SpawnList
  readonly #context: StepContext
  readonly #incarnation: number
  /** The last epoch assigned before the step. */
  readonly #before: number

  constructor(spawns: SpawnList, context: StepContext, incarnation: number, before: number) {
    this.#spawns = spawns
    this.#context = context
    this.#incarnation = incarnation
    this.#before = before
  }

  /** Whether sends to a new child come after its start, as in XState. In older formats the start is moved forward. */
  get areSentAfterSpawns(): boolean {
    return stepFormat(this.#context) >= PAST_FORMAT_OF.sortKeys
  }

  of(actor: SpawnedActor): number {
    return this.#before + this.#spawns.indexOf(actor) + 1
  }

  instanceOf(actor: SpawnedActor): InstanceId {
    return childInstance(this.#incarnation, this.of(actor))
  }
}

/**
 * Returns the epochs of a step's new children. Returns undefined if the engine is to assign the epochs, and references
 * contain only an address. That is enough if the step starts only tasks, which receive no events, and user code got no
 * reference to them.
 */
export function spawnEpochs(
  recorded: readonly Recorded[],
  spawns: SpawnList,
  context: StepContext,
  isTask: (src: string) => boolean,
): SpawnEpochs | undefined {
  const { incarnation, epoch } = context
  if (incarnation === undefined || epoch === undefined) return undefined
  if (spawns.actors.every(({ src }) => isTask(src as string)) && isKnownByName(recorded)) return undefined
  return stepFormat(context) >= PAST_FORMAT_OF.instances
    ? new SpawnEpochs(spawns, context, incarnation, epoch)
    : undefined
}

/**
 * Whether all new children were invoked, or spawned by an action that names them, so that user code has no reference to
 * them.
 */
function isKnownByName(recorded: readonly Recorded[]): boolean {
  // Each new child is recorded as `spawned`. An `invoke` or a `spawnChild` also records an action for its child,
  // whereas the `spawn` function of an `assign` does not, and returns the child to user code.
  let unnamed = 0
  for (const each of recorded)
    if ('spawned' in each) unnamed++
    else if (each.type === 'xstate.spawnChild')
      if ((each.params as { actorRef: unknown }).actorRef !== undefined) unnamed--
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
  spawns: SpawnList,
  next: OpenSnapshot,
  self: Address,
  epochs: SpawnEpochs | undefined,
): Release {
  const { children } = next
  let areAllNamed = true
  for (const actor of spawns.actors) {
    const { id, src } = actor
    actor.reference = new ChildReference(self, id, String(src), epochs?.instanceOf(actor))
    if (Object.hasOwn(children, id) && children[id] === actor) setOwn(children, id, actor.reference)
    else areAllNamed = false
  }
  // A child may have been stopped in the same step, or spawned without an id, and then has another key than its own id.
  if (!areAllNamed)
    for (const id in children) {
      const reference = referenceTo(spawns, children[id])
      if (reference !== undefined) setOwn(children, id, reference)
    }
  if (isKnownByName(recorded)) return unchanged
  const release: Release = value => replaceReferences(value, found => referenceTo(spawns, found))
  next.context = release(next.context)
  next.output = release(next.output)
  return release
}

function referenceTo(spawns: SpawnList, found: unknown): SpawnedActor['reference'] {
  return spawns.indexOf(found) === -1 ? undefined : (found as SpawnedActor).reference
}
