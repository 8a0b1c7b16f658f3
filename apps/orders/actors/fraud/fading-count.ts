/**
 * A count whose events fade exponentially instead of leaving a window. It is a few numbers however many events it has
 * seen, and their order of arrival does not matter. Over each span, an event fades to 37 %.
 */
import { windows } from './risk-features.ts'

const { hourMs, dayMs, monthMs } = windows

export interface FadingCount {
  /** The time for which the numbers hold, in milliseconds since 1970. */
  readonly at: number
  readonly hour: number
  readonly day: number
  readonly week: number
  readonly month: number
}

export const noCount: FadingCount = { at: 0, hour: 0, day: 0, week: 0, month: 0 }

/**
 * Adds `events` that happened at `at`. With 0 it only lets time pass, and with -1 it takes an event of that time back.
 */
export function counted(count: FadingCount, at: number, events: number): FadingCount {
  // The result holds for the later of the two times. So either the old numbers fade, or the late events do.
  const latest = Math.max(count.at, at)
  const sum = (before: number, spanMs: number): number =>
    Math.max(0, rounded(before * faded(latest - count.at, spanMs) + events * faded(latest - at, spanMs), 1e6))
  return {
    at: latest,
    hour: sum(count.hour, hourMs),
    day: sum(count.day, dayMs),
    week: sum(count.week, 7 * dayMs),
    month: sum(count.month, monthMs),
  }
}

/** The count that has seen the events of both. */
export function addCounts(one: FadingCount, other: FadingCount): FadingCount {
  // Both counts are first brought to the later of their two times.
  const [a, b] = [counted(one, other.at, 0), counted(other, one.at, 0)]
  return {
    at: a.at,
    hour: a.hour + b.hour,
    day: a.day + b.day,
    week: a.week + b.week,
    month: a.month + b.month,
  }
}

/** What is left of an event of this age. */
export function faded(ageMs: number, spanMs: number): number {
  return Math.exp(-ageMs / spanMs)
}

/** Rounding hides the differences between machines in the last digits of `Math.exp`. */
export function rounded(value: number, scale = 10_000): number {
  return Math.round(value * scale) / scale
}
