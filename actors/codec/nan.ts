/** Finds a NaN or an invalid date in a value that can be stored. */

import { isPlainObject } from './error-fields.ts'
import { dismantle } from './special.ts'

export interface FoundNaN {
  /** The way to the value, such as `.items[2].cents`. It ends at a Map, a Set or an instance of a class. */
  readonly path: string
  readonly what: 'NaN' | 'an invalid date'
}

/** Returns the first NaN or invalid date, at any depth. */
export function findNaN(value: unknown): FoundNaN | undefined {
  if (Number.isNaN(value)) return { path: '', what: 'NaN' }
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return undefined
  if (!Array.isArray(value) && !isPlainObject(value)) return findInSpecial(value)
  for (const [key, part] of Object.entries(value)) {
    const found = findNaN(part)
    if (found === undefined) continue
    const step = Array.isArray(value) ? `[${key}]` : `.${key}`
    return { path: step + found.path, what: found.what }
  }
  return undefined
}

function findInSpecial(value: object): FoundNaN | undefined {
  const special = dismantle(value)
  const found = findNaN(special?.parts)
  if (found === undefined) return undefined
  return { path: '', what: special?.kind === 'date' ? 'an invalid date' : found.what }
}
