/**
 * Computes the ticks of a cron pattern in a time zone, and which of them start an actor. All times are milliseconds since
 * 1970.
 */
import { Cron } from 'croner'
import { defined } from '../../actors/defined.js'

export interface Pattern {
  /** Five fields, or six with seconds first. */
  readonly cron: string
  /** IANA name. */
  readonly timeZone: string
}

/** Which of the ticks that passed while no runtime was running are started. */
export type Missed = 'last' | 'all' | 'skip'

/** A tick that is handled more than this many milliseconds late counts as missed. */
const LATE_MS_MAX = 60_000
/** Maximum number of ticks in one plan; the others are planned afterwards. */
const TICKS_MAX = 1_000
const BACKFILL_TICKS_MAX = 10_000

/** @throws Error that names the invalid part of the pattern or the time zone */
export function assertPattern(pattern: Pattern): void {
  if (cronOf(pattern).nextRun(new Date(0)) === null) throw new Error(`'${pattern.cron}' has no tick at all`)
}

export interface PlanRequest {
  readonly pattern: Pattern
  /** All ticks up to this time have been handled. */
  readonly after: number
  readonly now: number
  readonly missed: Missed
}

export interface Planned {
  /** Times of the ticks to start, in order. */
  readonly due: readonly number[]
  /** All ticks up to this time are handled by this plan. */
  readonly after: number
  /** Time of the next tick; absent when the pattern has no further ticks. */
  readonly next?: number
}

export function plan({ pattern, after, now, missed }: PlanRequest): Planned {
  const cron = cronOf(pattern)
  const onTimeAfter = Math.max(after, now - LATE_MS_MAX)
  const from = missed === 'all' ? after : onTimeAfter
  const due = ticks(cron, from, now, TICKS_MAX)
  const isWhole = due.length < TICKS_MAX
  if (due.length === 0 && missed === 'last') {
    const last = cron.previousRuns(1, new Date(onTimeAfter + 1))[0]?.getTime()
    if (last !== undefined && last > after) due.push(last)
  }
  const taken = isWhole ? now : due.at(-1)!
  const next = cron.nextRun(new Date(taken))?.getTime()
  return { due, after: taken, ...defined({ next }) }
}

/** The ticks of a period, both ends included. @throws Error when there are more than can be started at once */
export function ticksOf(pattern: Pattern, from: number, to: number): readonly number[] {
  const found = ticks(cronOf(pattern), from - 1, to, BACKFILL_TICKS_MAX + 1)
  if (found.length > BACKFILL_TICKS_MAX)
    throw new RangeError(`more than ${BACKFILL_TICKS_MAX}: choose a shorter period`)
  return found
}

function ticks(cron: Cron, after: number, until: number, max: number): number[] {
  const found: number[] = []
  let tick = cron.nextRun(new Date(after))
  while (tick !== null && tick.getTime() <= until && found.length < max) {
    found.push(tick.getTime())
    tick = cron.nextRun(tick)
  }
  return found
}

function cronOf({ cron, timeZone }: Pattern): Cron {
  return new Cron(cron, { timezone: timeZone })
}
