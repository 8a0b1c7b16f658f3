/**
 * Notices an edit of a context's fields that no build can show, as when the context function parses its input, and so
 * throws on a stand-in. Each actor of such a function stores its **own fields**: those that the function has made of
 * its input. Whenever the actor is loaded, they are compared with the fields that the present code makes of that input.
 *
 * The stored context cannot take their place. A field that the context lacks may have been deleted, and a field that
 * only the context has may have been assigned later.
 *
 * An actor from before format 14 has no own fields. It gets those of the present code, and no field is added to its
 * context then, since nothing tells an earlier edit from a deleted field.
 */

import { isDeepStrictEqual } from 'node:util'
import { FORMAT_OF } from '#actors/model/formats.ts'
import type { KeptStart, Outline, OwnFields } from '#actors/model/own-fields.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import { startSnapshotIn } from '#actors/model/start-snapshot.ts'
import { defined } from '#actors/util/defined.ts'
import {
  fieldsBeyond,
  machineOf,
  namesNoFieldBeyond,
  ownFields,
  thrownOnInput,
  withoutFields,
} from '#machines/index.ts'
import type { Binding } from '../actor-instance.ts'
import type { Draft } from '../draft.ts'

/** Stores the own fields of an actor that has just started, if it needs them. */
export function recordStartFields(draft: Draft, input: unknown): void {
  if (draft.binding.shownFields === undefined && !draft.deps.isReplay) return
  const { at, seed } = draft.context
  const isImported = startSnapshotIn(input) !== undefined
  recordOwnFields(draft, isImported ? undefined : { input, at, seed })
}

/** Replaces the own fields with those that the draft's code makes of this start. A replay takes them from the entry. */
export function recordOwnFields(draft: Draft, start: KeptStart | undefined): void {
  const { binding, record } = draft
  const own = draft.decisions.ownFields(() => {
    if (start === undefined || binding.shownFields === undefined || record.status !== 'active')
      return undefined
    const fields = ownFields(binding, start)
    return typeof fields === 'object' ? storedForm(fields, start, binding) : undefined
  })
  if (own === undefined) return
  record.ownFields = own
  draft.addSize(own)
}

function storedForm(fields: Outline, { input, at, seed, isForeign }: KeptStart, binding: Binding): OwnFields {
  const start = binding.behavior.keep && { input, at, seed }
  return { fields, ...defined({ isForeign, start }) }
}

/** What is known about an actor besides its record. Each object serves one record, and one state of the code. */
export interface ActorPast {
  /** Reads the actor's start. Returns undefined if that is no longer known. */
  start(): KeptStart | undefined
  /** The format of the actor's journal. */
  readonly format: number
}

export interface OwnComparison {
  /** The fields that the actor has begun with. Undefined if they are not known, so that no edit can be noticed. */
  readonly was: Outline | undefined
  /** What the actor stores from now on. This is the stored object itself if nothing has changed. */
  readonly own: OwnFields
}

/** The fields that builds have shown for an actor's context. */
export interface ShownByBuilds {
  /** Those of the last build that the actor may have run, provided that this build has shown all its fields. */
  readonly was: Outline | undefined
  /** Those of the present build. */
  readonly is: Outline | undefined
}

/**
 * Compares an actor's own fields with those of the present code. Returns undefined if the actor needs no own fields, or
 * if its input is not known.
 * @throws Error if the context function throws on the actor's input, unless its text shows that no field is new
 */
export function compareOwnFields(
  { ownFields: stored }: Pick<ActorRecord, 'ownFields'>,
  binding: Binding,
  past: ActorPast,
  shown: ShownByBuilds,
): OwnComparison | undefined {
  const needsThem = binding.shownFields !== undefined && past.format >= FORMAT_OF.ownFields
  const start = stored !== undefined || needsThem ? past.start() : undefined
  if (start === undefined) return undefined
  const known = stored?.fields ?? shown.was
  const fields = ownFields(binding, start, known)
  if (fields === undefined && binding.shownFields === 'none' && known !== undefined && !start.isForeign) {
    if (namesNoFieldBeyond(known, binding.logic.contextText))
      return stored && { was: stored.fields, own: stored }
    const thrown = thrownOnInput(binding, start)
    throw new Error(`its context function now throws on its input (${thrown}), so it may lack a new field`)
  }
  if (typeof fields !== 'object') return undefined
  const was = stored?.fields ?? assumedFields(shown, fields, keysThatMayBeAbsent(start, binding))
  const hasStart = stored?.start !== undefined || binding.behavior.keep === undefined
  if (stored !== undefined && hasStart && isDeepStrictEqual(stored.fields, fields))
    return { was, own: stored }
  return { was, own: { ...stored, ...storedForm(fields, start, binding) } }
}

/**
 * Returns the keys that a spread of the input may copy, although the context rightly lacks them. A store may have
 * deleted such a field, and `migrate` may have dropped it. A machine cannot delete a field.
 */
function keysThatMayBeAbsent({ input, isForeign }: KeptStart, { logic }: Binding): readonly string[] {
  return isForeign || machineOf(logic) === undefined ? Object.keys(Object(input)) : []
}

/**
 * Stands in for the own fields of an actor that has needed none so far, at the edit which makes its function throw on a
 * stand-in or branch.
 */
function assumedFields(
  { was, is }: ShownByBuilds,
  own: Outline,
  inputKeys: readonly string[],
): Outline | undefined {
  return was && withoutFields(asOwnFields(was, own, inputKeys), fieldsBeyond(is, was))
}

/**
 * Completes the fields that a build has shown with those that come from the input, which a stand-in cannot show. An
 * inner object without shown fields is a table of such keys.
 */
function asOwnFields(shown: Outline, own: Outline | undefined, inputKeys: readonly string[]): Outline {
  if (typeof shown !== 'object' || typeof own !== 'object') return shown
  const ofInput = Object.entries(own).filter(([name]) => inputKeys.includes(name))
  const ofBuild = Object.entries(shown).map(([name, part]) => {
    const isTable = typeof part === 'object' && Object.keys(part).length === 0
    return [name, isTable && typeof own[name] === 'object' ? own[name] : asOwnFields(part, own[name], [])]
  })
  return Object.fromEntries([...ofInput, ...ofBuild])
}
