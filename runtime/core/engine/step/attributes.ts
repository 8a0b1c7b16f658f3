/** Computes the attributes by which an actor is searched. */

import type { Limits } from '#actors/limits/limits.ts'
import { type Attributes, storedAttributes, withComparableTimes } from '#actors/model/attributes.ts'
import { FORMAT_OF } from '#actors/model/formats.ts'
import { runDeterministically } from '#machines/index.ts'
import { type ActorInstance, type Binding, copiedSnapshot, withStatus } from './actor-instance.ts'
import type { Draft } from './draft.ts'
import { readSnapshot } from './read-snapshot.ts'

/**
 * The attributes that this process has computed. Only these are reused: stored ones may come from earlier
 * code, and would overwrite what a backfill has put into the index.
 */
const computedHere = new WeakSet<object>()

/** Updates the attributes by which the actor is searched. */
export function computeAttributes(draft: Draft): void {
  const { record, binding, deps } = draft
  const { attributes } = binding.behavior
  if (binding.hasNoCode) return
  if (attributes === undefined) {
    // An earlier definition may have had some.
    if (record.attributes !== undefined) delete record.attributes
    return
  }
  if (record.child !== undefined) return
  const ofSameState = record.state === draft.before.record.state ? record.attributes : undefined
  if (ofSameState !== undefined && computedHere.has(ofSameState)) return
  try {
    record.attributes = attributesOf(draft, attributes)
    computedHere.add(record.attributes)
  } catch (error) {
    // The definition may have changed since the state was stored. So a replay does not fail, and neither does a step
    // that leaves the state as it was and can keep its stored attributes.
    if (!deps.isReplay && ofSameState === undefined) throw error
  }
}

function attributesOf(draft: Draft, attributes: NonNullable<Binding['behavior']['attributes']>): Attributes {
  return readSnapshot(draft, snapshot => {
    const computed = runDeterministically(draft.context, () => attributes.of(snapshot))
    return storedAttributes(computed, draft.deps.limits, draft.format)
  })
}

/**
 * Computes an actor's attributes with the present code of its version, outside of a step.
 * @param format the format in which they will be stored
 * @throws whatever the definition's function throws, and Error if its result is not valid
 */
export function presentAttributes(
  actor: ActorInstance,
  limits: Limits,
  format?: number,
): Attributes | undefined {
  const { record, binding } = actor
  const { attributes } = binding.behavior
  if (attributes === undefined || record.child !== undefined) return lastAttributes(actor)
  const snapshot = withStatus(copiedSnapshot(actor), record.status)
  const computed = runDeterministically({ at: record.at, seed: 0 }, () => attributes.of(snapshot))
  const present = storedAttributes(computed, limits, format)
  // Such a state has not been fitted to the present code, so the function may miss a field that an edit has renamed.
  // The actor therefore only gains attributes, and keeps those of its last step.
  if (binding.hasNoCode) return { ...binding.indexedAttributes, ...present, ...record.attributes }
  return present
}

/** Like `presentAttributes`, for a command that must not fail if the function throws. The backfill logs that error. */
export function presentOrLastAttributes(
  actor: ActorInstance,
  limits: Limits,
  format?: number,
): Attributes | undefined {
  try {
    return presentAttributes(actor, limits, format)
  } catch {
    return lastAttributes(actor)
  }
}

function lastAttributes({ record, binding: { indexedAttributes } }: ActorInstance): Attributes | undefined {
  return indexedAttributes === undefined ? record.attributes : { ...indexedAttributes, ...record.attributes }
}

/**
 * Returns the attributes under which a commit indexes the actor. A commit replaces what a backfill has put into the
 * index, even if its step has computed no attributes: a step that fails, holds its command, only fits the actor to an
 * edit, or records a late event for an actor without code.
 */
export function attributesForCommit(
  actor: ActorInstance,
  limits: Limits,
  format: number,
): Attributes | undefined {
  const { attributes } = actor.record
  if (attributes !== undefined && computedHere.has(attributes)) return attributes
  return attributesInFormat(presentOrLastAttributes(actor, limits, format), format)
}

/**
 * Until 3.1: a commit of format 13 must have no Temporal value (newer-values.ts), although a backfill may have put one
 * into the index. Searches find the actor by the string that takes its place.
 */
export function attributesInFormat(
  attributes: Attributes | undefined,
  format: number,
): Attributes | undefined {
  return format < FORMAT_OF.builtInClasses ? withComparableTimes(attributes) : attributes
}
