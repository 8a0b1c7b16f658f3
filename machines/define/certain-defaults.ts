/**
 * Decides which of the values that a schema adds to a stored input may reach a context.
 *
 * The stored input is the schema's earlier result, and the value that the caller gave is gone. Suppose that a transform
 * caps `cents`, and an edit makes it return `fee: cents / 10` too. A second parse computes that fee from the capped
 * amount. So an added value counts only if it is a field that the schema takes, and is unrelated to the stored values.
 */

import { copyKnown } from '#actors/codec/codec.ts'
import { isPlainObject } from '#actors/codec/error-fields.ts'
import type { Parser } from '#actors/model/logic.ts'
import type { KeptStart } from '#actors/model/own-fields.ts'
import { type Shape, shapesOf, variantsOf } from '../common/json-shapes.ts'
import { type FieldPath, hashOf } from './context-fields.ts'
import { inputWithDefaults, parseAgain } from './input-defaults.ts'

/** How many values of one input are varied, to see what depends on them. */
const VARIED_VALUES_MAX = 32

type Parse = (input: unknown) => unknown

/** Like `inputWithDefaults`, without the values that a transform may have computed. */
export function inputWithCertainDefaults(
  start: KeptStart,
  parser: Parser,
): { input: unknown; isComplete: boolean } {
  const completed = inputWithDefaults(start, parser)
  const added = [...addedPaths(start.input, completed.input, [])]
  if (added.length === 0) return completed
  const [given] = shapesOf(parser.schemas?.input)
  const parse: Parse = input => parseAgain(start, parser, input).value
  const doubtful = [
    ...added.filter(path => !mayTake(given, path)),
    ...dependingOnStored(start.input, added, parse),
    ...affectingStored(start.input, completed.input, added, parse),
  ]
  if (doubtful.length === 0) return completed
  let input = copyKnown(completed.input)
  for (const path of doubtful) input = put(input, path, undefined)
  return { input, isComplete: false }
}

/** Whether a caller could give a value at this path. That is assumed where the JSON Schema lists no fields. */
function mayTake(shape: Shape | undefined, [name, ...rest]: FieldPath): boolean {
  if (shape === undefined || name === undefined) return true
  const variants = variantsOf(shape)?.filter(({ type }) => type !== 'null')
  if (variants !== undefined) return variants.some(variant => mayTake(variant, [name, ...rest]))
  if (shape.properties === undefined) return mayTake(shape.items, rest)
  return Object.hasOwn(shape.properties, name) && mayTake(shape.properties[name], rest)
}

/** Returns the added values that change when a stored value is varied. */
function dependingOnStored(stored: unknown, added: readonly FieldPath[], parse: Parse): FieldPath[] {
  const [once, again] = [parse(stored), parse(stored)]
  if (once === undefined) return []
  const differsIn = (other: unknown, path: FieldPath) => hashOf(at(other, path)) !== hashOf(at(once, path))
  const results = variedResults(stored, leafPaths(stored, []), parse)
  // A default such as a generated id differs in any two parses, which shows no dependency.
  return added.filter(path => !differsIn(again, path) && results.some(result => differsIn(result, path)))
}

/**
 * Returns the added values from which the schema computes a stored one. An earlier transform may have used up such a
 * field, as `{ cents: cents - discount }` does, so its absence does not show that the caller gave none.
 */
function affectingStored(
  stored: unknown,
  completed: unknown,
  added: readonly FieldPath[],
  parse: Parse,
): FieldPath[] {
  const storedPaths = leafPaths(stored, []).take(VARIED_VALUES_MAX).toArray()
  const hashOfStored = (result: unknown) => hashOf(storedPaths.map(path => at(result, path)))
  const once = parse(completed)
  if (once === undefined) return []
  return added.slice(0, VARIED_VALUES_MAX).filter(path => {
    const results = variedResults(completed, leafPaths(at(completed, path), path), parse)
    return results.some(result => hashOfStored(result) !== hashOfStored(once))
  })
}

/** Parses the input with other values at each of these paths in turn. What the schema refuses is left out. */
function variedResults(input: unknown, paths: Generator<FieldPath>, parse: Parse): unknown[] {
  return paths
    .take(VARIED_VALUES_MAX)
    .flatMap(path => othersThan(at(input, path)).map(other => parse(put(copyKnown(input), path, other))))
    .filter(result => result !== undefined)
    .toArray()
}

function othersThan(value: unknown): readonly unknown[] {
  if (typeof value === 'number') return [0, value - 1, value + 1, value * 1_000_000 + 1]
  if (typeof value === 'bigint') return [0n, value * 1_000_000n + 1n]
  if (typeof value === 'string') return ['', `x${value}`, value.toUpperCase()]
  return typeof value === 'boolean' ? [!value] : []
}

function isBranch(value: unknown): value is Record<string, unknown> {
  return isPlainObject(value) || Array.isArray(value)
}

/** Yields the outermost paths at which only `completed` has a value. */
function* addedPaths(stored: unknown, completed: unknown, path: FieldPath): Generator<FieldPath> {
  if (stored === undefined && completed !== undefined) yield path
  if (!isBranch(stored) || !isBranch(completed) || stored === completed) return
  for (const [name, part] of Object.entries(completed)) yield* addedPaths(stored[name], part, [...path, name])
}

/** Yields the paths of the values that are no object or list, outermost first, so that a long list hides no field. */
function* leafPaths(root: unknown, rootPath: FieldPath): Generator<FieldPath> {
  const found: [unknown, FieldPath][] = [[root, rootPath]]
  for (const [value, path] of found) {
    if (!isBranch(value)) yield path
    else for (const [name, part] of Object.entries(value)) found.push([part, [...path, name]])
  }
}

/** Unlike `valueAt`, this also looks into lists. */
function at(value: unknown, path: FieldPath): unknown {
  return path.reduce((part, name) => (isBranch(part) ? part[name] : undefined), value)
}

/** Replaces a value in place, or deletes it if `value` is undefined. Returns the whole input. */
function put(input: unknown, path: FieldPath, value: unknown): unknown {
  if (path.length === 0) return value
  const parent = Object(at(input, path.slice(0, -1)))
  if (value === undefined) delete parent[path.at(-1)!]
  else parent[path.at(-1)!] = value
  return input
}
