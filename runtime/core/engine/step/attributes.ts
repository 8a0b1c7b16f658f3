/** Computes the attributes by which an actor is searched. */

import type { Limits } from '#actors/limits/limits.ts'
import { type Attributes, storedAttributes } from '#actors/model/attributes.ts'
import { FORMAT_OF } from '#actors/model/formats.ts'
import { temporalTypeOf } from '#actors/util/temporal.ts'
import { runDeterministically } from '#machines/index.ts'
import { type ActorInstance, type Binding, copiedSnapshot } from './actor-instance.ts'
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
 * Returns the attributes for the index, if the record's own may be outdated. A step that fails, holds its command or
 * only fits the actor to an edit computes none. Its commit still replaces what a backfill has put into the index.
 */
export function newerAttributes(
  actor: ActorInstance,
  limits: Limits,
  format: number,
): Attributes | undefined {
  const { record, binding } = actor
  if (binding.behavior.attributes === undefined || binding.hasNoCode || record.child !== undefined)
    return undefined
  if (record.attributes !== undefined && computedHere.has(record.attributes)) return undefined
  const present = presentAttributes(actor, limits, format)
  // Until 3.1: a commit of format 13 must have no Temporal value (newer-values.ts).
  const isTooNew = format < FORMAT_OF.builtInClasses && Object.values(present ?? {}).some(temporalTypeOf)
  return isTooNew ? undefined : present
}

/** Computes the attributes with the present code, outside of a step. If that throws, returns those of the record. */
export function presentAttributes(
  actor: ActorInstance,
  limits: Limits,
  format?: number,
): Attributes | undefined {
  const { record, binding } = actor
  const { attributes } = binding.behavior
  if (attributes === undefined) return record.attributes
  try {
    const snapshot = copiedSnapshot(actor)
    const computed = runDeterministically({ at: record.at, seed: 0 }, () => attributes.of(snapshot))
    return storedAttributes(computed, limits, format)
  } catch {
    return record.attributes
  }
}
