/** Points in time in options and arguments. They are converted to a `Date` where they enter. */
import { NativeDate } from '../util/objects.ts'
import { type TemporalValue, temporalTypeOf } from '../util/temporal.ts'

/** A point in time: a `Date`, a `Temporal.Instant` or a `Temporal.ZonedDateTime`. */
export type Time = Date | TemporalValue<'Instant' | 'ZonedDateTime'>

/** What a message says is expected in place of an invalid time. */
export const A_TIME = 'a Date, an Instant or a ZonedDateTime'

/** Converts a time to a valid `Date`, without fractions of a millisecond. Returns undefined for any other value. */
export function toDate(value: unknown): Date | undefined {
  const type = temporalTypeOf(value)
  if (type === 'Instant' || type === 'ZonedDateTime')
    return new NativeDate((value as Temporal.Instant).epochMilliseconds)
  const isDate = Object.prototype.toString.call(value) === '[object Date]'
  return isDate && !Number.isNaN((value as Date).getTime()) ? (value as Date) : undefined
}
