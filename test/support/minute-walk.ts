/**
 * The reference model of ticks: it reads a zone's clock at every minute of a year and compares it with sets of values. It has no
 * parser and no arithmetic of offsets, and shares no code with the product.
 */
import { isSoak } from './effort.ts'

export const MINUTE = 60_000

export interface WallClock {
  readonly start: number
  /** For each minute from `start`, what the clock shows, as minutes since 1970. */
  readonly shown: Int32Array
}

export interface ModelPattern {
  readonly minutes: ReadonlySet<number>
  readonly hours: ReadonlySet<number>
  readonly months: ReadonlySet<number>
  /** Absent: `*`. */
  readonly days?: ReadonlySet<number | 'last'>
  readonly weekdays?: ReadonlySet<number>
  /** Whether the minutes begin with `*`, or with steps from 0 to the end of the hour. */
  readonly isMinuteStar: boolean
}

export function wallClock(timeZone: string, year: number): WallClock {
  const numeric = {
    year: 'numeric',
    month: 'numeric',
    day: 'numeric',
    hour: 'numeric',
    minute: 'numeric',
  } as const
  const format = new Intl.DateTimeFormat('en-US', { timeZone, hourCycle: 'h23', ...numeric })
  const start = Date.UTC(year, 0, 1)
  const shown = new Int32Array((Date.UTC(year + 1, 0, 1) - start) / MINUTE)
  // Clocks change at full and half hours, so a short run counts the minutes between them.
  const readEvery = isSoak ? 1 : 30
  for (let index = 0; index < shown.length; index++) {
    if (index % readEvery !== 0) {
      shown[index] = shown[index - 1]! + 1
      continue
    }
    const [month, day, year, hour, minute] = format
      .format(start + index * MINUTE)
      .match(/\d+/g)!
      .map(Number)
    shown[index] = Date.UTC(year!, month! - 1, day, hour, minute) / MINUTE
  }
  return { start, shown }
}

/** The rules of docs/guides/schedules.md, minute by minute. */
export function walk({ start, shown }: WallClock, pattern: ModelPattern): number[] {
  const isEveryHour = pattern.hours.size === 24
  const repeats = isEveryHour || pattern.isMinuteStar || pattern.minutes.size === 60
  const matches = (minute: number) =>
    pattern.minutes.has(minute % 60) &&
    pattern.hours.has(Math.floor(minute / 60) % 24) &&
    matchesDay(pattern, minute)
  const ticks: number[] = []
  let latest = shown[0]! - 1
  for (let index = 0; index < shown.length; index++) {
    const now = shown[index]!
    let isTick = (now > latest || repeats) && matches(now)
    for (let skipped = latest + 1; skipped < now && !isEveryHour; skipped++) isTick ||= matches(skipped)
    latest = Math.max(latest, now)
    if (isTick) ticks.push(start + index * MINUTE)
  }
  return ticks
}

function matchesDay({ months, days, weekdays }: ModelPattern, minute: number): boolean {
  const date = new Date(minute * MINUTE)
  const isLast = new Date((minute + 1_440) * MINUTE).getUTCDate() === 1
  const byDay = days && (days.has(date.getUTCDate()) || (isLast && days.has('last')))
  const byWeekday = weekdays?.has(date.getUTCDay())
  const isAnyDay = days === undefined && weekdays === undefined
  return months.has(date.getUTCMonth() + 1) && (isAnyDay || byDay === true || byWeekday === true)
}
