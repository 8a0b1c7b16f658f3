/** Checks a value against its JSON Schema. The validator is large, so the first form loads this module. */

import { type OutputUnit, type SchemaObject as Schema, Validator } from '@cfworker/json-schema'
import type { JsonSchema } from '#actors/contract/definition.ts'

/** Errors with these keywords only say that a part of the value has an error. */
const SUMMARIES = new Set(['properties', 'items', 'prefixItems', 'allOf', 'anyOf', 'oneOf', '$ref', 'false'])

/**
 * Returns the validator's errors, the most useful first. There are none if the validator cannot run the schema, which
 * is harmless because the runtime checks the value anyway.
 */
export function schemaErrors(schema: JsonSchema | undefined, value: unknown): OutputUnit[] {
  try {
    const { errors } = new Validator(schema as Schema, { shortCircuit: false }).validate(value)
    const details = errors.filter(error => !SUMMARIES.has(error.keyword))
    // The validator also reports a field with a wrong value as an additional one.
    const own = details.filter(detail => detail.keyword !== 'additionalProperties')
    // The most specific of the three lists that is not empty is used, with errors of `format` first.
    const found = [own, details, errors].find(list => list.length > 0) ?? []
    return found.toSorted((a, b) => Number(b.keyword === 'format') - Number(a.keyword === 'format'))
  } catch {
    return []
  }
}
