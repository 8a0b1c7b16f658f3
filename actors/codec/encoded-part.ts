/**
 * Remembers what each object of a large state held when it was encoded, so that incremental.ts can reuse the bytes of
 * unchanged objects. An object's identity does not show that it is unchanged, since user code may have changed it in
 * place. So all of its keys and values are compared, which is still faster than encoding them.
 */

import { Reference } from '../model/address.ts'
import { NativeDate, prototypeHere } from '../util/objects.ts'
import { temporalTypeOf } from '../util/temporal.ts'

/** Flags for what a part has at any depth. */
export const HAS_DATE = 1
export const HAS_OTHER_SPECIAL = 2
/** A negative integer has other bytes in a state with special values than in one without. */
export const HAS_NEGATIVE = 4

/**
 * Each item of a list or object takes three consecutive slots in `Part.slots`: its key (undefined in a list), its plain
 * value or `Part`, and its offset within the part's bytes. So `{ a: 1, b: [] }` has the slots `['a', 1, 1, 'b', Part,
 * 4]`. `VALUE` and `OFFSET` are added to the index of an item's first slot.
 */
export const SLOTS = 3
export const VALUE = 1
export const OFFSET = 2

const PART_HEAP_BYTES = 128
/** The memory of one item: its slots, and an allowance for numbers that V8 allocates on the heap. */
const ITEM_HEAP_BYTES = 32

/**
 * What one list, object or special value held when it was encoded. A finished part never changes, so states share it.
 */
export class Part {
  readonly kind: 'list' | 'object' | 'special'
  readonly source: unknown
  /** One list for all items, to save memory. A special value has only its `stampOf`. */
  readonly slots: readonly unknown[]
  /** In bytes. */
  length = 0
  flags = 0
  /** An estimate of the memory that it and the parts in it take. */
  heapBytes: number

  constructor(kind: Part['kind'], source: unknown, slots: readonly unknown[]) {
    this.kind = kind
    this.source = source
    this.slots = slots
    this.heapBytes = PART_HEAP_BYTES + ITEM_HEAP_BYTES * Math.ceil(slots.length / SLOTS)
  }

  /** Where the item with the first slot `at` begins, which is where the one before it ends. */
  offsetOf(at: number): number {
    return at < this.slots.length ? (this.slots[at + OFFSET] as number) : this.length
  }
}

/** @param kept the value in a slot */
export function isPart(kept: unknown): kept is Part {
  return typeof kept === 'object' && kept !== null
}

export function flagsOf(kept: unknown): number {
  if (isPart(kept)) return kept.flags
  return typeof kept === 'number' && kept < 0 && (kept | 0) === kept ? HAS_NEGATIVE : 0
}

/**
 * Returns a stamp that changes whenever a special value does, such as the time of a date. Returns undefined for a value
 * such as a Map, whose changes only encoding can show.
 */
export function stampOf(value: unknown): number | string | undefined {
  // A special primitive, such as a bigint, and a Temporal value cannot change in place, so any constant is their stamp.
  if (typeof value !== 'object' || value === null) return ''
  if (prototypeHere(value) === NativeDate.prototype) return (value as Date).getTime()
  if (temporalTypeOf(value) !== undefined) return ''
  return value instanceof Reference ? `${value.address} ${value.instance}` : undefined
}

/** Returns whether `value` would be encoded as `kept` was. NaN always counts as changed, since its bits may differ. */
export function isUnchanged(kept: unknown, value: unknown): boolean {
  if (isPart(kept)) return kept.source === value && hasSameContents(kept, value)
  // `===` takes -0 for 0, but the two are encoded differently.
  return kept === value && (kept !== 0 || Object.is(value, 0))
}

function hasSameContents({ kind, source, slots }: Part, value: unknown): boolean {
  if (kind === 'list') return hasSameItems(slots, value as unknown[])
  if (kind === 'object') return hasSameFields(slots, value as object)
  return Object.is(source, value) && slots[0] !== undefined && slots[0] === stampOf(value)
}

function hasSameItems(slots: Part['slots'], items: readonly unknown[]): boolean {
  if (slots.length !== SLOTS * items.length || prototypeHere(items) !== Array.prototype) return false
  for (let index = 0; index < items.length; index++) {
    const kept = slots[SLOTS * index + VALUE]
    const item = items[index]
    // An equal primitive skips the recursive call, which V8 does not inline. A 0 needs the call, as `item` may be -0.
    if ((kept !== item || kept === 0) && !isUnchanged(kept, item)) return false
  }
  return true
}

function hasSameFields(slots: Part['slots'], object: object): boolean {
  if (prototypeHere(object) !== Object.prototype || Object.getOwnPropertySymbols(object).length > 0)
    return false
  // Not `for…in`: after one unusual object, Node 26 optimizes and deoptimizes that loop without end.
  const keys = Object.keys(object)
  if (slots.length !== SLOTS * keys.length) return false
  const values = Object.values(object)
  for (let index = 0, at = 0; index < keys.length; index++, at += SLOTS) {
    const kept = slots[at + VALUE]
    const item = values[index]
    if (slots[at] !== keys[index]) return false
    if ((kept !== item || kept === 0) && !isUnchanged(kept, item)) return false
  }
  return true
}
