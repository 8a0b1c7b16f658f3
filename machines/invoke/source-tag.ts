/**
 * Marks logic made by `activity`, `asks`, `each` and definitions with its source: a property on the XState logic, which
 * `provide`, `setup` and plain `createActor` keep and ignore.
 *
 * A **source** tells the engine what an invocation runs: an activity with its policy, a request to another actor, or
 * the logic of a child.
 */
import { type AnyActorLogic, fromPromise } from 'xstate'
import type { Source } from '#actors/model/logic.ts'

const tag: unique symbol = Symbol.for('perdure.source')
const structureTag: unique symbol = Symbol.for('perdure.structure')

/**
 * Marks the logic with its source and returns it.
 * @param structure the value that is hashed into the fingerprint of a machine that invokes it
 */
export function tagged<Logic extends AnyActorLogic>(logic: Logic, source: Source, structure: object): Logic {
  return Object.defineProperties(logic, { [tag]: { value: source }, [structureTag]: { value: structure } })
}

/**
 * Makes logic that reaches another actor. A runtime acts on its source, and never runs its function.
 * @param call how the user has made the logic, such as `sends('order')`
 */
export function runtimeLogic(call: string, source: Source, structure: object = source): AnyActorLogic {
  const unreachable = `${call} needs a Perdure runtime: under plain createActor, provide() another logic in its place`
  const logic = fromPromise(() => Promise.reject(new Error(unreachable)))
  return tagged(logic, source, structure)
}

/** Gives a machine of Perdure's own a fixed structure for fingerprints, so that its implementation may change. */
export function withStructure<Logic extends AnyActorLogic>(logic: Logic, structure: object): Logic {
  return Object.defineProperty(logic, structureTag, { value: structure })
}

/** The source of the logic; undefined for logic that was not made here. */
export function sourceTag(logic: object): Source | undefined {
  return (logic as { [tag]?: Source })[tag]
}

/** What the logic adds to a fingerprint; undefined for logic that was not made here. */
export function sourceStructure(logic: object): object | undefined {
  return (logic as { [structureTag]?: object })[structureTag] ?? sourceTag(logic)
}
