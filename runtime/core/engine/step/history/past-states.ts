/**
 * Checks a past state of a machine or store, after a replay has rebuilt it. The actor's functions may not be
 * deterministic, or may have changed unnoticed. So the replay (a `HistoryReplayer`) is continued to the next state that
 * the journal knows, by a digest or as the present record, and must arrive at that state. Reads across known changes
 * are in verify/recalled-states.ts.
 */

import { UnavailableError } from '#actors/errors/errors.ts'
import { extendsValue, inputHash } from '#machines/index.ts'
import { type ActorInstance, revive, snapshotOf } from '../actor-instance.ts'
import { hasState } from '../entry.ts'
import {
  baseOf,
  entriesOf,
  type HistoryReplayer,
  isStartEntry,
  type ReplayDeps,
  replay,
  versionBegunBy,
} from './history.ts'

/**
 * Whether a replay of the actor is checked by comparing states. That holds for machines, stores and children, except
 * workflows, which are checked by their recorded steps.
 */
export function isCheckedByState({ binding: { behavior, logic }, record }: ActorInstance): boolean {
  if (logic.reader !== undefined) return false
  return behavior.kind === 'machine' || behavior.kind === 'store' || record.child !== undefined
}

/**
 * Whether the journal confirms the state that the replay has reached. If not, the actor may never have had that state.
 */
export function isConfirmed(
  { instance: replayed, recordedValue }: HistoryReplayer,
  deps: ReplayDeps,
): boolean {
  if (replayed === undefined) return false
  const { address, seq } = replayed.record
  // A changed constant may lead a guard through another state to the same end, and a changed helper may give a
  // workflow other steps.
  const isWorkflow = replayed.binding.behavior.kind === 'workflow'
  if ((isWorkflow || isCheckedByState(replayed)) && !extendsValue(snapshotOf(replayed).value, recordedValue))
    return false
  if (confirmedUntil(replayed, deps) !== undefined) return true
  // A state also needs no further proof if a record was stored after exactly this entry.
  return baseOf(address, seq, deps)?.seq === seq
}

export function notRebuilt(address: string, seq: number): UnavailableError {
  return new UnavailableError(
    `its state after entry ${seq} cannot be rebuilt: its code has changed since, or is not deterministic. ` +
      'Choose an entry from before the changed step, or one that the present code has written',
    address,
    false,
  )
}

/**
 * Replays on from `replayed` to the next state that the journal knows, and compares the two. Returns the number of the
 * entry up to which the replay is confirmed, or undefined if it is not. An actor that is not checked by its state
 * counts as confirmed.
 */
export function confirmedUntil(replayed: ActorInstance, deps: ReplayDeps): number | undefined {
  const { journal, bindings, limits } = deps
  const { address, seq, incarnation } = replayed.record
  if (!isCheckedByState(replayed)) return seq
  let instance = replayed
  // The loop begins with the replay's own last entry, which may have a digest of the state. One of every `digestEvery`
  // entries has such a digest, so a page of that size is usually enough.
  for (const entry of entriesOf(journal, address, seq - 1, { ...limits, pageRowsMax: limits.digestEvery })) {
    if (entry.seq > seq) {
      // A start, a reset or an upgrade replaces the state.
      if (isStartEntry(entry) || versionBegunBy(entry) !== undefined) break
      const step = replay(instance, entry, bindings, limits, journal)
      if (step.kind !== 'applied' || step.entry.outcome !== entry.outcome) return undefined
      instance = step.instance
    }
    if (entry.seq === seq && !extendsValue(snapshotOf(instance).value, entry.value)) return undefined
    const isSame = hasState(entry, instance)
    if (isSame !== undefined) return isSame ? entry.seq : undefined
  }
  // No digest has decided. If the replay has reached the present record, that record decides.
  const present = journal.read(address)?.record
  if (present?.seq === instance.record.seq)
    return hashOf(instance) === hashOf(revive(present, instance.binding)) ? present.seq : undefined
  // Nothing is left to compare with. The replay is trusted only if it began after the last change of the source code.
  const replayedFrom = Math.max(incarnation, baseOf(address, seq, deps)?.position ?? 0)
  return replayedFrom > bindings.sourceChangedAt(address) ? instance.record.seq : undefined
}

function hashOf({ binding, state }: ActorInstance): number {
  return inputHash(binding.logic.canonical(state))
}
