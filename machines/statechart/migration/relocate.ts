/** Rewrites the references in a machine's stored state, for a copy at another address or with restarted children. */

import { encode } from '#actors/codec/codec.ts'
import { type Address, childAddress, type InstanceId, Reference } from '#actors/model/address.ts'
import { defined } from '#actors/util/defined.ts'
import { replaceReferences } from '../interpreter/references.ts'
import { readStored } from '../interpreter/stored-state.ts'

export interface Relocation {
  readonly from: Address
  readonly to: Address
  /** The new instance of each restarted child, by its id. */
  readonly instances: ReadonlyMap<string, InstanceId>
}

export interface Relocated {
  readonly state: Uint8Array
  /** Rewrites the references in another value of the same actor. */
  relocate<Value>(value: Value): Value
}

export function relocateMachine(state: Uint8Array, { from, to, instances }: Relocation): Relocated {
  const { value, context, rest } = readStored(state)
  // The stored instance of each child, and its new instance if the child is restarted, by the child's old address.
  const restarted = new Map(
    rest.children?.map(([id, , before]) => [childAddress(from, id), { before, after: instances.get(id) }]),
  )
  // References to the actor and to its descendants get the new address. Undefined leaves any other value as it is.
  const moved = (found: object): Reference | undefined => {
    if (!(found instanceof Reference)) return undefined
    const { address, instance } = found
    if (address === from) return new Reference(to)
    if (!address.startsWith(`${from}/`)) return undefined
    const child = restarted.get(address)
    // A reference to the instance that is restarted follows it. A reference to an earlier child with this id does not.
    const renewed = instance !== undefined && child?.before === instance ? child.after : undefined
    return new Reference(to + address.slice(from.length), renewed ?? instance)
  }
  const relocate = <Value>(given: Value): Value => replaceReferences(given, moved)
  const children = rest.children?.map(([id, src, instance]) =>
    instance === undefined ? [id, src] : [id, src, instances.get(id) ?? instance],
  )
  // `home` is the actor's own address. The third part of a stored state is left out if it is empty.
  const others = { ...rest, ...(children && { children }), ...(rest.home !== undefined && { home: to }) }
  const parts = Object.keys(others).length === 0 ? [value, context] : [value, context, others]
  return { state: encode(relocate(parts)), relocate }
}

/** The stored state of a machine, with the context of another of its states. */
export function machineWithContextOf(state: Uint8Array, other: Uint8Array): Uint8Array {
  const { value, rest: own } = readStored(state)
  const { context, rest: ofOther } = readStored(other)
  // The paths of shared objects belong to the context.
  const rest = defined({ ...own, shared: ofOther.shared })
  return encode(Object.keys(rest).length === 0 ? [value, context] : [value, context, rest])
}
