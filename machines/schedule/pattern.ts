/**
 * Reads cron patterns as people type them. The `croner` package finds the times of a calendar without a time zone; this
 * module first rewrites the forms that it lacks, and refuses those that have no single meaning.
 */
import { Cron, CronPattern } from 'croner'

/** The times that a pattern names, on a wall clock: local times, counted in milliseconds as if they were UTC. */
export interface Calendar {
  /** The first time after this one. */
  next(wall: number): number | undefined
  readonly isEveryHour: boolean
  /** Whether the minute is given as an interval: with `*`, or as steps from 0 that mean the same. */
  readonly hasMinuteInterval: boolean
}

interface Field {
  readonly min: number
  readonly max: number
  readonly names?: readonly string[]
}

const MONTHS = 'JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER'
const WEEKDAYS = 'SUNDAY MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY'.split(' ')
const WEEKDAY: Field = { min: 0, max: 6, names: WEEKDAYS }
/** Second, minute, hour, day of month, month, weekday, year. */
const FIELDS: readonly Field[] = [
  { min: 0, max: 59 },
  { min: 0, max: 59 },
  { min: 0, max: 23 },
  { min: 1, max: 31 },
  { min: 1, max: 12, names: MONTHS.split(' ') },
  WEEKDAY,
  { min: 1, max: 9999 },
]
/** A number that is a value, not a step or the count after `#`. */
const VALUE = /(?<![/#\d])\d+/g

/** @throws RangeError that names the invalid part */
export function calendarOf(cron: string): Calendar {
  try {
    const text = cron.trim().toUpperCase()
    const fields = /^@\w+$/.test(text) ? [text] : fieldsOf(text).map((one, at) => rewritten(one, FIELDS[at]!))
    const { hour, minute } = new CronPattern(fields.join(' '))
    const times = new Cron(fields.join(' '), { utcOffset: 0 })
    return {
      next: wall => times.nextRun(new Date(wall))?.getTime(),
      isEveryHour: hour.every(Boolean),
      hasMinuteInterval: minute.every(Boolean) || /^(\*|0-59\/)/.test(fields[1] ?? ''),
    }
  } catch (error) {
    throw new RangeError(`'${cron}': ${(error as Error).message.replace(/^CronPattern: /, '')}`)
  }
}

/** Quartz counts weekdays from 1 = Sunday and Spring from 0 = Sunday, in patterns that look the same. Says so for such a pattern. */
export function ambiguityOf(cron: string): string | undefined {
  const fields = cron.trim().split(/\s+/)
  if (fields.length < 6 || fields[3] !== '?') return undefined
  const days = (fields[5]!.match(VALUE) ?? []).map(Number)
  const [day] = days
  // Quartz has no weekday 0.
  if (day === undefined || days.includes(0)) return undefined
  const [quartz, usual] = [day - 1, day].map(one => WEEKDAYS[one % 7]!.slice(0, 3))
  return `'${cron}': the weekday ${day} is ${quartz} in Quartz and ${usual} in other schedulers: write the name of the day`
}

/** Six or seven fields, seconds first, with weekdays from 0 = Sunday. */
function fieldsOf(text: string): readonly string[] {
  if (/^(CRON_)?TZ=/.test(text))
    throw new Error("the time zone is not part of the pattern: give it as 'timeZone'")
  if (/^(@EVERY\s|RATE\()/.test(text))
    throw new Error("an interval is not a cron pattern: write every five minutes as '*/5 * * * *'")
  const wrapped = /^CRON\((.*)\)$/s.exec(text)?.[1]?.trim()
  const fields = (wrapped ?? text).split(/\s+/).filter(Boolean)
  if (fields.length === 5) return ['0', ...fields]
  // With seconds first, EventBridge's one `?` would be the hour or the month, where no scheduler has it.
  const open = fields.indexOf('?')
  const isEventBridge = (open === 2 || open === 4) && fields.lastIndexOf('?') === open
  if (fields.length === 6 && (wrapped !== undefined || isEventBridge))
    return ['0', ...fields.with(4, fields[4]!.replace(VALUE, eventBridgeWeekday))]
  if (fields.length === 6 || fields.length === 7) return fields
  throw new Error(
    `expected 5 fields (minute, hour, day of month, month, weekday) or 6 with seconds first, found ${fields.length}`,
  )
}

function eventBridgeWeekday(digits: string): string {
  const day = Number(digits)
  if (day < 1 || day > 7)
    throw new Error(`a weekday in EventBridge's six fields is 1 (SUN) to 7 (SAT), found ${day}`)
  return String(day - 1)
}

/** Without names, `?`, steps that have only a start, and ranges that wrap around. */
function rewritten(text: string, field: Field): string {
  const items = text.replaceAll('?', '*').replace(/[A-Z]{3,}/g, word => numbered(word, field))
  return items.replace(/[^,+]+/g, item => rewrittenItem(item, field))
}

/** A name of three letters or more, perhaps followed by `L`. */
function numbered(word: string, { min, names = [] }: Field): string {
  for (const [name, suffix] of [
    [word, ''],
    [word.replace(/(?<=...)L$/, ''), 'L'],
  ] as const) {
    const index = names.findIndex(one => one.startsWith(name))
    if (index !== -1) return `${min + index}${suffix}`
  }
  throw new Error(
    `'${word}' is not ${names.length === 0 ? 'a number' : `one of ${names.map(one => one.slice(0, 3)).join(', ')}`}`,
  )
}

function rewrittenItem(item: string, field: Field): string {
  const [, first, last, every, nth = ''] = /^(\d+)(?:-(\d+))?(?:\/(\d+))?(#\w)?$/.exec(item) ?? []
  if (first === undefined || (last ?? every) === undefined) return item
  const { min, max } = field
  const from = field === WEEKDAY && first === '7' && last !== '7' ? 0 : Number(first)
  const to = Number(last ?? max)
  const step = Number(every ?? 1)
  // Croner reports values that are out of range.
  if (from <= to || from > max || to < min || step === 0)
    return `${from}-${to}${every === undefined ? '' : `/${every}`}${nth}`
  const size = max - min + 1
  const values: string[] = []
  for (let value = from; value <= to + size; value += step)
    values.push(`${value > max ? value - size : value}${nth}`)
  return values.join(',')
}
