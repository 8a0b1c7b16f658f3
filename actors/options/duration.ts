/**
 * Durations in options and arguments: milliseconds, a string with units, or a `Temporal.Duration`. They are converted
 * where they enter, so fingerprints, entries and messages between processes contain only numbers.
 */

import { type TemporalValue, temporalTypeOf } from '../util/temporal.ts'

const UNIT_MS = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000, w: 604_800_000 }

type Unit = keyof typeof UNIT_MS

/**
 * Milliseconds, or a string of numbers with the units `ms`, `s`, `m`, `h`, `d` (24 hours) and `w` (7 days): `'30s'`,
 * `'1.5h'`, `'1h30m'`. A `Temporal.Duration` counts too, unless it has months or years.
 */
export type Duration =
  number | `${number}${Unit}` | `${number}${Unit}${string}${Unit}` | TemporalValue<'Duration'>

type WithUnits = string | TemporalValue<'Duration'>

type DurationName = `${string}Ms` | `${string}MsMax` | 'ms'

/** The options with numbers for their durations. */
export type WithMs<Options> = {
  [Name in keyof Options]: Name extends DurationName ? Exclude<Options[Name], WithUnits> : Options[Name]
}

/** The options with durations for their milliseconds. */
export type WithDurations<Options> = {
  [Name in keyof Options]: Name extends DurationName ? Options[Name] | Duration : Options[Name]
}

/** What a message says is expected in place of an invalid duration. */
export const A_DURATION = "milliseconds or a duration such as '30s' or '1h30m'"

/**
 * One number with its unit. The flag `y` makes each match begin where the last one ended, so matching stops at the
 * first invalid character, and `parseDuration` finds that some text is left.
 */
const PART = /(\d+(?:\.\d+)?) ?(ms|[smhdw]) ?/gy

/** Milliseconds, rounded to an integer. Undefined if the string is not a duration, as is a number without a unit. */
export function parseDuration(text: string): number | undefined {
  let ms = 0
  let length = 0
  for (const [part, number, unit] of text.matchAll(PART)) {
    ms += Number(number) * UNIT_MS[unit as Unit]
    length += part.length
  }
  return length > 0 && length === text.length ? Math.round(ms) : undefined
}

/**
 * Converts a duration to milliseconds. The caller must refuse any other result, and show it in the message: for a
 * duration with months or years that is a text which says what to do, and any other value is returned unchanged.
 */
export function toMs<Value>(value: Value): Value extends WithUnits ? number : Value {
  if (typeof value === 'string') return (parseDuration(value) ?? value) as never
  return (temporalTypeOf(value) === 'Duration' ? temporalMs(value as Temporal.Duration) : value) as never
}

function temporalMs(duration: Temporal.Duration): number | string {
  const { years, months, weeks } = duration
  if (years !== 0 || months !== 0)
    return `${duration}, but months and years have no fixed length: give a time, or a number of days`
  // Temporal takes a day as 24 hours, but counts weeks only from a given date.
  return Math.round(weeks * UNIT_MS.w + duration.with({ weeks: 0 }).total('milliseconds'))
}

export function isDurationName(name: string): boolean {
  return name.endsWith('Ms') || name.endsWith('MsMax') || name === 'ms'
}

/** Applies `toMs` to the fields that are named as durations. Returns the same object if none of them changes. */
export function withMs<Options>(options: Options): WithMs<Options> {
  if (typeof options !== 'object' || options === null) return options as WithMs<Options>
  let converted = options
  for (const [name, value] of Object.entries(options))
    if (isDurationName(name) && !Object.is(toMs(value), value))
      converted = { ...converted, [name]: toMs(value) }
  return converted as WithMs<Options>
}
