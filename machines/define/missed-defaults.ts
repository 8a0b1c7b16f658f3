/**
 * Finds the defaults of an input's schema that a waiting machine or store lacks in its context. A context function that
 * returns or spreads its input shows no fields, so edited-context.ts cannot add them. They are only reported, because a
 * default that is filled in unasked could change the price of a waiting order.
 */

import { copyKnown } from '#actors/codec/codec.ts'
import { isPlainObject } from '#actors/codec/error-fields.ts'
import type { Address } from '#actors/model/address.ts'
import type { ActorLogic, Parser } from '#actors/model/logic.ts'
import type { KeptStart } from '#actors/model/own-fields.ts'
import { type Shapes, shapesOf } from '../common/json-shapes.ts'
import { defaultedFields, gainedIn } from '../workflow/added-defaults.ts'
import { initialContext, standIn } from './context-fields.ts'
import { inputWithDefaults } from './input-defaults.ts'

interface WaitingActor {
  readonly address: Address
  readonly context: unknown
  readonly start: KeptStart | undefined
}

/** Returns a warning for each field that the actor lacks, and that a new actor gets from a default. */
export function missedDefaults(actor: WaitingActor, logic: ActorLogic, parser: Parser): string[] {
  // A fork's input may have been meant for another version. It serves only a function that throws on a stand-in.
  const isUsable = !actor.start?.isForeign || initialContext(logic, 1) === undefined
  const start = isUsable ? actor.start : undefined
  const completed = start && inputWithDefaults(start, parser)
  const paths = [
    ...(start && completed ? missedSinceStart({ ...actor, start }, completed.input, logic) : []),
    ...(completed?.isComplete ? [] : missedByDeclaration(actor, logic, parser)),
  ]
  return Array.from(
    new Set(paths),
    path =>
      `an actor began before its input's schema had a default for '${path}', so it reads undefined there: name the field in the context function, or give the default where the field is read`,
  )
}

/**
 * Compares the contexts that the actor's own input gives with and without today's defaults.
 * @param input that input, with the defaults that are certain
 */
function missedSinceStart(
  { address, context, start }: WaitingActor & { readonly start: KeptStart },
  input: unknown,
  logic: ActorLogic,
): string[] {
  const parsed = { ...start, input }
  if (gainedIn(start.input, parsed.input, 'input').length === 0) return []
  const [was, is] = [start, parsed].map(kept => initialContext(logic, 1, copyKnown(kept), address))
  const lacking = gainedIn(context, is, 'context')
  // A context function that throws without the defaults leaves nothing to compare with.
  if (was === undefined) return lacking
  return gainedIn(was, is, 'context').filter(path => lacking.includes(path))
}

/** Makes an input from the JSON Schema, and looks where the context function puts the fields that have a default. */
function missedByDeclaration({ context }: WaitingActor, logic: ActorLogic, parser: Parser): string[] {
  const defaults = new Set<unknown>()
  const input = sampleOf(shapesOf(parser.schemas?.input), defaults)
  const lackingIn = (stored: unknown, initial: unknown, path: string): string[] => {
    if (stored === undefined) return defaults.has(initial) ? [path] : []
    if (Array.isArray(stored) && Array.isArray(initial))
      return stored.flatMap(item => lackingIn(item, initial[0], `${path}[]`))
    if (!isPlainObject(stored) || !isPlainObject(initial)) return []
    return Object.keys(initial).flatMap(key => lackingIn(stored[key], initial[key], `${path}.${key}`))
  }
  return lackingIn(context, initialContext(logic, 1, { input, at: 0, seed: 0 }), 'context')
}

/**
 * Makes a value with the objects and lists that a schema returns, and with a stand-in for each other part.
 * @param defaults collects the parts for which the schema has a default
 */
function sampleOf(shapes: Shapes, defaults: Set<unknown>): unknown {
  const [given, returned] = shapes
  if (returned?.items) return [sampleOf([given?.items, returned.items], defaults)]
  if (returned?.properties === undefined) return standIn(1)
  const fields = Object.entries(returned.properties).map(([key, shape]) => [
    key,
    sampleOf([given?.properties?.[key], shape], defaults),
  ])
  const sample = Object.fromEntries(fields)
  for (const key of defaultedFields(shapes)) defaults.add(sample[key])
  return sample
}
