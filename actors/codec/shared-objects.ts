/**
 * Keeps the objects that occur several times in a context shared when that context is stored and loaded again.
 *
 * The encoding is a tree, so it has one copy for each occurrence. Suppose `selected` is the first of a cart's `items`:
 * 1. After a step, `noteSharedObjects` finds the paths `['items', 0]` and `['selected']`.
 * 2. The logic stores the result of `sharedPathsOf` beside the context. A context without shared objects adds nothing.
 * 3. After decoding, `restoreSharedObjects` puts the object of the first path in the place of the second.
 *
 * Invariant: restoring changes no value. An edit or a migration may carry the paths over to another context, so a path
 * is skipped unless it leads to an equal value.
 */
import { Reference } from '../model/address.ts'
import { FORMAT_OF } from '../model/formats.ts'
import { prototypeHere, setOwn, withoutInherited } from '../util/objects.ts'
import { sharedByCopies } from '../util/other-copies.ts'
import { isOpaque } from './classes.ts'
import { encode } from './codec.ts'

/** The name of a field, or an index into the `itemsOf` an array, a Set or a Map. */
type Key = string | number
type Path = readonly Key[]

/** For each shared object, the paths at which it occurs. */
export type SharedPaths = readonly (readonly Path[])[]

const pathsByContext = sharedByCopies('sharedPaths', new WeakMap<object, SharedPaths>())

/** The search ends at these bounds, beyond which the encoding refuses a context anyway. */
const DEPTH_MAX = 1_000
const ITEMS_MAX = 4 * 1024 * 1024

/** Call this with the context that a step has made, before that context is encoded. */
export function noteSharedObjects(context: unknown, format: number): void {
  if (!isObject(context)) return
  const paths = format >= FORMAT_OF.sharedObjects ? findSharedPaths(context) : undefined
  if (paths === undefined) pathsByContext.delete(context)
  else pathsByContext.set(context, paths)
}

/**
 * Whether a context that was changed only by assigning its fields, as a machine's is, needs `noteSharedObjects`. If it
 * had no shared objects before, it has none as long as no field has got an object.
 */
export function mayShareObjects(context: unknown, before: unknown): boolean {
  if (context === before) return false
  if (!isObject(context) || !isObject(before) || pathsByContext.has(before)) return true
  const fields = withoutInherited(context)
  for (const name in fields)
    if (typeof fields[name] === 'object' && fields[name] !== Reflect.get(before, name)) return true
  return false
}

/** Returns undefined if no object occurs twice. */
export function findSharedPaths(context: unknown): SharedPaths | undefined {
  if (!isObject(context)) return undefined
  // A getter in the context may begin another search, which then finds no spare list.
  const seen = spareList ?? new SeenObjects()
  spareList = undefined
  const isRepeated = hasRepeat(context, seen, 0)
  seen.clear()
  spareList = seen
  return isRepeated ? findPaths(context) : undefined
}

/** Returns the paths to store beside a context, or undefined if it has no shared objects. */
export function sharedPathsOf(context: unknown): SharedPaths | undefined {
  return pathsByContext.get(context as object)
}

/** Gives a context that was made from another one outside of a step the paths of that other one. */
export function inheritSharedPaths(context: unknown, from: unknown): void {
  const paths = sharedPathsOf(from)
  if (paths !== undefined && isObject(context)) pathsByContext.set(context, paths)
}

/** A reference to an actor is left out, because the logic that holds it restores its identity. */
function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !(value instanceof Reference)
}

/** Returns the items of a collection, and undefined for any other object. A Map has its keys and values in turn. */
function itemsOf(value: object): unknown[] | undefined {
  const prototype = prototypeHere(value)
  if (prototype === Array.prototype) return value as unknown[]
  if (prototype === Set.prototype) return [...(value as Set<unknown>)]
  return prototype === Map.prototype ? [...(value as Map<unknown, unknown>)].flat() : undefined
}

/** Other objects, such as errors and instances of classes, can be shared, but their insides are not searched. */
function hasFields(value: object): boolean {
  const prototype = prototypeHere(value)
  return prototype === Object.prototype || (prototype === null && !isOpaque(value))
}

/** Most contexts have fewer objects than this, and a list of that length is searched faster than a `Set` is built. */
const LISTED_OBJECTS_MAX = 48

/** A set of objects that can be used again, and allocates nothing while it is small. */
class SeenObjects {
  size = 0
  readonly #first = Array.from<object | undefined>({ length: LISTED_OBJECTS_MAX })
  #all: Set<object | undefined> | undefined

  /** Returns false if the set has the object already. */
  add(value: object): boolean {
    if (this.size < LISTED_OBJECTS_MAX) {
      for (let index = 0; index < this.size; index++) if (this.#first[index] === value) return false
      this.#first[this.size++] = value
      return true
    }
    this.#all ??= new Set(this.#first)
    const sizeBefore = this.size
    this.size = this.#all.add(value).size
    return this.size > sizeBefore
  }

  clear(): void {
    for (let index = Math.min(this.size, LISTED_OBJECTS_MAX); index > 0;) this.#first[--index] = undefined
    this.#all = undefined
    this.size = 0
  }
}

let spareList: SeenObjects | undefined

/** Every step runs this search, so it keeps no paths. */
function hasRepeat(value: unknown, seen: SeenObjects, depth: number): boolean {
  if (typeof value !== 'object' || value === null) return false
  const isOrdinary = hasFields(value)
  // `isObject` is slow, so it is asked only about an object that occurs twice.
  if (!seen.add(value)) return isObject(value)
  const items = isOrdinary ? undefined : itemsOf(value)
  if (isBeyondBounds(depth, seen.size + (items?.length ?? 0))) return false
  if (isOrdinary) {
    const fields = withoutInherited(value)
    for (const name in fields) if (hasRepeat(fields[name], seen, depth + 1)) return true
  } else if (items !== undefined) {
    for (let index = 0; index < items.length; index++)
      if (hasRepeat(items[index], seen, depth + 1)) return true
  }
  return false
}

function isBeyondBounds(depth: number, items: number): boolean {
  return depth > DEPTH_MAX || items > ITEMS_MAX
}

/** Where an object occurs. The context itself has no place. */
interface Place {
  readonly parent: Place | undefined
  readonly key: Key
}

function findPaths(context: object): SharedPaths {
  const firstPlaces = new Map<object, Place | undefined>()
  const paths = new Map<object, Path[]>()
  const visit = (value: object, place: Place | undefined, depth: number): void => {
    if (firstPlaces.has(value)) {
      paths.getOrInsertComputed(value, () => [pathTo(firstPlaces.get(value))]).push(pathTo(place))
      return
    }
    firstPlaces.set(value, place)
    const items = itemsOf(value)
    if (isBeyondBounds(depth, firstPlaces.size + (items?.length ?? 0))) return
    for (const [key, part] of items?.entries() ?? (hasFields(value) ? Object.entries(value) : []))
      if (isObject(part)) visit(part, { parent: place, key }, depth + 1)
  }
  visit(context, undefined, 0)
  return [...paths.values()]
}

function pathTo(place: Place | undefined): Path {
  return place === undefined ? [] : [...pathTo(place.parent), place.key]
}

/** Changes a context that was just decoded, so that each of its shared objects exists only once again. */
export function restoreSharedObjects(context: unknown, stored: SharedPaths | undefined): void {
  if (stored === undefined || !isObject(context)) return
  // The items of a Set or a Map cannot be replaced in place, so those collections are refilled at the end.
  const collections = new Map<object, unknown[] | undefined>()
  const slotsOf = (value: unknown): object | undefined => {
    if (!isObject(value)) return undefined
    return hasFields(value) ? value : collections.getOrInsertComputed(value, itemsOf)
  }
  const partOf = (value: unknown, key: Key): unknown => {
    const slots = slotsOf(value)
    return slots !== undefined && Object.hasOwn(slots, key) ? Reflect.get(slots, key) : undefined
  }
  const restored: Path[][] = []
  for (const [first = [], ...others] of stored) {
    const shared = first.reduce<unknown>(partOf, context)
    if (!isObject(shared)) continue
    const bytes = encode(shared)
    const equal = others.filter(
      path => Buffer.compare(encode(path.reduce<unknown>(partOf, context)), bytes) === 0,
    )
    for (const path of equal)
      setOwn(slotsOf(path.slice(0, -1).reduce<unknown>(partOf, context))!, String(path.at(-1)), shared)
    if (equal.length > 0) restored.push([first, ...equal])
  }
  for (const [collection, items] of collections) if (items !== undefined) refill(collection, items)
  if (restored.length > 0) pathsByContext.set(context, restored)
}

function refill(collection: object, items: readonly unknown[]): void {
  if (collection instanceof Set) {
    collection.clear()
    for (const item of items) collection.add(item)
  } else if (collection instanceof Map) {
    collection.clear()
    for (let index = 0; index < items.length; index += 2) collection.set(items[index], items[index + 1])
  }
}
