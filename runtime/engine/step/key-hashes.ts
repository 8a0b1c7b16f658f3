/**
 * The hashes that make idempotency keys differ where positions do not: after a restore, and in another store. Each task of an activity
 * has one, of the store's identity, the activity's name and the input. An invocation holds those of its tasks in one string.
 *
 * The entry holds them too. So a replay needs no identity, and gives a call its key also if changed code computes another input.
 */

import { digest } from '../../../actors/codec/digest.js'
import { FORMAT_OF } from '../../../actors/model/formats.js'
import type { Invocation } from '../../../actors/model/record.js'
import { itemsOf } from '../../../actors/util/shared-list.js'
import type { Draft } from './draft.js'

const HASH_BYTES = 6
/** In base64. */
const HASH_CHARS = 8
/** Added to a hash, so that it has 15 digits and equals no index of a task. */
const NUMBER_MIN = 1e14

/** Gives a new invocation of an activity its hashes, if the step may store them. Call it before the invocation is put into the draft. */
export function withKeyHashes(draft: Draft, invocation: Invocation): Invocation {
  const { storeId, recordedKeyHashes: recorded, keyHashes: before } = draft
  const length = invocation.tasks.length * HASH_CHARS
  if (length === 0 || (storeId ?? recorded) === undefined || !draft.mayUse(FORMAT_OF.storedKeys))
    return invocation
  const replayed = recorded?.slice(before.length, before.length + length)
  // Changed code may start more tasks than the entry has hashes for.
  const keyHashes = replayed?.length === length ? replayed : hashesOf(storeId ?? recorded!, invocation)
  draft.keyHashes += keyHashes
  draft.addSize(keyHashes)
  return { keyHashes, ...invocation }
}

function hashesOf(storeId: string, { src, tasks }: Invocation): string {
  const hashes = new Set<string>()
  for (const [index, { input }] of itemsOf(tasks).entries())
    for (let collisions = 0; hashes.size <= index; collisions++)
      hashes.add(digest([storeId, src, index, collisions, input]).slice(0, HASH_BYTES * 2))
  return Buffer.from([...hashes].join(''), 'hex').toString('base64url')
}

/** The last number of a task's key: its hash, or in an invocation without hashes its index. */
export function keyNumberOf({ keyHashes }: Invocation, index: number): number {
  if (keyHashes === undefined) return index
  const hash = keyHashes.slice(index * HASH_CHARS, (index + 1) * HASH_CHARS)
  return NUMBER_MIN + Buffer.from(hash, 'base64url').readUIntBE(0, HASH_BYTES)
}
