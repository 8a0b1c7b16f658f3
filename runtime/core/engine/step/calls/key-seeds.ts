/**
 * Makes idempotency keys that survive a restore from a backup.
 *
 * Suppose an order has charged a card, the store is restored to before the order, and the shop sends the order again.
 * The charge must get the same key, but the order now has other positions in the journal. So keys derive from a
 * **seed** in the actor's record, and from the number of its calls with the same name and input. The store's identity
 * and the call's input are in the key hash (key-hashes.ts).
 *
 * Where the seed comes from:
 * - If the caller has given the start an id of its own, from that id.
 * - For children and started actors, from the call that starts them.
 * - For any other workflow or machine, from its address, its input and the last removal of an actor of its type. An
 *   address becomes free only by a removal, so the next actor there has another seed. In a store without stable keys,
 *   such a workflow gets a seed from its position, and a machine gets none.
 *
 * An idempotency key has the form `address:count.prefixNumber.taskNumber`. This file makes the **prefix**, which is the
 * first two numbers. The last number is the task's key hash, which also covers the activity's name. Without a prefix,
 * the first two numbers are the call's position: the actor's `incarnation` and the invocation's `epoch`.
 *
 * `decisions.prefixHash(hash)` returns the hash unchanged, and records it in the step's entry. In a replay it returns
 * the recorded hash instead, so that changed code cannot change a key.
 *
 * Invariant: under one seed, the count of a name and input only grows, also across `continueAsNew`, upgrades and
 * retries. The exception is `uncountCall`. A reset removes the seed.
 */

import { sha256Of } from '#actors/codec/digest.ts'
import type { StartCommand } from '#actors/model/command.ts'
import { isTickStartId, originOf } from '#actors/model/command-id.ts'
import type { InlineCall } from '#actors/model/logic.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import type { ActorRecord, Invocation } from '#actors/model/record.ts'
import { withLast } from '#actors/util/appended.ts'
import { itemsOf } from '#actors/util/shared-list.ts'
import { arrayOf, plainConstructor } from '#actors/util/short-lived.ts'
import { isWorkflow } from '../actor-instance.ts'
import type { Draft } from '../draft.ts'
import type { Writable } from '../step-result.ts'
import { HASH_CHARS, hasStableKeys, newStoreId, numberOfHash, shortHash } from './key-hashes.ts'

const SEED_CHARS = 16
/** Inline steps can have any number of names. After that many, the counts begin again under a new seed. */
const NAMES_MAX = 64
/**
 * The calls of one name are counted in blocks of this size. The record has only the input hashes of the latest block.
 */
const BLOCK_CALLS = 256

export const TEST_STORE = newStoreId('test')
/**
 * The ids that the test runtime and `perdure/client` generate. They have no mark, so `originOf` takes them for a
 * caller's.
 */
const TEST_ID = /^test-\d+(\.start)?$/
const WEB_ID = /^random-[0-9a-f]{32}(\.start)?$/

type Keys = NonNullable<ActorRecord['keys']>

const Keys = plainConstructor(function (this: Writable<Keys>, seed: string, counts: Keys['counts']) {
  this.seed = seed
  this.counts = counts
})

/** Gives a root actor its seed at its start, by the rules at the head of this file. */
export function seedRoot(draft: Draft, { commandId, sender, keySeed, input }: StartCommand): void {
  // The start is named if another actor has passed on a seed, or if a caller has chosen the command's id.
  const isNamed = keySeed !== undefined || (sender === undefined && originOf(commandId) === 'caller')
  const { behavior, logic } = draft.binding
  // The number of the entry is 1, unless the start reopens an actor.
  const { seq, incarnation } = draft.record
  const lacksId =
    !isNamed || WEB_ID.test(commandId) || (draft.deps.storeId === TEST_STORE && TEST_ID.test(commandId))
  // Three cases follow. The first is a seed from the last removal, for a start without an id of the caller's own.
  // An actor of `defineStore` makes no calls, so such a seed would only make its record larger. The argument of
  // `lastRemoval` says whether this seed is wanted. The result is undefined if it is not, and also without stable keys,
  // in edition 1, or before the format `addressSeeds`. A replay ignores the argument, and follows the recorded entry.
  const removal = draft.decisions.lastRemoval(lacksId && behavior.kind !== 'store')
  if (removal !== undefined) return seedActor(draft, { removal, seq }, input)
  // The other cases are a seed from the position, for a workflow whose start is not named, and a seed from the name of
  // the start. An entry of edition 1 replays without a seed, since its keys derive from positions.
  if ((!isNamed && !isWorkflow(logic)) || draft.decisions.edition() !== 2) return
  if (!isNamed) return seedActor(draft, [incarnation, seq], undefined)
  // After a restore, a schedule starts a tick under another id. The actor's address names the tick.
  const isTick = isTickStartId(commandId) && draft.format >= PAST_FORMAT_OF.tickSeeds
  seedActor(draft, [keySeed ?? (isTick ? 'tick' : commandId), seq], input)
}

export function seedActor(draft: Draft, origin: unknown, input: unknown): void {
  if (draft.format >= PAST_FORMAT_OF.keySeeds)
    draft.record.keys = new Keys(seedOf([origin, draft.record.address, input]), [])
}

/** Counts a call that starts actors, and returns what their seeds derive from. Undefined if the caller has no seed. */
export function nextKeySeed(draft: Draft, src: string, tasks: Invocation['tasks'] = []): string | undefined {
  if (draft.record.keys === undefined) return undefined
  const hash =
    tasks.length === 1 ? draft.decisions.prefixHash(shortHash([itemsOf(tasks)[0]?.input])) : undefined
  const call = countCall(draft, src, hash)
  return call && seedOf([call.seed, src, call.count, hash])
}

/**
 * Counts a call of an activity, and returns the prefix of its keys. Returns undefined if the keys are to use the call's
 * position instead.
 *
 * The function of an inline step may read the events of its run, so its key covers them. But after a restore they can
 * be missing, or come in another order. So stable keys leave them out where the name and `input` of a step tell it from
 * all earlier calls.
 */
export function nextKeyPrefix(
  draft: Draft,
  { src, epoch, tasks, keyHashes }: Invocation,
  inline: InlineCall | undefined,
): string | undefined {
  const call = countCall(draft, src, tasks.length === 1 ? keyHashes : undefined)
  // `inline.started` is a hash of the run's input alone, and `inline.received` also covers the events received so far.
  const isNamedByInput = inline !== undefined && call?.isFirst && itemsOf(tasks)[0]!.input !== undefined
  const received = isNamedByInput && hasStableKeys(draft.deps.storeId) ? inline.started : inline?.received
  if (call === undefined && received === undefined) return undefined
  // An inline step needs a prefix even if its actor has no seed. The numbers of its position then take that place.
  const { seed, count } = call ?? { seed: draft.record.incarnation, count: epoch }
  // A seed is a hash already, and the last number of the key covers the name.
  const hash =
    call && received === undefined ? call.seed.slice(0, HASH_CHARS) : shortHash([seed, src, received])
  return `${count}.${numberOfHash(draft.decisions.prefixHash(hash))}`
}

/**
 * Counts a call in the record, and returns the seed and the count for its key. Returns undefined if the actor has no
 * seed.
 *
 * The count leaves out the calls in the same block that have another input. So calls with the inputs A, B and A get the
 * counts 1, 1 and 2, and the key of B does not depend on whether A came first. `isFirst` is true if the block had no
 * call with this input yet.
 * @param hash the hash of the call's input. A call without one, such as an `each` of several items, is a block of its
 * own.
 */
function countCall(
  { record }: Draft,
  src: string,
  hash: string | undefined,
): { readonly seed: string; readonly count: number; readonly isFirst: boolean } | undefined {
  if (record.keys === undefined) return undefined
  const { seed, counts } = record.keys
  let index = counts.length - 1
  while (index >= 0 && counts[index]![0] !== src) index--
  // An item of `counts` has a name, the number of its calls, and the concatenated input hashes of its latest block.
  const calls = index === -1 ? 0 : counts[index]![1]
  const block = index === -1 ? '' : counts[index]![2]
  const count = calls + 1 - (hash === undefined ? 0 : otherInputsIn(block, hash))
  const endsBlock = hash === undefined || (calls + 1) % BLOCK_CALLS === 0
  const counted = arrayOf(src, calls + 1, endsBlock ? '' : block + hash)
  if (index !== -1) record.keys = new Keys(seed, counts.with(index, counted))
  else if (counts.length < NAMES_MAX) record.keys = new Keys(seed, withLast(counts, counted))
  else record.keys = new Keys(seedOf([seed]), [counted])
  return { seed: record.keys.seed, count, isFirst: hash !== undefined && !block.includes(hash) }
}

/**
 * Frees the key of a failed call that a retry repeats with a corrected input. If the fix has only moved the old call to
 * a later place, that call gets its old key again, and cannot take effect twice. Nothing changes unless it is the
 * latest call with its input.
 */
export function uncountCall({ record }: Draft, { src, keyHashes: hash, keyPrefix }: Invocation): void {
  if (record.keys === undefined || hash === undefined) return
  const { seed, counts } = record.keys
  const index = counts.findIndex(([name]) => name === src)
  const [, calls = 0, block = ''] = counts[index] ?? []
  // `keyPrefix` begins with the call's count, which must be the highest one for this input.
  if (!block.includes(hash) || !keyPrefix?.startsWith(`${calls - otherInputsIn(block, hash)}.`)) return
  // The dots match no hash, so the call now counts as one with another input, and the other counts stay as they are.
  record.keys = {
    seed,
    counts: counts.with(index, [src, calls, block.replace(hash, '.'.repeat(HASH_CHARS))]),
  }
}

function otherInputsIn(block: string, hash: string): number {
  let count = block.length / HASH_CHARS
  for (let at = block.indexOf(hash); at !== -1; at = block.indexOf(hash, at + 1))
    if (at % HASH_CHARS === 0) count--
  return count
}

function seedOf(parts: readonly unknown[]): string {
  return sha256Of(parts, 'base64url').slice(0, SEED_CHARS)
}
