/**
 * Idempotency keys that survive a restore. Work that is sent again gets other positions in the journal. So an actor whose caller has
 * named its start has a seed, and its keys derive from that seed and from the number of its calls of each name. Its children and the
 * actors that it starts get seeds from those calls. The store's identity and the call's input are in the key hash (key-hashes.ts).
 *
 * Invariant: under one seed a count only grows, also across `continueAsNew`, upgrades and retries. A reset removes the seed.
 */

import { sha256Of } from '../../../../actors/codec/digest.js'
import type { StartCommand } from '../../../../actors/model/command.js'
import { originOf } from '../../../../actors/model/command-id.js'
import { FORMAT_OF } from '../../../../actors/model/formats.js'
import type { Draft } from './draft.js'
import { numberOfHash, shortHash } from './key-hashes.js'

const SEED_CHARS = 16
/** Inline steps can have any number of names. After that many, the counts begin again under a new seed. */
const NAMES_MAX = 64

export function seedRoot(draft: Draft, { commandId, sender, keySeed, input }: StartCommand): void {
  const isNamed = sender === undefined && originOf(commandId) === 'caller'
  if ((!isNamed && keySeed === undefined) || draft.decisions.edition() !== 2) return
  // The number of the entry is 1, unless the start reopens an actor.
  seedActor(draft, [keySeed ?? commandId, draft.record.seq], input)
}

export function seedActor(draft: Draft, origin: unknown, input: unknown): void {
  if (draft.mayUse(FORMAT_OF.keySeeds))
    draft.record.keys = { seed: seedOf([origin, draft.record.address, input]), counts: [] }
}

/** Counts a call that starts actors, and returns what their seeds derive from. Undefined if the caller has no seed. */
export function nextKeySeed(draft: Draft, src: string): string | undefined {
  const call = countCall(draft, src)
  return call && seedOf([call.seed, src, call.count])
}

/**
 * Counts a call of an activity, and returns the first two numbers of its keys. Undefined if those are its position.
 *
 * @param received of an inline step: the hash of what its function may read from outside
 */
export function nextKeyPrefix(
  draft: Draft,
  src: string,
  epoch: number,
  received: number | undefined,
): string | undefined {
  const call = countCall(draft, src)
  if (call === undefined && received === undefined) return undefined
  const { seed, count } = call ?? { seed: draft.record.incarnation, count: epoch }
  return `${count}.${numberOfHash(draft.decisions.prefixHash(shortHash([seed, src, received])))}`
}

function countCall(
  { record }: Draft,
  src: string,
): { readonly seed: string; readonly count: number } | undefined {
  if (record.keys === undefined) return undefined
  const { seed, counts } = record.keys
  const index = counts.findIndex(([name]) => name === src)
  const count = (counts[index]?.[1] ?? 0) + 1
  if (index !== -1) record.keys = { seed, counts: counts.with(index, [src, count]) }
  else if (counts.length < NAMES_MAX) record.keys = { seed, counts: [...counts, [src, count]] }
  else record.keys = { seed: seedOf([seed]), counts: [[src, count]] }
  return { seed: record.keys.seed, count }
}

function seedOf(parts: readonly unknown[]): string {
  return sha256Of(parts, 'base64url').slice(0, SEED_CHARS)
}
