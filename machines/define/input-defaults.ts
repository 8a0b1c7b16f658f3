/**
 * Adds to an actor's stored input the defaults that its schema has gained. The stored input has been parsed already,
 * and a second parse could convert its values again, so only missing values are taken from the schema.
 */

import { isDeepStrictEqual } from 'node:util'
import { copyKnown } from '#actors/codec/codec.ts'
import { isPlainObject } from '#actors/codec/error-fields.ts'
import type { Parsed, Parser } from '#actors/model/logic.ts'
import type { KeptStart } from '#actors/model/own-fields.ts'
import { runDeterministically } from '../common/deterministic-window.ts'
import { convertedShapes, type Shape, variantsOf } from '../common/json-shapes.ts'
import { unrepeatableSeed } from '../common/random-pools.ts'
import { hashOf, STAND_IN_MS } from './context-fields.ts'

/**
 * Returns the input with what the schema adds to it. `isComplete` says that the schema has no other defaults. The
 * result shows which fields there are, but only `inputWithCertainDefaults` may give values to a context.
 */
export function inputWithDefaults(start: KeptStart, parser: Parser): { input: unknown; isComplete: boolean } {
  const parsed = withDefaults(start, parser)
  if (parsed !== undefined) return { input: parsed.input, isComplete: true }
  const schema = parser.schemas?.input
  if (schema === undefined) return { input: start.input, isComplete: false }
  const [shape, other] = twoConversions.getOrInsertComputed(schema as object, convertTwice)
  return { input: withDeclaredDefaults(start.input, shape, other), isComplete: false }
}

/**
 * Takes the defaults from a parse of the input. Returns undefined if the schema refuses the input, or if what it adds
 * changes with each parse.
 */
function withDefaults(start: KeptStart, parser: Parser): KeptStart | undefined {
  const parse = (input: unknown) => parseAgain(start, parser, input)
  const once = parse(start.input)
  if (once.problem !== undefined) return undefined
  const input = filled(start.input, once.value)
  return hashOf(input) === hashOf(filled(start.input, parse(once.value).value))
    ? { ...start, input }
    : undefined
}

/** Parses a copy of an input, with the time and the seed of the actor's start. */
export function parseAgain(start: KeptStart, parser: Parser, input: unknown): Parsed {
  return runDeterministically(start, () => parser.input(copyKnown(input)))
}

/** Returns `stored`, with whatever it lacks at any depth taken from `parsed`. */
function filled(stored: unknown, parsed: unknown): unknown {
  if (Array.isArray(stored) && Array.isArray(parsed))
    return stored.map((item, at) => filled(item, parsed[at]))
  if (!isPlainObject(stored) || !isPlainObject(parsed)) return stored === undefined ? parsed : stored
  const own = Object.entries(stored).map(([name, value]) => [name, filled(value, parsed[name])])
  return { ...parsed, ...Object.fromEntries(own) }
}

const twoConversions = new WeakMap<object, readonly (Shape | undefined)[]>()

/** Converts a schema's result at two times and with two seeds, so that a default such as a random id differs. */
function convertTwice(schema: unknown): readonly (Shape | undefined)[] {
  return [1, 2].map(number => {
    const moment = { at: number * STAND_IN_MS, seed: unrepeatableSeed() }
    const [, returned] = runDeterministically(moment, () => convertedShapes(schema))
    return returned
  })
}

/**
 * Takes the defaults from the JSON Schema of a schema's result. This needs no parse, so it works for a schema whose
 * transform refuses its own result.
 * @param other a second conversion of the same schema
 */
function withDeclaredDefaults(value: unknown, shape: Shape | undefined, other: Shape | undefined): unknown {
  if (shape === undefined) return value
  if (value === undefined) {
    const isCertain = isJson(shape.default, shape) && isDeepStrictEqual(shape.default, other?.default)
    return isCertain ? copyKnown(shape.default) : undefined
  }
  if (Array.isArray(value)) return value.map(item => withDeclaredDefaults(item, shape.items, other?.items))
  if (!isPlainObject(value)) return value
  const parts = Object.entries(shape.properties ?? {})
    .map(([name, part]) => [name, withDeclaredDefaults(value[name], part, other?.properties?.[name])])
    .filter(([, part]) => part !== undefined)
  return { ...value, ...Object.fromEntries(parts) }
}

/**
 * Whether the schema declares a type for each part of its default. A part without a type may be one that JSON has
 * changed, such as a date, or that a transform would change.
 */
function isJson(value: unknown, shape: Shape | undefined): boolean {
  if (value === null) return true
  if (shape === undefined) return false
  const variants = variantsOf(shape)
  if (variants !== undefined) return variants.every(variant => isJson(value, variant))
  if (shape.type === undefined) return false
  if (shape.type === 'array' && Array.isArray(value)) return value.every(item => isJson(item, shape.items))
  if (shape.type !== 'object' || !isPlainObject(value)) return true
  return Object.entries(value).every(([name, part]) => isJson(part, shape.properties?.[name]))
}
