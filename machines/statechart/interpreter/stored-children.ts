/**
 * The children of a machine that has many. Their bytes are cached with the object that holds them, which does not change
 * after its step. The compiled executor keeps them as `ManyChildren`, which a step neither copies nor encodes.
 */

import { plainWriter } from '../../../actors/codec/codec.js'
import { required } from '../../../actors/util/invariant.js'
import { setOwn } from '../../../actors/util/objects.js'
import { VersionedMap } from '../../../actors/util/versioned-map.js'
import type { ChildReference } from './references.js'
import type { OpenSnapshot } from './types.js'

type Children = OpenSnapshot['children']
export type StoredChild = readonly [id: string, src: string | undefined, instance?: string]

/** Below this number, copying and encoding are faster. Digests depend on it. */
const MANY_CHILDREN_MIN = 64
/** Nesting levels of a child's entry. */
const LEVELS = 2
const PLAIN = 'many children have plain ids'

export interface EncodedChildren {
  readonly count: number
  /** The encoded children without the header of the list. */
  readonly items: Buffer
}

const cache = new WeakMap<Children, EncodedChildren>()
const writer = plainWriter()

export function storedChild(id: string, { src, instance }: ChildReference): StoredChild {
  return instance === undefined ? [id, src] : [id, src, instance]
}

/** Undefined for few children, and for ids that are not plain strings. */
export function encodeManyChildren(children: Children): EncodedChildren | undefined {
  const known = cache.get(children)
  if (known !== undefined) return known
  const ids = Object.keys(children)
  const items = ids.length < MANY_CHILDREN_MIN ? undefined : itemsOf(ids, id => children[id])
  if (items === undefined) return undefined
  const made = { count: ids.length, items }
  cache.set(children, made)
  return made
}

function itemsOf(ids: readonly string[], childOf: (id: string, at: number) => unknown): Buffer | undefined {
  try {
    for (let at = 0; at < ids.length; at++) if (!writeChild(ids[at]!, childOf(ids[at]!, at))) return undefined
    return writer.since(0)
  } finally {
    writer.truncate(0)
  }
}

function encodeGroup(children: readonly unknown[], ids: readonly string[]): Buffer {
  return required(
    itemsOf(ids, (_, at) => children[at]),
    PLAIN,
  )
}

function writeChild(id: string, child: unknown): boolean {
  return writer.write(storedChild(id, child as ChildReference), LEVELS, false)
}

/** Children by id, in the form of a step or of a snapshot. */
export type AnyChildren = Children | VersionedMap<string, unknown>

export function childIn(children: AnyChildren, id: string): unknown {
  return children instanceof VersionedMap ? children.get(id) : children[id]
}

export function hasChildIn(children: AnyChildren, id: string): boolean {
  return children instanceof VersionedMap ? children.has(id) : Object.hasOwn(children, id)
}

export function childrenObject(children: AnyChildren): Children {
  if (!(children instanceof VersionedMap)) return children
  const object: Children = {}
  for (const id of children.keys()) setOwn(object, id, children.get(id))
  return object
}

/** Sums over all children. */
interface Totals {
  bytes: number
  hash: number
  /** Ids that begin with a digit. An object may list those before the others. */
  numbered: number
}

export class ManyChildren {
  readonly byId: VersionedMap<string, unknown>
  readonly #totals: Totals
  #object: Children | undefined
  #encoded: EncodedChildren | undefined

  private constructor(byId: VersionedMap<string, unknown>, totals: Totals) {
    this.byId = byId
    this.#totals = totals
  }

  /** Undefined for few children, and for ids that are not plain strings. */
  static of(children: Children): ManyChildren | undefined {
    if (!areMany(children)) return undefined
    const ids = Object.keys(children)
    const totals = { bytes: 0, hash: 0, numbered: 0 }
    if (!ids.every(id => count(totals, id, children[id], 1))) return undefined
    const byId = VersionedMap.of(Object.values(children), (_, index) => ids[index]!)
    return new ManyChildren(byId, totals)
  }

  /** Undefined as for `of`. @param changed the ids in which `byId` differs from these children */
  changedTo(byId: VersionedMap<string, unknown>, changed: Iterable<string>): ManyChildren | undefined {
    if (byId.size < MANY_CHILDREN_MIN) return undefined
    const totals = { ...this.#totals }
    for (const id of changed) {
      if (this.byId.has(id)) count(totals, id, this.byId.get(id), -1)
      if (byId.has(id) && !count(totals, id, byId.get(id), 1)) return undefined
    }
    return new ManyChildren(byId, totals)
  }

  /** The length of `encoded.items`. */
  get bytes(): number {
    return this.#totals.bytes
  }

  get hash(): number {
    return this.#totals.hash
  }

  get object(): Children {
    this.#object ??= childrenObject(this.byId)
    return this.#object
  }

  get encoded(): EncodedChildren {
    if (this.#encoded === undefined) {
      const { byId } = this
      const items =
        this.#totals.numbered > 0
          ? required(
              itemsOf(Object.keys(this.object), id => byId.get(id)),
              PLAIN,
            )
          : Buffer.concat(byId.mapGroups(encodeGroup))
      this.#encoded = { count: byId.size, items }
    }
    return this.#encoded
  }
}

/** Adds a child to the totals, or subtracts it. Returns false if it is not plain. */
function count(totals: Totals, id: string, child: unknown, sign: 1 | -1): boolean {
  try {
    if (!writeChild(id, child)) return false
    totals.bytes += sign * writer.length
  } finally {
    writer.truncate(0)
  }
  totals.hash = (totals.hash + sign * childHash(id, child)) | 0
  if (/^\d/.test(id)) totals.numbered += sign
  return true
}

function areMany(children: Children): boolean {
  let found = 0
  for (const _ in children) if (++found === MANY_CHILDREN_MIN) return true
  return false
}

const MANY = Symbol('perdure.children')
const CHILDREN_GETTER: PropertyDescriptor & ThisType<{ readonly [MANY]: ManyChildren }> = {
  enumerable: true,
  get() {
    return this[MANY].object
  },
}

/** For a snapshot that is not shared yet. Its `children` are built when they are first read. */
export function setManyChildren(snapshot: OpenSnapshot, children: ManyChildren): void {
  Object.defineProperty(snapshot, MANY, { value: children })
  Object.defineProperty(snapshot, 'children', CHILDREN_GETTER)
}

export function manyChildrenOf(snapshot: Pick<OpenSnapshot, 'children'>): ManyChildren | undefined {
  return (snapshot as { readonly [MANY]?: ManyChildren })[MANY]
}

/** Stands for many children in a digest: their number, and the sum of their hashes. Undefined for few. */
export function childrenSummary(snapshot: OpenSnapshot): readonly [count: number, hash: number] | undefined {
  const many = manyChildrenOf(snapshot)
  if (many !== undefined) return [many.byId.size, many.hash]
  if (!areMany(snapshot.children)) return undefined
  const entries = Object.entries(snapshot.children)
  return [entries.length, entries.reduce((sum, [id, child]) => (sum + childHash(id, child)) | 0, 0)]
}

/** FNV-1a of id and source. */
function childHash(id: string, child: unknown): number {
  const text = `${id}/${(child as ChildReference).src}`
  let hash = 0x811c9dc5
  for (let index = 0; index < text.length; index++)
    hash = Math.imul(hash ^ text.charCodeAt(index), 0x01000193)
  return hash ^ (hash >>> 15)
}
