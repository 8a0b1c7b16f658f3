/**
 * Recognizes the values of Temporal. Nothing here needs the global `Temporal` or its types: a browser may lack the
 * global, and a user's tsconfig may lack the types.
 */

export const TEMPORAL_TYPES = [
  'Instant',
  'ZonedDateTime',
  'PlainDate',
  'PlainDateTime',
  'PlainTime',
  'PlainYearMonth',
  'PlainMonthDay',
  'Duration',
] as const

export type TemporalType = (typeof TEMPORAL_TYPES)[number]

/** A value of one of Temporal's types: `TemporalValue<'Instant'>` is a `Temporal.Instant`. */
export interface TemporalValue<Type extends string> {
  readonly [Symbol.toStringTag]: `Temporal.${Type}`
}

const TYPE_OF_TAG = new Map<unknown, TemporalType>(TEMPORAL_TYPES.map(type => [`Temporal.${type}`, type]))

/**
 * Returns the type of a Temporal value, also of one from another realm or a polyfill. Undefined for any other value.
 */
export function temporalTypeOf(value: unknown): TemporalType | undefined {
  if (typeof value !== 'object' || value === null) return undefined
  return TYPE_OF_TAG.get(Reflect.get(value, Symbol.toStringTag))
}
