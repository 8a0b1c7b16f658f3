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
import { machineOf, ownFields, type ShownFields } from '#machines/index.ts'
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

/** What is known about an actor besides its record. */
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

/** The last build of an actor's generation that has shown its fields. */
export interface ShownBuild {
  readonly fields: Outline
  readonly shown: ShownFields | undefined
}

/**
 * Compares an actor's own fields with those of the present code. Returns undefined if the actor needs no own fields, or
 * if its input is not known.
 * @throws Error if nothing shows the fields any more, because the context function throws on the actor's input
 */
export function compareOwnFields(
  { ownFields: stored }: Pick<ActorRecord, 'ownFields'>,
  binding: Binding,
  past: ActorPast,
  build: ShownBuild | undefined,
): OwnComparison | undefined {
  const needsThem = binding.shownFields !== undefined && past.format >= FORMAT_OF.ownFields
  const start = stored !== undefined || needsThem ? past.start() : undefined
  if (start === undefined) return undefined
  const showsNone = binding.shownFields === 'none'
  // 2.0 has not stored a build that shows no fields, so a build of 2.0 may not be the last that the actor has run.
  const shown = showsNone && build?.shown === 'all' ? build.fields : undefined
  const known = stored?.fields ?? shown
  const fields = ownFields(binding, start, known)
  if (fields === undefined && showsNone && known !== undefined && !start.isForeign)
    throw new Error('its context function now throws on its input, so its fields cannot be compared')
  if (typeof fields !== 'object') return undefined
  const was = stored?.fields ?? (shown && asOwnFields(shown, fields, keysThatMayBeDeleted(start, binding)))
  const hasStart = stored?.start !== undefined || binding.behavior.keep === undefined
  if (stored !== undefined && hasStart && isDeepStrictEqual(stored.fields, fields))
    return { was, own: stored }
  return { was, own: { ...stored, ...storedForm(fields, start, binding) } }
}

/** A store may have got a field by a spread of its input, and deleted it since. A machine cannot delete a field. */
function keysThatMayBeDeleted({ input }: KeptStart, { logic }: Binding): readonly string[] {
  return machineOf(logic) === undefined ? Object.keys(Object(input)) : []
}

/**
 * Completes the fields that a build has shown with those that a stand-in cannot show, for the first edit after which
 * the function throws on it. An inner object without shown fields is a table, whose keys come from the input.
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
