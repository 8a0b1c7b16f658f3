/** Reads the JSON Schemas of a Standard Schema, which describe its values without running it. */

import type { StandardJSONSchemaV1 } from '@standard-schema/spec'

/** The parts of a JSON Schema that say which fields a value has, and of which types. */
export interface Shape {
  /** Absent for a value that JSON cannot describe, such as a date or the result of a transform. */
  readonly type?: string | readonly string[]
  readonly format?: string
  readonly default?: unknown
  readonly properties?: Readonly<Record<string, Shape>>
  readonly required?: readonly string[]
  readonly items?: Shape
  readonly anyOf?: readonly Shape[]
  readonly oneOf?: readonly Shape[]
}

/** The JSON Schemas of what a schema takes and of what it returns. */
export type Shapes = readonly (Shape | undefined)[]

/** `verify` asks for the shapes once for each actor. */
const knownShapes = new WeakMap<object, readonly Shape[]>()

/**
 * Returns the JSON Schemas of what a schema takes and of what it returns. The list is empty if the library does not
 * implement Standard JSON Schema, or cannot convert this schema.
 */
export function shapesOf(schema: unknown): readonly Shape[] {
  if (schema === undefined) return []
  return knownShapes.getOrInsertComputed(schema as object, convertedShapes)
}

/** Like `shapesOf`, without a cache. */
export function convertedShapes(schema: unknown): readonly Shape[] {
  try {
    const { jsonSchema } = (schema as StandardJSONSchemaV1)['~standard']
    const options = { target: 'draft-2020-12', libraryOptions: { unrepresentable: 'any' } }
    return [jsonSchema.input(options), jsonSchema.output(options)]
  } catch {
    return []
  }
}

/** The alternatives of a union, or undefined if the shape is no union. */
export function variantsOf(shape: Shape): readonly Shape[] | undefined {
  if (typeof shape.type === 'object') return shape.type.map(type => ({ ...shape, type }))
  return shape.anyOf ?? shape.oneOf
}
