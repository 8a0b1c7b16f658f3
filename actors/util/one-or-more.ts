/** Options that take one value, or a list of values. */

export type OneOrMore<Value> = Value | readonly Value[]

/** Returns the values as a list, which is empty for undefined. */
export function valuesOf<Value>(given: OneOrMore<Value> | undefined): readonly Value[] {
  if (given === undefined) return []
  return Array.isArray(given) ? given : [given as Value]
}
