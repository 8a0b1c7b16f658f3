/** Loads actors whose code is not registered, from their records and the journal's index. */

import { joined } from '#actors/codec/split-bytes.ts'
import { limits } from '#actors/limits/limits.ts'
import { typeOf } from '#actors/model/address.ts'
import { type Attributes, storedAttributes } from '#actors/model/attributes.ts'
import type { Behavior } from '#actors/model/definition.ts'
import type { ActorLogic } from '#actors/model/logic.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import type { Journal, ListedActor } from '#actors/ports/journal.ts'
import { endedSnapshot, readerOf, runDeterministically } from '#machines/index.ts'
import { type ActorInstance, revive } from '../actor-instance.ts'
import type { Bindings } from '../bindings.ts'

/**
 * Makes an instance whose logic leaves the state encoded. It can be read, and can take the commands that do not reach
 * its logic: all that an ended actor gets, and operations that change only the record.
 * @param bindings for the options of the type's newest definition, and the selectors of the actor's version
 * @param indexed the value and tags of a record that is not the present one
 */
export function withoutCode(
  record: ActorRecord,
  journal: Journal,
  bindings?: Bindings,
  indexed: Partial<ListedActor> | undefined = journal.listed(record.address),
): ActorInstance {
  const { value, tags = [] } = indexed ?? {}
  const { address, version, generation, status } = record
  const state = joined(record.state)
  const refuse = (): never => {
    throw new Error(`the code of ${typeOf(address)}@${version} is not registered`)
  }
  const logic: ActorLogic = {
    initial: refuse,
    step: refuse,
    canonical: refuse,
    status: () => status,
    encode: () => state,
    decode: () => state,
    snapshot: () => endedSnapshot(state, { value, status, tags: new Set(tags) }),
    source: () => undefined,
    reader: readerOf(state),
  }
  const type = typeOf(address)
  const newest = bindings?.has(type) ? bindings.current(type) : { snapshotEvery: limits.snapshotEvery }
  const own = bindings?.all.find(one => one.type === type && one.version === version)
  const behavior = { ...newest, ...(own && { selectors: own.selectors }), type, version, logic } as Behavior
  // A further entry, such as a late event, replaces the actor's row in the index. So the attributes that a backfill has
  // given the actor, or would still give it, must go into that row too.
  const indexedAttributes = () => {
    const gained = {
      ...indexed?.attributes,
      ...(own && endedAttributes(record, logic, own, journal.format)),
      ...record.attributes,
    }
    return Object.keys(gained).length > 0 ? gained : undefined
  }
  return revive(record, { behavior, logic, generation, hasNoCode: true, indexedAttributes })
}

/** Computes the attributes of an ended actor with the present code of its version, if that is possible. */
function endedAttributes(
  record: ActorRecord,
  logic: ActorLogic,
  { attributes }: Behavior,
  format: number,
): Attributes | undefined {
  if (attributes === undefined || record.status === 'active' || record.child !== undefined) return undefined
  try {
    const computed = runDeterministically({ at: record.at, seed: 0 }, () =>
      attributes.of(logic.snapshot(undefined)),
    )
    return storedAttributes(computed, limits, format)
  } catch {
    // The late event must not fail for this. The backfill logs the error.
    return undefined
  }
}
