/**
 * Hashes that keep idempotency keys unique where journal positions repeat: after a restore, and in another
 * store. Each task of an activity has a hash of the store's identity, the activity's name and the input. An
 * invocation keeps the hashes of its tasks in one string.
 *
 * The entry records them too, so a replay does not need the store's identity, and gives a call the same key
 * even if changed code computes another input.
 */

import { listStart, sha256Of, sha256OfList } from '#actors/codec/digest.ts'
import { codeAt } from '#actors/codec/plain-writer.ts'
import type { Invocation } from '#actors/model/record.ts'
import { BoundedMap } from '#actors/util/bounded-map.ts'
import { inDecimal } from '#actors/util/number-text.ts'
import { itemsOf } from '#actors/util/shared-list.ts'

/** The length of one hash in base64url. */
export const HASH_CHARS = 8
/** Added to a hash, so that it has 15 digits and equals no index of a task. */
const NUMBER_MIN = 1e14
const BASE64URL = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_'
/** The value of each digit, by its character code. */
const DIGITS = Int8Array.from({ length: 128 }, (_, code) => BASE64URL.indexOf(String.fromCharCode(code)))

/**
 * The prefix of the identity of a store that was created with format 10 or later. Such a store has **stable keys**,
 * which depend on less that a restore can change (key-seeds.ts). The rules belong to the store and not to the release,
 * so that every release gives the lost work of a backup its former keys.
 */
const STABLE_KEYS = 'k2-'

/** The identity of a store that is being created. */
export function newStoreId(unique: string): string {
  return STABLE_KEYS + unique
}

export function hasStableKeys(storeId: string | undefined): boolean {
  return storeId?.startsWith(STABLE_KEYS) === true
}

/** Returns the hashes of an invocation's tasks as one string. Within an invocation, no two are equal. */
export function keyHashesOf(store: string, { src, tasks }: Invocation): string {
  // The prefix is not hashed, so the test runtime has its former keys wherever the rules are the same.
  const storeId = hasStableKeys(store) ? store.slice(STABLE_KEYS.length) : store
  const items = itemsOf(tasks)
  if (items.length === 1) return sha256OfList(startOf(storeId, src), items[0]?.input).slice(0, HASH_CHARS)
  const hashes = new Set<string>()
  // Each task adds one hash to the set. If the set has that hash already, the next value of `collisions` is tried.
  for (const [index, { input }] of items.entries())
    for (let collisions = 0; hashes.size <= index; collisions++)
      hashes.add(shortHash([storeId, src, index, collisions, input]))
  return [...hashes].join('')
}

const NAMES_MAX = 256
const starts = new BoundedMap<string, { readonly storeId: string; readonly bytes: Uint8Array }>(NAMES_MAX)

/**
 * Returns the encoded items that are hashed before the input of an activity's only task. The two zeros are `index` and
 * `collisions`, as in `keyHashesOf`.
 */
function startOf(storeId: string, src: string): Uint8Array {
  const known = starts.get(src)
  if (known?.storeId === storeId) return known.bytes
  return starts.keep(src, { storeId, bytes: listStart([storeId, src, 0, 0]) }).bytes
}

export function shortHash(parts: readonly unknown[]): string {
  return sha256Of(parts, 'base64url').slice(0, HASH_CHARS)
}

/** The last number of a task's key: its hash, or in an invocation without hashes its index. */
export function keyNumberOf({ keyHashes }: Invocation, index: number): string {
  return keyHashes === undefined ? `${index}` : numberOfHash(keyHashes, index * HASH_CHARS)
}

/** The hash that begins at `from`, as 15 decimal digits. */
export function numberOfHash(hash: string, from = 0): string {
  let number = 0
  for (let at = from; at < from + HASH_CHARS; at++)
    number = number * BASE64URL.length + DIGITS[codeAt(hash, at)]!
  return inDecimal(NUMBER_MIN + number)
}
