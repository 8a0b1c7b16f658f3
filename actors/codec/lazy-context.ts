/**
 * Decodes a large state for code that reads little of it. The large fields of its context are left out of the bytes, and are built from
 * their parts (encoded-part.ts) when they are first read.
 *
 * Invariant: the result equals that of decoding all bytes, and shares no object with the state.
 */

import { NativeDate } from '../util/objects.ts'
import { encodedLength } from './codec.ts'
import { flagsOf, HAS_OTHER_SPECIAL, isPart, type Part, SLOTS, VALUE } from './encoded-part.ts'
import type { Encoding } from './incremental.ts'
import { sharedPathsOf } from './shared-objects.ts'

/** Smaller fields are built as fast as a getter is defined. */
const LAZY_BYTES_MIN = 512
const NULL = Uint8Array.of(0xc0)

/**
 * Decodes a snapshot, with getters in place of the large fields of its context. The encoded state is either a list
 * whose second item is the context, or an object with the field `context`.
 */
export function decodeLazily<Snapshot extends { readonly context: unknown }>(
  { bytes, root }: Encoding,
  decode: (bytes: Uint8Array) => Snapshot,
): Snapshot {
  if (root === undefined) return decode(bytes)
  // A part has `SLOTS` slots for each item. `contextSlot` is the first slot of the context, and `start` is the position
  // in `bytes` at which the context's value begins.
  const contextSlot =
    root.kind === 'list' ? SLOTS : root.slots.findIndex((key, at) => at % SLOTS === 0 && key === 'context')
  const context = root.slots[contextSlot + VALUE]
  if (!isPart(context) || context.kind !== 'object') return decode(bytes)
  // Only the whole decoding restores the objects that several fields share.
  if (sharedPathsOf(context.source) !== undefined) return decode(bytes)
  const start = bytes.length - root.length + root.offsetOf(contextSlot + SLOTS) - context.length
  // `chunks` collects the bytes, with null in place of each large field's value. `omitted` has the slots of those
  // fields.
  const chunks: Uint8Array[] = []
  const omitted: number[] = []
  let from = 0
  for (let at = 0; at < context.slots.length; at += SLOTS) {
    // `copyOf` builds no special values other than dates, so a field with any other is decoded. Such a value may be a
    // reference to a child, which only the actor's logic can restore.
    if (!isLarge(context, at) || (flagsOf(context.slots[at + VALUE]) & HAS_OTHER_SPECIAL) !== 0) continue
    chunks.push(bytes.subarray(from, start + context.offsetOf(at) + encodedLength(context.slots[at])), NULL)
    omitted.push(at)
    from = start + context.offsetOf(at + SLOTS)
  }
  if (omitted.length === 0) return decode(bytes)
  const snapshot = decode(Buffer.concat([...chunks, bytes.subarray(from)]))
  for (const at of omitted) setField(snapshot.context as Record<string, unknown>, context, at)
  return snapshot
}

function isLarge(part: Part, at: number): boolean {
  return part.offsetOf(at + SLOTS) - part.offsetOf(at) >= LAZY_BYTES_MIN
}

function setField(object: Record<string, unknown>, part: Part, at: number): void {
  const key = part.slots[at] as string
  const kept = part.slots[at + VALUE]
  if (isPart(kept) && isLarge(part, at)) Object.defineProperty(object, key, lazyField(kept))
  else object[key] = copyOf(kept)
}

function lazyField(part: Part): PropertyDescriptor {
  let known: { readonly value: unknown } | undefined
  return {
    enumerable: true,
    configurable: true,
    get() {
      known ??= { value: copyOf(part) }
      return known.value
    },
    set(value: unknown) {
      known = { value }
    },
  }
}

/** Builds a new value from what a slot holds. The value must have no special parts other than dates. */
function copyOf(kept: unknown): unknown {
  if (!isPart(kept)) return kept
  const { kind, slots } = kept
  // The only slot of a date's part holds its time.
  if (kind === 'special') return new NativeDate(slots[0] as number)
  if (kind === 'list') {
    const items = new Array<unknown>(slots.length / SLOTS)
    for (let index = 0; index < items.length; index++) items[index] = copyOf(slots[SLOTS * index + VALUE])
    return items
  }
  const object = {}
  for (let at = 0; at < slots.length; at += SLOTS) setField(object, kept, at)
  return object
}
