/**
 * Finds the **base** of a history that is to be pruned: the record after the last pruned entry, from which the
 * remaining history can be replayed. The code that wrote the old entries may be gone, and today's code may give them
 * other results without any error.
 *
 * Invariant: a base is a record that the journal has stored, or the result of a replay that the journal proves.
 */

import { SetupError } from '#actors/errors/errors.ts'
import type { Address } from '#actors/model/address.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import type { TimeSliced } from '#actors/ports/journal.ts'
import { revive } from '../step/actor-instance.ts'
import { coversState } from '../step/entry.ts'
import { snapshotIn } from '../step/history/entry-snapshots.ts'
import { entriesOf, isStartEntry, type ReplayDeps, versionBegunBy } from '../step/history/history.ts'
import { recalled } from '../verify/recalled-states.ts'
import { VerifyingReplay } from '../verify/verify.ts'

/** Returns the newest base at or before the entry `upTo`. That may be the base of the last pruning, or none. */
export function* newestBase(
  address: Address,
  upTo: number,
  deps: ReplayDeps,
): TimeSliced<ActorRecord | undefined> {
  let stored = deps.journal.recordAt(address, upTo)
  let lastDigest: number | undefined
  for (const entry of entriesAfter(address, stored?.seq ?? 0, deps, upTo)) {
    stored = snapshotIn(entry) ?? stored
    if (coversState(entry)) lastDigest = entry.seq
    yield
  }
  // After an edit, only an entry's own digest proves its state, so the last entry with a digest is tried too.
  for (const seq of new Set([upTo, lastDigest ?? 0])) {
    const proven = seq > (stored?.seq ?? 0) ? yield* provenAt(address, seq, stored, deps) : undefined
    if (proven !== undefined) return proven
  }
  return stored
}

/** Returns the record after the entry `seq`, if a replay gives it and the journal proves it. */
function* provenAt(
  address: Address,
  seq: number,
  from: ActorRecord | undefined,
  deps: ReplayDeps,
): TimeSliced<ActorRecord | undefined> {
  try {
    const acrossEdit = yield* recalled(address, seq, deps)
    if (acrossEdit !== undefined) return acrossEdit.inferred ? undefined : asWritten(acrossEdit.record, deps)
    return yield* replayedToNextDigest(address, seq, from, deps)
  } catch (error) {
    // The journal is damaged. Other errors mean that the code of these entries is gone, or contradicts them.
    if (error instanceof SetupError) throw error
    return undefined
  }
}

/** A replay across an edit marks its record as written by today's code. The entry names the code that really was. */
function asWritten(replayed: ActorRecord, { journal }: ReplayDeps): ActorRecord {
  const { generation: _, ...record } = replayed
  const generation = journal.entries(record.address, record.seq - 1, 1)[0]?.generation
  return generation === undefined ? record : { ...record, generation }
}

/**
 * Replays entries for which no edit was detected. A helper or a constant may have changed all the same, and few
 * entries have a digest of their state. So the replay goes on to the next state that the journal knows.
 */
function* replayedToNextDigest(
  address: Address,
  seq: number,
  from: ActorRecord | undefined,
  deps: ReplayDeps,
): TimeSliced<ActorRecord | undefined> {
  const replayer = new VerifyingReplay(address, from && revive(from, deps.bindings.of(from)), deps)
  let found: ActorRecord | undefined
  for (const entry of entriesAfter(address, replayer.seq, deps)) {
    // A start, a reset or an upgrade replaces the state, so no later digest can prove `found`.
    if (found !== undefined && (isStartEntry(entry) || versionBegunBy(entry) !== undefined)) return undefined
    // A replay that has allowed a changed delay is not exact: its timers have other times than the committed ones.
    if (replayer.take(entry) !== undefined || !replayer.isExact) return undefined
    if (entry.seq === seq) found = replayer.record
    if (found !== undefined && coversState(entry)) return found
    const present = found && deps.journal.read(address)
    if (present?.record.seq === entry.seq)
      return replayer.end(present) === undefined && replayer.isExact ? found : undefined
    yield
  }
  return undefined
}

function entriesAfter(
  address: Address,
  after: number,
  { journal, limits }: ReplayDeps,
  until?: number,
): Iterable<JournalEntry> {
  return entriesOf(journal, address, after, { ...limits, pageRowsMax: limits.readAheadEntriesMax }, until)
}
