/**
 * Loads active actors whose code has changed since their last step: their definition was edited under its version, or
 * that version is no longer registered. Such an **outdated** actor can be read at once. Before its next command it is
 * upgraded, or else suspended (commit/code-changes.ts).
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import { UnavailableError } from '#actors/errors/errors.ts'
import { typeOf } from '#actors/model/address.ts'
import type { ReplayProblem } from '#actors/model/logic.ts'
import type { KeptStart, Outline } from '#actors/model/own-fields.ts'
import { type ActorRecord, plainRecord } from '#actors/model/record.ts'
import { startSnapshotIn } from '#actors/model/start-snapshot.ts'
import type { AddedTimer } from '#actors/model/work-mark.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { defined } from '#actors/util/defined.ts'
import {
  type EditedParts,
  editedRecord,
  type FieldEdit,
  type FieldPath,
  fieldShapes,
  fieldsBeyond,
  inputReads,
  missedEdits,
  once,
  outlinedCode,
  outlinedLogic,
  reshapedFields,
  shownBy,
} from '#machines/index.ts'
import { type ActorInstance, revive } from '../actor-instance.ts'
import type { Bindings } from '../bindings.ts'
import { seedOf } from '../draft.ts'
import { firstMismatch, parsedEventsOf } from '../held/stored-events.ts'
import { entryFrom, type ReplayDeps, startOf } from '../history/history.ts'
import { timersOfEditedMachine } from './added-work.ts'
import { type ActorPast, compareOwnFields, type OwnComparison } from './own-fields.ts'
import { renamesSince } from './renames.ts'
import { withoutCode } from './without-code.ts'

/** What tells which code an actor has last run. */
type LastCode = Pick<ActorRecord, 'address' | 'version' | 'generation' | 'ownFields'>

export type VersionedParts = EditedParts & LastCode

type Deps = Omit<ReplayDeps, 'limits'>

/**
 * Makes an instance from an actor's current record. An outdated actor is fitted to the present code.
 * @throws UnavailableError if the actor lacks its code and is not outdated
 */
export function loadActor(stored: ActorRecord, journal: Journal, bindings: Bindings): ActorInstance {
  const { address, version, generation, status } = stored
  const srcs = stored.child?.srcs ?? []
  const past = pastOf(stored, journal)
  const isOutdated =
    bindings.isOutdated(stored) || (status === 'active' && hasOtherOwnFields(stored, srcs, bindings, past))
  if (!isOutdated) return revive(stored, bindings.of(stored))
  const fit = fitted(plainRecord(stored), srcs, bindings, past)
  if (fit instanceof Error) return unfitActor(stored, fit, journal, bindings)
  const binding = bindings.find(typeOf(address), version, srcs, address)
  // For reads, the actor gets the fitted state, and keeps its old generation. Its timers, invocations and children stay
  // as they are stored, since a commit may write only their changes. The whole fitted record waits in `upgrade`.
  return revive(
    { ...stored, state: fit.record.state },
    { ...binding, generation, upgrade: { ...fit, binding } },
  )
}

/**
 * Returns why a loaded actor cannot continue with the present code. A workflow is replayed for that, and its problem
 * has `isWarning` if it continues but misses a part of an edit.
 */
export function problemOfLoaded({ record, binding, state }: ActorInstance): ReplayProblem | undefined {
  const problem = binding.problem ?? firstMismatch(parsedEventsOf(record), binding.parser)
  if (problem !== undefined) return problem
  return binding.logic.replayProblem?.(
    state,
    record.address,
    false,
    new Set(record.timers.map(({ id }) => id)),
  )
}

/** Whether the actor is suspended because its visit by the deploy pass has killed the process again and again. */
export function hasKilledProcess({ quarantine }: ActorRecord): boolean {
  return quarantine?.suspension?.error.name === 'Poisonous'
}

/** Calls `hasOtherOwnFields` for a record of the journal. */
export function isFromOtherFields(stored: ActorRecord, { journal, bindings }: Deps): boolean {
  return hasOtherOwnFields(stored, stored.child?.srcs ?? [], bindings, pastOf(stored, journal))
}

/** Whether an actor of the present generation needs other own fields than it has stored (own-fields.ts). */
export function hasOtherOwnFields(
  record: LastCode,
  srcs: readonly string[],
  bindings: Bindings,
  past: ActorPast,
): boolean {
  if (!bindings.hasEarlierCode(record.address) || !bindings.hasCode(record)) return false
  try {
    const compared = comparedFields(record, srcs, bindings, past)
    return compared !== undefined && compared.own !== record.ownFields
  } catch {
    // `fitted` gives the reason.
    return true
  }
}

/** Returns the own fields that the present code has added since the record was written. */
export function addedOwnFields(stored: ActorRecord, { journal, bindings }: Deps): readonly FieldPath[] {
  try {
    const compared = comparedFields(stored, stored.child?.srcs ?? [], bindings, pastOf(stored, journal))
    return fieldsBeyond(compared?.own.fields, compared?.was)
  } catch {
    // The actor's version is missing, or the actor does not fit that version's present code.
    return []
  }
}

/** A comparison runs the context function, and both the check for an edit and the fit need it. */
const comparisons = new WeakMap<ActorPast, OwnComparison | undefined>()

function comparedFields(
  record: LastCode,
  srcs: readonly string[],
  bindings: Bindings,
  past: ActorPast,
): OwnComparison | undefined {
  const { address, version, generation } = record
  const binding = bindings.find(typeOf(address), version, srcs, address)
  if (binding.shownFields === undefined && record.ownFields === undefined) return undefined
  const path = srcs.join('/')
  const { builds = [] } = bindings.stateOf(typeOf(address), version) ?? {}
  const last = builds.findLast(
    ({ fields, ...build }) =>
      build.generation === generation && fields?.[path] && shownBy(fields, path) !== 'some',
  )?.fields
  // A build of 2.0 does not count. That release has left no trace of an edit which made the function throw, and its
  // actors must not get the fields of such an edit now.
  const was = shownBy(last, path) === 'all' ? last![path] : undefined
  const shown = { was, is: builds.at(-1)?.fields?.[path] }
  return comparisons.getOrInsertComputed(past, () => compareOwnFields(record, binding, past, shown))
}

/** Calls `fitted` for a record of the journal. */
export function fittedRecord(stored: ActorRecord, { journal, bindings }: Deps): Fitted<ActorRecord> | Error {
  return fitted(plainRecord(stored), stored.child?.srcs ?? [], bindings, pastOf(stored, journal))
}

function pastOf(record: ActorRecord, journal: Journal): ActorPast {
  return { start: once(() => keptStart(record, journal)), format: journal.format }
}

/**
 * Returns the input, time and randomness with which the actor started. Undefined if the actor was imported, or if
 * `keep` has removed its first entry and its record has no copy.
 */
export function keptStart(record: ActorRecord, journal: Journal): KeptStart | undefined {
  const { ownFields } = record
  const start = ownFields?.start ?? startInHistory(record, journal)
  if (start === undefined || ownFields === undefined) return start
  // A fork's history does not say for which version its original's input was meant, but its own fields do.
  const { isForeign: _, ...given } = start
  return { ...given, ...defined({ isForeign: ownFields.isForeign }) }
}

function startInHistory(record: ActorRecord, journal: Journal): KeptStart | undefined {
  const { address, incarnation, seq, version } = record
  const entry = entryFrom(journal, address, incarnation, seq)
  if (entry?.position !== incarnation) return undefined
  const { command, at, entropy } = entry
  const isSpawn = command.kind === 'operator' && command.order.type === 'spawn'
  const isFork = !isSpawn && command.kind !== 'start'
  const given = isFork ? startOf(record, journal) : Object(isSpawn ? command.order : command)
  if (given === undefined || startSnapshotIn(given.input)) return undefined
  const isForeign = isFork || (given.version ?? version) !== version
  const start = { input: given.input, at, seed: seedOf(incarnation, entry.seq), ...defined({ entropy }) }
  return isForeign ? { ...start, isForeign } : start
}

interface Fitted<Parts> {
  readonly record: Parts
  readonly missed: readonly string[]
  readonly timers: readonly AddedTimer[]
}

/**
 * Returns the record as the present code continues it, or the reason why it cannot. Loading, `why`, `verify` and the
 * trial at a deploy all ask this function, so that they agree.
 *
 * Invocations and timers that an edit has added to an active state are not begun, but noted in the record's `marks`.
 * `timers` has those that the upgrade begins, and `missed` describes all else that the actor misses of the edit.
 * @param srcs the path of source names to a child's logic; empty for a root
 */
export function fitted<Parts extends VersionedParts>(
  record: Parts,
  srcs: readonly string[],
  bindings: Bindings,
  past: ActorPast,
): Fitted<Parts> | Error {
  const { address, version } = record
  const type = typeOf(address)
  if (!bindings.hasVersion(type, version)) return missingVersion(type, version)
  try {
    const { logic, behavior, parser } = bindings.find(type, version, srcs, address)
    const [was, is] = [bindings.outlineOf(record), behavior.outline()].map(root => outlinedCode(root, srcs))
    const ofBuilds = knownFields(record, srcs.join('/'), bindings)
    const compared = comparedFields(record, srcs, bindings, past)
    const known =
      compared?.was === undefined ? ofBuilds : ownEdit(compared.was, compared.own.fields, ofBuilds)
    const { start } = past
    const notes: string[] = []
    const fields = known && { ...known, address, parser, start, note: (text: string) => notes.push(text) }
    const renames = renamesSince(record, srcs, bindings)
    const edited = editedRecord(record, logic, was, is, bindings.isRolledBack(record), fields, renames)
    return {
      record: compared ? { ...edited, ownFields: compared.own } : edited,
      timers: timersOfEditedMachine(edited, logic, srcs, bindings),
      missed: [...notes, ...new Set(was && is ? missedEdits(record, was, is, renames.states) : [])],
    }
  } catch (cause) {
    return new Error(
      `it does not fit the edited ${type}@${version}: ${toErrorValue(cause).message}. ` +
        "Undo the edit, or give it a new version with 'previous' or 'migrate'",
    )
  }
}

type KnownEdit = Pick<FieldEdit, 'was' | 'is' | 'builds' | 'isReturn' | 'reads' | 'shapes'>

/** Describes an edit of an actor's own fields. The builds add what they know about the fields that they show. */
function ownEdit(was: Outline, is: Outline, ofBuilds: KnownEdit | undefined): KnownEdit {
  const { reads = { was: 0, is: 0 }, shapes } = ofBuilds ?? {}
  const areReshaped = shapes !== undefined && reshapedFields(shapes.was, shapes.is).length > 0
  // Nothing records which code the actor has run before, so any edit may be a return to that code.
  return { was, is, reads, shapes: areReshaped ? shapes : { was, is }, builds: [], isReturn: true }
}

/**
 * Returns what is known about the fields of the context, in the actor's build and in the present one. Undefined unless
 * both builds have recorded the fields for that path of sources.
 */
function knownFields(
  { address, version, generation }: VersionedParts,
  path: string,
  bindings: Bindings,
): KnownEdit | undefined {
  // `builds` has the definitions with which this version has run, oldest first. The last is the present one, and `own`
  // is the index of the last build of the actor's generation that has recorded its fields.
  const { builds = [], generation: present } = bindings.stateOf(typeOf(address), version) ?? {}
  const fields = builds.map(build => build.fields?.[path])
  const generations = builds.map(build => build.generation)
  const own = fields.findLastIndex((shown, index) => shown && generations[index] === generation)
  const was = fields[own]
  const is = fields.at(-1)
  if (was === undefined || is === undefined) return undefined
  const since = Math.min(generations.indexOf(generation), generations.indexOf(present))
  // If a build before the actor's had a field that is new now, as after a rollback, the actor may still have that
  // field.
  const gained = (shown: Outline | undefined) => fieldsBeyond(shown, was).map(field => field.join('.'))
  const added = gained(is)
  const isReturn = fields.slice(0, own).some(shown => gained(shown).some(field => added.includes(field)))
  const reads = { was: inputReads(builds[own]!.fields, path), is: inputReads(builds.at(-1)!.fields, path) }
  const shapes = { was: fieldShapes(builds[own]!.fields, path), is: fieldShapes(builds.at(-1)!.fields, path) }
  return { was, is, reads, shapes, builds: fields.slice(since).flatMap(shown => shown ?? []), isReturn }
}

export function missingVersion(type: string, version: string): Error {
  return new Error(
    `it runs ${type}@${version}, which is missing: list that version under 'previous', or upgrade the actor`,
  )
}

/**
 * Makes an instance for an actor that does not fit the present code. It can hold commands, and be terminated, reset or
 * upgraded. An upgrade finds the old code's outline in its behavior.
 */
function unfitActor(
  record: ActorRecord,
  problem: Error,
  journal: Journal,
  bindings: Bindings,
): ActorInstance {
  const { binding } = withoutCode(record, journal, bindings)
  const refuse = (): never => {
    throw new UnavailableError(problem.message, record.address, false)
  }
  // A logic with the method `cancel` counts as having a clean-up. So the actor holds a stop by its parent, instead of
  // ending at once without that clean-up.
  const logic = { ...binding.logic, cancel: refuse, isCleaningUp: () => record.cancelled !== undefined }
  const old = outlinedCode(bindings.outlineOf(record))
  const { migration } = binding.behavior
  const behavior = {
    ...binding.behavior,
    ...(old && { kind: old.kind, logic: outlinedLogic(logic, old) }),
    migration: old?.kind === 'workflow' ? migration : { ...migration, workflow: undefined },
  }
  return revive(record, { ...binding, behavior, logic, problem })
}
