/** Loads actors whose code is not registered, from their records and the journal's index. */

import { joined } from '#actors/codec/split-bytes.ts'
import { limits } from '#actors/limits/limits.ts'
import { typeOf } from '#actors/model/address.ts'
import type { Behavior } from '#actors/model/definition.ts'
import type { ActorLogic } from '#actors/model/logic.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import type { Journal, ListedActor } from '#actors/ports/journal.ts'
import { endedSnapshot, readerOf } from '#machines/index.ts'
import { type ActorInstance, revive } from '../actor-instance.ts'
import type { Bindings } from '../bindings.ts'

/**
 * Makes an instance whose logic leaves the state encoded. It can be read, and can take the commands that do not reach
 * its logic: all that an ended actor gets, and operations that change only the record.
 * @param bindings for the options of the newest definition, and the selectors and attributes of the actor's version
 * @param indexed the value and tags of a record that is not the present one
 */
export function withoutCode(
  record: ActorRecord,
  journal: Journal,
  bindings?: Bindings,
  indexed: Partial<ListedActor> | undefined = journal.listed(record.address),
): ActorInstance {
  const { value, tags = [], attributes } = indexed ?? {}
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
  const ofOwnVersion = { ...(own && { selectors: own.selectors }), attributes: own?.attributes }
  const behavior = { ...newest, ...ofOwnVersion, type, version, logic } as Behavior
  return revive(record, { behavior, logic, generation, hasNoCode: true, indexedAttributes: attributes })
}
