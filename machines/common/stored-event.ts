/**
 * Compares an event that an earlier schema has returned with what today's schema returns.
 *
 * No schema runs, since one with a transform would convert the event again, or refuse its own result. The JSON Schema
 * of its result is read instead, so only the parts that have a type in JSON are compared.
 */

import { isPlainObject } from '#actors/codec/error-fields.ts'
import type { ActorEvent } from '#actors/model/command.ts'
import type { Parser } from '#actors/model/logic.ts'
import { type Shape, shapesOf, variantsOf } from './json-shapes.ts'
import { schemaFor } from './schemas.ts'

/** Returns an error if the event lacks a required field, or has one of another type. The error counts as a bug. */
export function mismatchOfStored(event: ActorEvent, parser: Parser | undefined): TypeError | undefined {
  const [given, returned] = shapesOf(parserSchemaFor(event.type, parser))
  const mismatch = mismatchIn(event, given, returned, '')
  if (mismatch === undefined) return undefined
  return new TypeError(
    `the event '${event.type}' was stored before its schema was edited, and ${mismatch}: ` +
      'let the schema and the code take the old form too',
  )
}

/** The schema that the option `events` has for a type. */
export function parserSchemaFor(type: string, parser: Parser | undefined): unknown {
  return schemaFor(Object(parser?.schemas).events, type)
}

/** `given` describes what the schema takes at that path, and `returned` what it returns. */
function mismatchIn(
  value: unknown,
  given: Shape | undefined,
  returned: Shape | undefined,
  path: string,
): string | undefined {
  if (returned === undefined) return undefined
  const variants = variantsOf(returned)
  if (variants !== undefined) {
    const mismatches = variants.map(variant => mismatchIn(value, undefined, variant, path))
    return mismatches.includes(undefined) ? undefined : mismatches[0]
  }
  if (typeof returned.type !== 'string') return undefined
  if (value === undefined) return `it lacks '${path}'`
  const type = jsonTypeOf(value)
  // A library may describe a date or a file as a string of some format.
  if (type === undefined && returned.format !== undefined) return undefined
  if (type !== returned.type.replace('integer', 'number')) return `its '${path}' is no ${returned.type}`
  if (isPlainObject(value)) return mismatchInFields(value, given, returned, path)
  // In a tuple, `items` describes only the items after the listed ones.
  if (!Array.isArray(value) || 'prefixItems' in returned) return undefined
  // JSON Schema cannot say that an item is optional.
  const mismatchInItem = (item: unknown, index: number) =>
    item === undefined ? undefined : mismatchIn(item, given?.items, returned.items, `${path}[${index}]`)
  return value
    .values()
    .map(mismatchInItem)
    .find(mismatch => mismatch !== undefined)
}

function mismatchInFields(
  value: Readonly<Record<string, unknown>>,
  given: Shape | undefined,
  returned: Shape,
  path: string,
): string | undefined {
  for (const [name, field] of Object.entries(returned.properties ?? {})) {
    const givenField = given?.properties?.[name]
    const fieldPath = path === '' ? name : `${path}.${name}`
    // A default is not filled in, and the code may have one of its own.
    const isRequired = (given ?? returned).required?.includes(name) === true && !('default' in field)
    if (value[name] === undefined && !(isRequired && returned.required?.includes(name))) continue
    // The result of a transform has no type, but its key is there if the schema takes a required value.
    if (!Object.hasOwn(value, name) && givenField?.type !== undefined) return `it lacks '${fieldPath}'`
    const mismatch = mismatchIn(value[name], givenField, field, fieldPath)
    if (mismatch !== undefined) return mismatch
  }
  return undefined
}

/** Undefined for an object that JSON does not have, such as a date. */
function jsonTypeOf(value: unknown): string | undefined {
  if (value === null) return 'null'
  if (Array.isArray(value)) return 'array'
  if (typeof value === 'bigint') return undefined
  return typeof value !== 'object' || isPlainObject(value) ? typeof value : undefined
}
