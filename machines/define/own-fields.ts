/**
 * Finds out which fields a context function gives to one actor, by calling the function with that actor's input. This
 * serves the functions whose fields a stand-in does not show (context-fields.ts), and the check of `migrate`.
 *
 * Invariant: a default that reaches the context only through a spread or returned input is no field. Filling it in
 * could change the price of a waiting order.
 */

import { copyKnown, toErrorValue } from '#actors/codec/codec.ts'
import { isPlainObject } from '#actors/codec/error-fields.ts'
import type { Behavior } from '#actors/model/definition.ts'
import type { ActorLogic, Parser } from '#actors/model/logic.ts'
import type { KeptStart, Outline } from '#actors/model/own-fields.ts'
import { unrepeatableSeed } from '../common/random-pools.ts'
import {
  type FieldPath,
  fieldsBeyond,
  fieldsIn,
  hashOf,
  initialContext,
  PROBE_KEY,
  SHAPES,
  STAND_IN_MS,
  VARIES,
  valueAt,
} from './context-fields.ts'
import { inputWithDefaults } from './input-defaults.ts'
import { partOf } from './outline.ts'

interface Code {
  readonly logic: ActorLogic
  readonly parser?: Parser | undefined
}

/** An inner object with more keys than this is a table of data, whose keys are no fields. */
const INNER_FIELDS_MAX = 32
/** How many objects within an input are searched for the origin of a default. */
const INPUT_OBJECTS_MAX = 32
const THROWN_CHARS_MAX = 300
const NULL = hashOf(null)

/**
 * Outlines the fields that the context function makes of an actor's input. Returns undefined if the function throws.
 * @param known the fields that the actor has had so far. Without it, no default is left out.
 */
export function ownFields(code: Code, start: KeptStart, known?: Outline): Outline | undefined {
  const { makeInput, context } = acceptedInput(code, start)
  if (context === undefined) return undefined
  // A key that depends on the time or on chance is data, so only the keys of both calls count.
  const other = contextOf(code.logic, makeInput(), start.at + STAND_IN_MS) ?? context
  const fields = withoutData(fieldsIn(context, other))
  const defaults = fieldsBeyond(fields, known).filter(path =>
    isUnnamedDefault(path, code.logic, makeInput, start.at),
  )
  return withoutFields(fields, defaults)
}

/** Describes in one line what the context function throws on an actor's input. Undefined if it throws nothing. */
export function thrownOnInput({ logic, parser }: Code, start: KeptStart): string | undefined {
  const { input } = parser ? inputWithDefaults(start, parser) : start
  let text: string | undefined
  const moment = { input: copyKnown(input), at: start.at, seed: unrepeatableSeed() }
  initialContext(logic, 1, moment, undefined, undefined, thrown => {
    const { name, message } = toErrorValue(thrown)
    text = `${name}: ${message}`.replaceAll(/\s+/g, ' ').slice(0, THROWN_CHARS_MAX).toWellFormed()
  })
  return text
}

export function withoutFields(fields: Outline, paths: readonly FieldPath[]): Outline {
  if (paths.length === 0) return fields
  const copy = structuredClone(fields)
  for (const path of paths) delete Object(partOf(copy, ...path.slice(0, -1)))[path.at(-1)!]
  return copy
}

/** The seed is random, because a library for ids may keep the random values that it draws for later calls. */
function contextOf(logic: ActorLogic, input: unknown, at: number): unknown {
  return initialContext(logic, 1, { input, at, seed: unrepeatableSeed() })
}

/**
 * Returns a function that copies the actor's input in a form that the context function takes. That is the stored form
 * if possible. Otherwise the input gets the defaults that its schema has gained, but a spread does not copy them.
 * `context` is made of that input, and is undefined if the function takes neither form.
 */
function acceptedInput(
  { logic, parser }: Code,
  start: KeptStart,
): { makeInput(): unknown; context: unknown } {
  const tried = (makeInput: () => unknown) => ({
    makeInput,
    context: contextOf(logic, makeInput(), start.at),
  })
  const stored = tried(() => copyKnown(start.input))
  if (stored.context !== undefined || parser === undefined) return stored
  const { input } = inputWithDefaults(start, parser)
  return tried(() => withAdditionsHidden(copyKnown(input), start.input))
}

/** Makes the properties that `stored` lacks non-enumerable, in place. */
function withAdditionsHidden(input: unknown, stored: unknown): unknown {
  if (!isPlainObject(input) || !isPlainObject(stored)) return input
  for (const name of Object.keys(input)) {
    if (Object.hasOwn(stored, name)) withAdditionsHidden(input[name], stored[name])
    else Object.defineProperty(input, name, { enumerable: false })
  }
  return input
}

/**
 * Keeps the hash of a value only if it is a usual initial value, such as 0 or an empty list. Any other value may come
 * from the input, and so counts as data that a rename would lose.
 */
function withoutData(fields: Outline, isInner = false): Outline {
  if (typeof fields !== 'object') return SHAPES.has(fields) || fields === NULL ? fields : VARIES
  const parts = Object.entries(fields)
  if (isInner && parts.length > INNER_FIELDS_MAX) return VARIES
  return Object.fromEntries(parts.map(([name, part]) => [name, withoutData(part, true)]))
}

/**
 * Whether a new field is the default of a schema that the function itself parses and spreads, as in
 * `{ ...schema.parse(input) }`.
 *
 * Such a schema takes an input in which the field is undefined, and refuses one in which it is a symbol. The same holds
 * for `{ fee: schema.parse(input).fee }`, so only the function's text shows whether it names the field.
 */
function isUnnamedDefault(path: FieldPath, logic: ActorLogic, makeInput: () => unknown, at: number): boolean {
  const name = path.at(-1)!
  if (new RegExp(`(?<![\\w$])${RegExp.escape(name)}(?![\\w$])`).test(logic.contextText ?? '')) return false
  const accepts = (parentPath: FieldPath, value: unknown): boolean => {
    const input = makeInput() ?? {}
    Object.defineProperty(valueAt(input, parentPath), name, { value, enumerable: true, configurable: true })
    return contextOf(logic, input, at) !== undefined
  }
  const stored = makeInput() ?? {}
  return objectPathsIn(stored)
    .take(INPUT_OBJECTS_MAX)
    .filter(parentPath => valueAt(stored, [...parentPath, name]) === undefined)
    .some(parentPath => accepts(parentPath, undefined) && !accepts(parentPath, Symbol(name)))
}

function* objectPathsIn(value: unknown, path: FieldPath = []): Generator<FieldPath> {
  if (!isPlainObject(value)) return
  yield path
  for (const [name, part] of Object.entries(value)) yield* objectPathsIn(part, [...path, name])
}

/** The fields of the version from which an actor is upgraded. They differ if the actor has missed an edit. */
export interface OldFields {
  readonly ofActor: Outline | undefined
  readonly ofLastBuild: Outline | undefined
  /** Whether the actor has not fitted the last build. That build may hide the fields that it adds. */
  readonly isStoppedByEdit: boolean
}

/**
 * Throws if the result of `migrate` lacks a field with which a new actor begins. No value is filled in, since the field
 * may be an old one under a new name.
 * @param start has the input of the old version, if that is known
 */
export function assertOmitsNoField(
  context: unknown,
  oldFields: OldFields,
  to: Behavior,
  start: KeptStart | undefined,
): void {
  const shown = to.fields?.()?.['']
  const own = start && ownFields(to, start, {})
  const copied = start ? keysCopiedFromInput(to.logic, start) : []
  const outermost = [
    ...fieldsBeyond(shown, {}),
    ...fieldsBeyond(own, {}).filter(([name]) => !copied.includes(name!)),
  ]
  // An inner object may lose keys in an actor's life, so an inner field counts only if the actor never had it.
  const inner = fieldsBeyond(shown, oldFields.ofActor ?? oldFields.ofLastBuild)
  // For an actor that has missed the edit which added `fee`, `{ fee: old.context.fee }` is undefined by mistake.
  const hasMissedEdit =
    oldFields.isStoppedByEdit || fieldsBeyond(oldFields.ofLastBuild, oldFields.ofActor).length > 0
  // A field is optional if a new actor with this input would begin with undefined there.
  const input = start && (to.parser ? inputWithDefaults(start, to.parser) : start).input
  const initial = (start && contextOf(to.logic, copyKnown(input), start.at)) ?? initialContext(to.logic, 1)
  const omitted = [...outermost, ...inner].filter(path => {
    const parent = valueAt(context, path.slice(0, -1))
    if (!isPlainObject(parent)) return false
    const isMissing = hasMissedEdit
      ? valueAt(context, path) === undefined
      : !Object.hasOwn(parent, path.at(-1)!)
    return isMissing && valueAt(initial, path) !== undefined
  })
  if (omitted.length === 0) return
  const names = [...new Set(omitted.map(path => `'${path.join('.')}'`))].join(', ')
  const advice = hasMissedEdit
    ? 'An edit has added a field while this actor waited, so old.context lacks it: give each field a value, or null'
    : 'Give each field a value in migrate, or undefined'
  throw new Error(`migrate returned a context without ${names}. ${advice}`)
}

/**
 * If the function spreads or returns its input, the keys of an old version's input are no fields of the new version.
 */
function keysCopiedFromInput(logic: ActorLogic, { input, at }: KeptStart): readonly string[] {
  if (!isPlainObject(input)) return []
  const context = contextOf(logic, { ...copyKnown(input), [PROBE_KEY]: 1 }, at)
  return valueAt(context, [PROBE_KEY]) === undefined ? [] : Object.keys(input)
}
