/**
 * Replays an actor with today's code across edits, and excuses no difference but context fields and substates that an
 * edit has added. `verify` runs it wherever its own replay has skipped entries or allowed a change.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import { type Address, typeOf } from '#actors/model/address.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import { extendsValue } from '#machines/index.ts'
import { snapshotOf } from '../step/actor-instance.ts'
import { digestDifference, effectsDiffer } from '../step/entry.ts'
import { snapshotIn } from '../step/history/entry-snapshots.ts'
import { entriesOf, type ReplayDeps, versionBegunBy } from '../step/history/history.ts'
import type { StepResult } from '../step/step-result.ts'
import { ReplayAcrossCode } from './recalled-states.ts'
import { ReplayCounts } from './replay-counts.ts'

const OTHER_STATE = 'its state differs'

export interface Finding {
  readonly actor: Address
  readonly seq: number
  readonly what: string
}

export class StrictReplay {
  readonly counts = new ReplayCounts()
  /** The first entry that has another result now. */
  difference: Finding | undefined
  /** The first entry that could not be replayed. The replay continues at the next stored record. */
  skipped: Finding | undefined
  readonly #deps: ReplayDeps
  /**
   * Holds the actor as today's code has replayed it so far (`instance`), and beside it the state value that the journal
   * has recorded for the same entry (`value`). Its three comparisons ignore the context fields that edits have added
   * since a given entry, which is why each takes an entry. `hasStateOf` compares the replayed state with that entry's
   * digest, and `hasSameState` with another instance. `isAt` compares it with a stored record, and also checks `value`.
   */
  readonly #replay: ReplayAcrossCode
  /** The last entry that was replayed with its recorded outcome. */
  #previous: JournalEntry | undefined

  constructor(deps: ReplayDeps) {
    this.#deps = deps
    this.#replay = new ReplayAcrossCode(deps)
  }

  /** Replays the retained entries that have led to this record, up to the first difference. */
  takeAll(present: ActorRecord): this {
    const { address: actor } = present
    for (const entry of entriesOf(this.#deps.journal, actor, 0, this.#deps.limits, present.seq)) {
      try {
        const what = this.#take(entry, present)
        if (what === undefined) continue
        this.difference = { actor, seq: entry.seq, what }
        break
      } catch (error) {
        this.skipped ??= { actor, seq: entry.seq, what: toErrorValue(error).message }
        this.#replay.instance = undefined
      }
    }
    return this
  }

  /** Describes how the entry's result differs. @throws if it cannot be replayed */
  #take(entry: JournalEntry, present: ActorRecord): string | undefined {
    const replay = this.#replay
    const snapshot = snapshotIn(entry)
    if (snapshot === undefined) this.#resumeBefore(entry)
    else if (this.#hasOtherStateThan(snapshot)) return OTHER_STATE
    this.#assertVersion(entry.address, versionBegunBy(entry))
    const before = replay.instance
    const step = replay.take(entry)
    if (step === undefined)
      return `the outcome was '${entry.outcome}', and is now ${describeOutcome(replay.lastResult!)}`
    this.#previous = entry
    this.counts.add(entry, step, before)
    if (snapshot !== undefined) return undefined
    // `value` is what today's code gives, and `replay.value` is the recorded value. An edit may have added substates.
    const { value } = snapshotOf(step.instance)
    if (!extendsValue(value, replay.value))
      return `it leads to state ${JSON.stringify(value)} now, and led to ${JSON.stringify(replay.value)}`
    const inDigest = digestDifference(entry, step.entry)
    // If only the digest of the state differs, `hasStateOf` compares again without the fields that edits have added.
    if (inDigest && (effectsDiffer(entry, step.entry) || !replay.hasStateOf(entry))) return inDigest
    // After a start or a reset, the replay continues from the stored record if there is one.
    if (replay.instance !== step.instance && !replay.hasSameState(step.instance, entry)) return OTHER_STATE
    return entry.seq === present.seq && this.#hasOtherStateThan(present) ? OTHER_STATE : undefined
  }

  /** Begins with the stored record before the entry, if the entries before it were pruned or skipped. */
  #resumeBefore({ address, seq }: JournalEntry): void {
    if (seq === (this.#replay.instance?.record.seq ?? 0) + 1) return
    const base = this.#deps.journal.recordAt(address, seq - 1)
    if (base?.seq !== seq - 1) throw new Error('the state before that entry is not kept')
    this.#assertVersion(address, base.version)
    this.#replay.begin(base)
  }

  #hasOtherStateThan(stored: ActorRecord): boolean {
    const isComparable = this.#replay.instance?.record.version === stored.version
    return isComparable && this.#previous !== undefined && !this.#replay.isAt(stored, this.#previous)
  }

  #assertVersion(address: Address, version: string | undefined): void {
    if (version !== undefined && !this.#deps.bindings.hasVersion(typeOf(address), version))
      throw new Error(`it ran ${typeOf(address)}@${version}, which the definitions do not include`)
  }
}

function describeOutcome(result: StepResult): string {
  const { outcome, error } =
    result.kind === 'applied'
      ? result.entry
      : { outcome: result.kind, error: 'error' in result ? result.error : undefined }
  return error === undefined ? `'${outcome}'` : `'${outcome}': ${error.message}`
}
