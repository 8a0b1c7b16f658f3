/**
 * Removes the undefined fields of nested objects, as JSON does, so that values can be compared however they were sent.
 */

import { isPlainObject } from './error-fields.ts'

/** Returns the value itself if it has no such field. Only plain objects and arrays are searched. */
export function withoutUndefinedFields(value: unknown): unknown {
  return hasUndefinedField(value) ? copyOfDefined(value) : value
}

/** It runs for each command, so it allocates nothing. */
function hasUndefinedField(value: unknown): boolean {
  if (Array.isArray(value)) return value.some(hasUndefinedField)
  if (!isPlainObject(value)) return false
  for (const name in value) {
    const field = value[name]
    if (field === undefined || (typeof field === 'object' && hasUndefinedField(field))) return true
  }
  return false
}

function copyOfDefined(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(copyOfDefined)
  if (!isPlainObject(value)) return value
  const fields = Object.entries(value).filter(([, field]) => field !== undefined)
  return Object.fromEntries(fields.map(([name, field]) => [name, copyOfDefined(field)]))
}
