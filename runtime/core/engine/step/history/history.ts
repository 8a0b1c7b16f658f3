/**
 * Reads the history of an actor: replays an entry, finds its start input, and reconstructs past states by replaying
 * entries onto an earlier record. A replay has no side effects: those were dispatched when the entries were first
 * committed.
 */

import { decode } from '#actors/codec/codec.ts'
import type { Limits } from '#actors/limits/limits.ts'
import { type Address, typeOf } from '#actors/model/address.ts'
import type { Command } from '#actors/model/command.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import { FIRST_FORMAT } from '#actors/model/formats.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import type { RestorePoint, StartInput } from '#actors/model/revision.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { required } from '#actors/util/invariant.ts'
import { type ActorInstance, revive, snapshotOf } from '../actor-instance.ts'
import { applyCommand } from '../apply-command.ts'
import type { Bindings } from '../bindings.ts'
import { Draft } from '../draft.ts'
import { coversState } from '../entry.ts'
import { recordFailure } from '../failed-step.ts'
import { hold } from '../held/held-commands.ts'
import type { StepDeps, StepResult } from '../step-result.ts'
import { snapshotIn } from './entry-snapshots.ts'
import { withStartVersion } from './legacy.ts'

/** What is needed to rebuild an actor's past states. */
export interface ReplayDeps {
  readonly journal: Journal
  readonly bindings: Bindings
  readonly limits: Limits
}

/**
 * Replays a journal entry. A failed step is not run again, since its result is known. Limits that could fail a step are
 * ignored: the step was within the limits of its time.
 * @param journal gives the actor's present record. That supplies the version for a start entry that names none,
 * and shows the late patches (see `applyWithLatePatches`).
 */
export function replay(
  before: ActorInstance | undefined,
  stored: JournalEntry,
  bindings: Bindings,
  limits: Limits,
  journal?: Pick<Journal, 'read'>,
): StepResult {
  const entry = journal === undefined ? stored : withStartVersion(stored, journal)
  const deps: StepDeps = {
    position: entry.position,
    now: entry.at,
    limits: withoutStepBounds(limits),
    bindings,
    format: entry.format ?? FIRST_FORMAT,
    sendsMax: Number.POSITIVE_INFINITY,
    sendsBytesMax: Number.POSITIVE_INFINITY,
    digest: coversState(entry),
    isReplay: true,
    recorded: entry,
  }
  const version = versionBegunBy(entry)
  if (version !== undefined)
    bindings.assertCode({ address: entry.address, version, generation: entry.generation })
  // The upgrade of an actor whose earlier code is gone has its resulting record in the entry, so nothing is run.
  const snapshot = snapshotIn(entry)
  if (snapshot !== undefined) {
    const instance = revive(snapshot, bindings.of(snapshot))
    return { ...new Draft(instance, entry.command, deps).finish({ ...entry }), instance }
  }
  // The held command is stored unchanged: adding a time to it would make the record differ.
  if (entry.outcome === 'held' && before !== undefined) return hold(before, entry.command, deps)
  const command = { ...entry.command, at: entry.at }
  const instance = before && withoutId(before, command)
  if (entry.outcome !== 'failed' || instance === undefined)
    return applyWithLatePatches(instance, command, deps, journal)
  return recordFailure(
    instance,
    command,
    deps,
    required(entry.error, 'a failed entry has its error'),
    entry.at,
  )
}

/**
 * Applies a replayed command, and applies it again if one of the patches that it asks about turns out to be late.
 *
 * Suppose a change is deployed first, and guarded with `patched` only later. A run that passed it in between took the
 * new path, but its entry lacks the patch. Only the present record shows that such a patch was **late**. Finding that
 * out runs the workflow, so it cannot be done within the step. The first pass therefore only collects the patches in
 * `asked`, while `late` is still empty.
 */
function applyWithLatePatches(
  before: ActorInstance | undefined,
  command: Command,
  deps: StepDeps,
  journal: Pick<Journal, 'read'> | undefined,
): StepResult {
  const asked: string[] = []
  let late: readonly string[] = []
  const isLatePatch = (change: string): boolean => {
    asked.push(change)
    return late.includes(change)
  }
  const result = applyCommand(before, command, { isLatePatch, ...deps })
  const present = asked.length > 0 ? journal?.read(command.target)?.record : undefined
  // If `incarnation` is after this entry, the present record belongs to a later actor at the same address.
  if (present === undefined || present.incarnation > deps.position || !deps.bindings.hasCode(present))
    return result
  const { binding, state } = revive(present, deps.bindings.of(present))
  late = binding.logic.latePatches?.(state, present.address, deps.now) ?? []
  if (!asked.some(change => late.includes(change))) return result
  return applyCommand(before && revive(before.record, before.binding), command, { isLatePatch, ...deps })
}

/**
 * Removes the command's id from the record. The entry proves that the actor had forgotten the id, even if the
 * present limits would keep it.
 */
function withoutId(before: ActorInstance, { commandId, sender }: Command): ActorInstance {
  const { record } = before
  if (sender !== undefined || !record.recent.some(known => known.commandId === commandId)) return before
  const recent = record.recent.filter(known => known.commandId !== commandId)
  return { ...before, record: { ...record, recent } }
}

/** The version that the actor has from this entry on, if the entry sets one. */
export function versionBegunBy({ command, upgrade }: JournalEntry): string | undefined {
  if (upgrade !== undefined) return upgrade.version
  if (command.kind !== 'operator') return command.kind === 'start' ? command.version : undefined
  return 'version' in command.order ? command.order.version : undefined
}

/**
 * A large integer stands for no limit. Infinity would make V8 change the layout of all `Limits` objects, and
 * discard all optimized code that reads one.
 */
const UNLIMITED = 2 ** 31 - 1

const unlimitedBy = new WeakMap<Limits, Limits>()

/** The limits without those that can fail a step. */
function withoutStepBounds(limits: Limits): Limits {
  const max = UNLIMITED
  return unlimitedBy.getOrInsertComputed(limits, () => ({
    ...limits,
    stateBytesMax: max,
    recordBytesMax: max,
    payloadBytesMax: max,
    stepSendsBytesMax: max,
    stepEffectsMax: max,
    actorTimersMax: max,
    actorInvocationsMax: max,
    actorChildrenMax: max,
    childDepthMax: max,
    eachItemsMax: max,
  }))
}

/** An actor's entries after `after`, page by page, none after `until`. */
export function* entriesOf(
  journal: Journal,
  address: Address,
  after: number,
  limits: Limits,
  until = Number.POSITIVE_INFINITY,
): Generator<JournalEntry> {
  for (let last = after; last < until;) {
    const rows = Math.min(limits.pageRowsMax, until - last)
    const page = journal.entries(address, last, rows, limits.readAheadBytesMax)
    if (page.length === 0) return
    for (const entry of page) {
      if (entry.seq > until) return
      yield entry
    }
    last = page.at(-1)!.seq
  }
}

/**
 * The last entry after `after` that the journal lacks because it began with a checkpoint; undefined if there is none.
 */
export function lastEntryLost(address: Address, after: number, journal: Journal): number | undefined {
  // `historyFrom` is the position at which the journal began. It is 1 unless the journal began with a checkpoint.
  if (journal.historyFrom === 1) return undefined
  const [first] = journal.entries(address, after, 1)
  // The journal has no later entry, so all entries up to that of the record are lost.
  if (first === undefined) {
    const stored = journal.read(address)
    const seq = stored?.stale?.seq ?? stored?.record.seq ?? 0
    return seq > after ? seq : undefined
  }
  const seq = first.seq - 1
  if (seq <= after) return undefined
  // If the entry before was once in this journal, it was pruned.
  const base = journal.recordAt(address, seq)
  return base?.seq === seq && base.position >= journal.historyFrom ? undefined : seq
}

/** The instance after entry `seq`, or after the last entry if the history is shorter. */
export function replayOnto(instance: ActorInstance, seq: number, deps: ReplayDeps): ActorInstance {
  return new HistoryReplayer(instance, deps).takeUpTo(instance.record.address, seq).instance ?? instance
}

/** The instance after entry `seq`; undefined if that precedes the actor's start or is no longer retained. */
export function instanceAt(address: Address, seq: number, deps: ReplayDeps): ActorInstance | undefined {
  return replayTo(address, seq, deps).instance
}

/** A replayer that has taken the entries up to `seq`. */
export function replayTo(address: Address, seq: number, deps: ReplayDeps): HistoryReplayer {
  return replayerTowards(address, seq, deps).takeUpTo(address, seq)
}

/** A replayer that starts at the nearest record at or before `seq`. The caller feeds it the remaining entries. */
export function replayerTowards(address: Address, seq: number, deps: ReplayDeps): HistoryReplayer {
  const base = baseOf(address, seq, deps)
  return new HistoryReplayer(base && revive(base, deps.bindings.of(base)), deps)
}

/** The nearest record at or before `seq`: a stored snapshot, or that of an entry (entry-snapshots.ts). */
export function baseOf(
  address: Address,
  seq: number,
  { journal, bindings, limits }: ReplayDeps,
): ActorRecord | undefined {
  const type = typeOf(address)
  let base = journal.recordAt(address, seq)
  // Entries hold records only after a change of code. Otherwise they need not be searched.
  const isOfPresentCode = base !== undefined && bindings.hasCode(base) && !bindings.hasEarlierCode(address)
  if (isOfPresentCode || !bindings.has(type)) return base
  for (const entry of entriesOf(journal, address, base?.seq ?? 0, limits, seq))
    base = snapshotIn(entry) ?? base
  return base
}

/** Rebuilds an instance one entry at a time, so that the caller can yield in between. */
export class HistoryReplayer {
  /** Gets each replayed entry, with the instance before it. */
  onStep: ((entry: JournalEntry, before: ActorInstance | undefined, result: StepResult) => void) | undefined
  readonly #deps: ReplayDeps
  #instance: ActorInstance | undefined
  /** The instance from the last stored record, and the last state value that an entry has recorded since. */
  #base: ActorInstance | undefined
  #value: unknown

  constructor(base: ActorInstance | undefined, deps: ReplayDeps) {
    this.#instance = this.#base = base
    this.#deps = deps
  }

  /** The state value that the journal has for the last entry applied. */
  get recordedValue(): unknown {
    return this.#value ?? (this.#base && snapshotOf(this.#base).value)
  }

  get instance(): ActorInstance | undefined {
    return this.#instance
  }

  /** The last entry applied; 0 before the first. */
  get seq(): number {
    return this.#instance?.record.seq ?? 0
  }

  /** Returns false if the entry cannot be applied because earlier ones were pruned. */
  take(entry: JournalEntry): boolean {
    if (entry.seq > this.seq + 1) this.#instance = undefined
    if (this.#instance === undefined && entry.seq > 1 && !isStartEntry(entry)) return false
    const { bindings, limits, journal } = this.#deps
    const result = replay(this.#instance, entry, bindings, limits, journal)
    this.onStep?.(entry, this.#instance, result)
    if (result.kind === 'applied') this.#instance = result.instance
    // An entry has a `value` only if the value has changed. An entry that holds a record becomes the new base.
    if (snapshotIn(entry) === undefined) this.#value = entry.value ?? this.#value
    else [this.#base, this.#value] = [this.#instance, undefined]
    return true
  }

  /** Takes the actor's entries from the journal, up to entry `seq`. */
  takeUpTo(address: Address, seq: number): this {
    const { journal, limits } = this.#deps
    for (const entry of entriesOf(journal, address, this.seq, limits, seq)) if (!this.take(entry)) break
    return this
  }
}

/** The instance after one more entry; undefined if the earlier entries are missing. */
export function instanceAfter(
  before: ActorInstance | undefined,
  entry: JournalEntry,
  { journal, bindings, limits }: ReplayDeps,
): ActorInstance | undefined {
  if (before === undefined && entry.seq > 1 && !isStartEntry(entry)) return undefined
  const stepResult = replay(before, entry, bindings, limits, journal)
  return stepResult.kind === 'applied' ? stepResult.instance : before
}

export function isStartEntry(entry: JournalEntry): boolean {
  const { command } = entry
  if (entry.outcome === 'held') return false
  if (command.kind !== 'operator') return command.kind === 'start'
  return command.order.type === 'spawn' || command.order.type === 'fork'
}

/**
 * The oldest retained entry at or after a position of the shard. Uses binary search, since the key may have been used
 * before.
 */
export function entryFrom(
  journal: Journal,
  address: Address,
  position: number,
  lastSeq: number,
): JournalEntry | undefined {
  const [oldest] = journal.entries(address, 0, 1)
  if (oldest === undefined || oldest.position >= position) return oldest
  // These are entry numbers. Entry `before` is before `position`, and the wanted entry is `from` or an earlier one.
  let [before, from] = [oldest.seq, lastSeq]
  while (from - before > 1) {
    const middle = Math.floor((before + from) / 2)
    const [entry] = journal.entries(address, middle - 1, 1)
    if (entry === undefined || entry.position >= position) from = middle
    else before = middle
  }
  return journal.entries(address, before, 1)[0]
}

/** The input of a root actor; undefined when its first entry is not kept. */
export function startOf(
  { address, incarnation, seq }: ActorRecord,
  journal: Journal,
): StartInput | undefined {
  // `incarnation` is the position of the entry that created the actor.
  const entry = entryFrom(journal, address, incarnation, seq)
  if (entry?.position !== incarnation) return undefined
  const { command } = entry
  if (command.kind === 'start') return { input: command.input }
  return command.kind === 'operator' && command.order.type === 'fork'
    ? (decode(command.order.point) as RestorePoint).start
    : undefined
}
