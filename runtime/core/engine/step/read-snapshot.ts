/** Lets users' code read the state after a step, without a way to change it. */
import { LazyCopies } from '#actors/codec/lazy-copy.ts'
import type { ActorSnapshot } from '#actors/model/logic.ts'
import { copiedSnapshot } from './actor-instance.ts'
import type { Draft } from './draft.ts'

/**
 * Calls `read` with a copy of the draft's snapshot. It first tries to copy only the values that are read, which costs
 * less than decoding what the step has just encoded.
 * @param read may be called twice, and must not keep the snapshot
 */
export function readSnapshot<Result extends object>(
  draft: Draft,
  read: (snapshot: ActorSnapshot) => Result,
): Result {
  // A large state has an `encoding`, of which only the parts that are read are decoded anyway.
  const isJustEncoded = draft.record.state !== draft.before.record.state && draft.encoding === undefined
  if (isJustEncoded) {
    const copies = new LazyCopies()
    try {
      const snapshot = draft.binding.logic.snapshotWith?.(draft.state, value => copies.of(value))
      const result = snapshot && read(snapshot)
      if (result !== undefined && !copies.isIncomplete) return result
    } catch {
      // The copy may be the cause, as for `structuredClone`. An error of the code itself is thrown again below.
    }
  }
  return read(copiedSnapshot(draft))
}
