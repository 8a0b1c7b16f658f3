/**
 * The digest of an entry, which `verify` compares with that of its replay.
 *
 * From format 6 it is `<effects>` or `<effects>.<state>`, two short hashes that ignore what may differ in unchanged code. The first is
 * empty for a step without effects, so an entry of that format without a digest has had none. The second is on a sample of entries.
 * Before format 6, only that sample has a digest: one exact hash of state and effects.
 */

import { digest } from '../../../actors/codec/digest.js'
import type { JournalEntry } from '../../../actors/model/commit.js'
import { FIRST_FORMAT, FORMAT_OF } from '../../../actors/model/formats.js'
import type { Effect } from '../../../actors/model/logic.js'
import { inputHash } from '../../../machines/index.js'
import type { Draft } from './draft.js'

const RADIX = 36
const SEPARATOR = '.'

export function digestOf(draft: Draft, withState: boolean): string | undefined {
  if (!draft.mayUse(FORMAT_OF.effectHashes)) return withState ? legacyDigest(draft) : undefined
  const effects = effectsHash(draft.effects)
  if (!withState) return effects
  const state = inputHash(draft.binding.logic.canonical(draft.state, draft))
  return `${effects ?? ''}${SEPARATOR}${state.toString(RADIX)}`
}

/** Without log lines, which may change freely, and the names of actions: that of an inline function depends on the build. */
function effectsHash(effects: readonly Effect[]): string | undefined {
  if (effects.length === 0) return undefined
  const compared: unknown[] = []
  for (const effect of effects)
    if (effect.type !== 'log') compared.push(effect.type === 'act' ? effect.type : effect)
  return compared.length === 0 ? undefined : inputHash(compared).toString(RADIX)
}

function legacyDigest(draft: Draft): string {
  const effects = draft.effects.map(effect => {
    if (effect.type === 'act') return { type: 'act', name: effect.name }
    return effect.type === 'log' ? { ...effect, value: loggedDigest(effect.value) } : effect
  })
  return digest({ state: draft.binding.logic.canonical(draft.state, draft), effects })
}

/** Logged values are not stored, so one that cannot be encoded must not fail the command. */
function loggedDigest(value: unknown): string {
  try {
    return digest(value)
  } catch {
    return typeof value
  }
}

function isLegacy({ format = FIRST_FORMAT }: JournalEntry): boolean {
  return format < FORMAT_OF.effectHashes
}

export function coversState(entry: JournalEntry): boolean {
  return entry.digest !== undefined && (isLegacy(entry) || entry.digest.includes(SEPARATOR))
}

export function coversEffects(entry: JournalEntry): boolean {
  return entry.digest !== undefined || !isLegacy(entry)
}

/** False for an entry before format 6, whose digest does not tell effects from state. */
export function effectsDiffer(was: JournalEntry, is: JournalEntry): boolean {
  return !isLegacy(was) && effectsIn(was) !== effectsIn(is)
}

export function hadNoEffects(entry: JournalEntry): boolean {
  return !isLegacy(entry) && effectsIn(entry) === ''
}

function effectsIn({ digest = '' }: JournalEntry): string {
  return digest.split(SEPARATOR)[0]!
}

/** What the digest of a replayed entry shows to differ, if anything. */
export function digestDifference(was: JournalEntry, is: JournalEntry): string | undefined {
  if (is.digest === was.digest || !coversEffects(was)) return undefined
  if (isLegacy(was)) return 'the digest of state and effects differs'
  const [before, now] = [was, is].map(effectsIn)
  if (before === now) return 'the digest of its state differs'
  if (before === '') return 'it has effects now, and had none'
  return now === ''
    ? 'it has no effects now, and had some'
    : 'its effects differ: an activity, an input, a message or a delay'
}
