/**
 * Encodes the children of a machine's snapshot. A machine with hundreds of children is encoded after every step, so the
 * bytes are cached with the object that holds them, which does not change after the step.
 */
import { plainWriter } from '../../../actors/codec/codec.js'
import type { ChildReference } from './references.js'
import type { OpenSnapshot } from './types.js'

type Children = OpenSnapshot['children']
export type StoredChild = readonly [id: string, src: string | undefined, instance?: string]

/** Below this number, encoding is faster than the cache. */
const CACHED_CHILDREN_MIN = 64
/** Nesting levels of a child's entry. */
const LEVELS = 2

export interface EncodedChildren {
  readonly count: number
  /** The encoded children without the header of the list. */
  readonly items: Buffer
}

interface Origin {
  readonly before: Children
  readonly added: readonly string[]
}

const cache = new WeakMap<Children, EncodedChildren>()
const origins = new WeakMap<Children, Origin>()
const writer = plainWriter()

/** Records that `children` are those of `before` followed by `added`. */
export function recordAdded(children: Children, before: Children, added: readonly string[]): void {
  if (cache.has(before)) origins.set(children, { before, added })
}

export function storedChild(id: string, { src, instance }: ChildReference): StoredChild {
  return instance === undefined ? [id, src] : [id, src, instance]
}

/** Undefined for few children, and for ids that are not plain strings. */
export function encodeManyChildren(children: Children): EncodedChildren | undefined {
  const known = cache.get(children)
  if (known !== undefined) return known
  const origin = origins.get(children)
  const before = origin && cache.get(origin.before)
  const ids = before === undefined ? Object.keys(children) : origin!.added
  const count = ids.length + (before?.count ?? 0)
  if (count < CACHED_CHILDREN_MIN) return undefined
  const items = itemsOf(children, ids, before?.items)
  if (items === undefined) return undefined
  const made = { count, items }
  cache.set(children, made)
  origins.delete(children)
  return made
}

function itemsOf(children: Children, ids: readonly string[], before: Buffer | undefined): Buffer | undefined {
  try {
    if (before !== undefined) writer.writeBytes(before)
    for (const id of ids)
      if (!writer.write(storedChild(id, children[id] as ChildReference), LEVELS, false)) return undefined
    return writer.since(0)
  } finally {
    writer.truncate(0)
  }
}
