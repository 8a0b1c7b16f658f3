/** The ticks of patterns: generated ones against a walk over every minute of a year, and the forms that people type. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assertPattern, nextTickOf } from '#runtime/features/schedules/ticks.ts'
import { Random } from '#test/simulation/random.ts'
import { isSoak } from '#test/support/effort.ts'
import { MINUTE, type ModelPattern, walk, wallClock } from '#test/support/minute-walk.ts'

const ZONES = [
  'Europe/Berlin',
  'America/New_York',
  // Half an hour; at midnight; a gap that ends at midnight; two hours; twice within weeks; odd offsets.
  'Australia/Lord_Howe',
  'America/Santiago',
  'Africa/Cairo',
  'America/Nuuk',
  'Antarctica/Troll',
  'Africa/Casablanca',
  'America/St_Johns',
  'Asia/Kathmandu',
]
const MONTHS = ['', ...'jan feb mar apr may jun jul aug sep oct nov dec'.split(' ')]
const WEEKDAYS = 'SUN MON TUE WED THU FRI SAT'.split(' ')

/** The text of a field and its values. @param likely values near a change of the clocks */
function field(random: Random, min: number, max: number, likely: readonly number[], names?: string[]) {
  const value = () => (random.chance(0.6) ? random.pick(likely) : random.between(min, max))
  const shown = (one: number) => (names && random.chance(0.5) ? names[one] : String(one))
  const values = new Set<number>()
  const items = Array.from({ length: random.pick([1, 1, 2, 3]) }, () => {
    const form = random.weighted({ value: 5, range: 2, steppedRange: 1, from: 1, star: 1 })
    const step = form === 'value' || form === 'range' ? 1 : random.between(2, Math.ceil(max / 2))
    const from = form === 'star' ? min : value()
    const to = { value: from, range: value(), steppedRange: value(), from: max, star: max }[form]
    for (let one = from, count = 0; ; one = one === max ? min : one + 1, count++) {
      if (count % step === 0) values.add(one)
      if (one === to) break
    }
    const range = `${shown(from)}-${shown(to)}`
    const texts = { value: shown(from), range, steppedRange: `${range}/${step}` }
    return { ...texts, from: `${shown(from)}/${step}`, star: `*/${step}` }[form]
  })
  return { text: items.join(','), values }
}

function generated(random: Random): { cron: string; model: ModelPattern } {
  const all = (min: number, max: number) => ({
    text: '*',
    values: new Set(Array.from({ length: max - min + 1 }, (_, index) => min + index)),
  })
  const minutes = random.chance(0.1) ? all(0, 59) : field(random, 0, 59, [0, 15, 30, 45, 59])
  const hours = random.chance(0.15) ? all(0, 23) : field(random, 0, 23, [23, 0, 1, 2, 3])
  const months = random.chance(0.8) ? all(1, 12) : field(random, 1, 12, [3, 4, 9, 10, 11], MONTHS)
  const days = random.chance(0.8) ? undefined : field(random, 1, 31, [1, 8, 25, 29, 31])
  const weekdays = random.chance(0.75) ? undefined : field(random, 0, 6, [5, 6, 0], WEEKDAYS)
  const hasLast = days !== undefined && random.chance(0.3)
  const dayText = days === undefined ? '*' : `${days.text}${hasLast ? ',L' : ''}`
  const model = {
    minutes: minutes.values,
    hours: hours.values,
    months: months.values,
    isMinuteStar: /^(\*|0\/|0-59\/)/.test(minutes.text),
    ...(days && { days: new Set([...days.values, ...(hasLast ? ['last' as const] : [])]) }),
    ...(weekdays && { weekdays: weekdays.values }),
  }
  return { cron: [minutes.text, hours.text, dayText, months.text, weekdays?.text ?? '*'].join(' '), model }
}

for (const timeZone of ZONES)
  test(`ticks in ${timeZone} agree with a walk over every minute of a year`, () => {
    for (const year of isSoak ? [2025, 2026, 2027, 2028] : [2026]) {
      const clock = wallClock(timeZone, year)
      const { start, shown } = clock
      const changes = [...shown.keys()]
        .filter(index => index > 0 && shown[index] !== shown[index - 1]! + 1)
        .map(index => start + index * MINUTE)
      const random = new Random(year, timeZone)
      for (let left = isSoak ? 150 : 3; left > 0; left--) {
        const { cron, model } = generated(random)
        const expected = walk(clock, model)
        const next = nextTickOf({ cron, timeZone })
        // Of a pattern with many ticks, those near a change and a sample are checked.
        const share = (isSoak ? 5_000 : 200) / expected.length
        for (const [index, tick] of expected.entries()) {
          const before = expected[index - 1] ?? start - 1
          const near = changes.filter(at => at > before - 180 * MINUTE && at < tick + 180 * MINUTE)
          if (near.length === 0 && !random.chance(share)) continue
          const around = near.flatMap(at => [-60 * MINUTE, -1, 0, 10 * MINUTE].map(ms => at + ms))
          for (const after of [before, tick - 1, random.between(before, tick - 1), ...around])
            if (after >= before && after < tick && next(after) !== tick)
              assert.fail(`'${cron}' after ${iso(after)}: ${iso(next(after))}, expected ${iso(tick)}`)
        }
        const following = next(expected.at(-1) ?? start - 1) ?? Number.POSITIVE_INFINITY
        assert.ok(following >= start + shown.length * MINUTE, `'${cron}' has a tick at ${iso(following)}`)
      }
    }
  })

function iso(time: number | undefined): string {
  return Number.isFinite(time) ? new Date(time!).toISOString() : 'never'
}

function ticksAfter(now: string, cron: string, timeZone: string, count: number): string {
  assertPattern({ cron, timeZone })
  const next = nextTickOf({ cron, timeZone })
  let time = Date.parse(now)
  return Array.from({ length: count }, () => {
    time = next(time)!
    return iso(time).slice(5, 16)
  }).join(' ')
}

test('listed times fire once when clocks go back, and at the end of the gap when they go forward', () => {
  for (const [now, cron, timeZone, expected] of [
    ['2026-11-01T00:00Z', '0 1,13 * * *', 'America/New_York', '11-01T05:00 11-01T18:00'],
    ['2026-03-08T00:00Z', '0 2,14 * * *', 'America/New_York', '03-08T07:00 03-08T18:00'],
    ['2026-03-29T00:00Z', '0 */2 * * *', 'Europe/Berlin', '03-29T01:00 03-29T02:00'],
    ['2026-10-25T00:15Z', '30 * * * *', 'Europe/Berlin', '10-25T00:30 10-25T01:30'],
    ['2026-10-25T00:15Z', '*/30 2 * * *', 'Europe/Berlin', '10-25T00:30 10-25T01:00'],
    ['2026-10-25T00:15Z', '0/30 2 * * *', 'Europe/Berlin', '10-25T00:30 10-25T01:00'],
    ['2026-10-25T00:15Z', '0-59/30 2 * * *', 'Europe/Berlin', '10-25T00:30 10-25T01:00'],
    // The whole of 30 December was skipped.
    ['2011-12-29T23:00Z', '0 12 * * *', 'Pacific/Apia', '12-30T10:00 12-30T22:00'],
  ] as const)
    assert.equal(ticksAfter(now, cron, timeZone, 2), expected, `${cron} in ${timeZone}`)
})

test('patterns mean what they mean where people know them from', () => {
  // 1 January 2026 is a Thursday.
  for (const [cron, expected] of Object.entries({
    '0/15 * * * *': '01-01T00:15 01-01T00:30',
    '0 0/15 * * * ?': '01-01T00:15 01-01T00:30',
    '0 23-1 * * *': '01-01T01:00 01-01T23:00',
    '0 0 * * SUN-MON': '01-04T00:00 01-05T00:00',
    '0 0 * * fri-mon/3': '01-02T00:00 01-05T00:00',
    '0 0 * * 7-1': '01-04T00:00 01-05T00:00',
    '0 0 * * 7': '01-04T00:00 01-11T00:00',
    ' 0   9\t1 Dec-February  * ': '01-01T09:00 02-01T09:00',
    '0 0 * april Tuesday': '04-07T00:00 04-14T00:00',
    '0 0 * * friL': '01-30T00:00 02-27T00:00',
    '0 0 ? * 1': '01-05T00:00 01-12T00:00',
    '0 0 12 ? * MON#2 *': '01-12T12:00 02-09T12:00',
    '@Daily': '01-02T00:00 01-03T00:00',
    '0 12 * * ? *': '01-01T12:00 01-02T12:00',
    '0 18 ? * 2-6 *': '01-01T18:00 01-02T18:00',
    '0 18 ? * 1 2026': '01-04T18:00 01-11T18:00',
    'cron(15 10 ? * 6L *)': '01-30T10:15 02-27T10:15',
    'cron(0 9 ? * 2#1 *)': '01-05T09:00 02-02T09:00',
  }))
    assert.equal(ticksAfter('2026-01-01T00:00:30Z', cron, 'UTC', 2), expected, cron)
  assert.equal(ticksAfter('2026-01-01', '2026-05-01T10:00:00', 'Europe/Berlin', 1), '05-01T08:00')
})

test('a stored schedule keeps its ticks in a zone that has no IANA name', () => {
  for (const [timeZone, expected] of Object.entries({
    PST: '03-07T17:00 03-08T16:00',
    IST: '03-07T03:30 03-08T03:30',
    // Unlike New York, this zone begins its summer time in April.
    'SystemV/EST5EDT': '03-07T14:00 03-08T14:00',
  }))
    assert.equal(ticksAfter('2026-03-07', '0 9 * * *', timeZone, 2), expected, timeZone)
  assert.equal(ticksAfter('2026-04-25', '0 9 * * *', 'SystemV/EST5EDT', 2), '04-25T14:00 04-26T13:00')
})

test('a pattern without a single meaning is refused with the cause', () => {
  for (const [cron, message] of Object.entries({
    '0 12 ? * 0 *': /EventBridge.* 1 \(SUN\) to 7 \(SAT\), found 0/,
    'CRON_TZ=Asia/Tokyo 0 3 * * *': /give it as 'timeZone'/,
    '@every 5m': /an interval is not a cron pattern/,
    'rate(5 minutes)': /an interval is not a cron pattern/,
    '': /expected 5 fields.*found 0/,
    '0 0 * * MOO': /'MOO' is not one of SUN, MON/,
    '0 25-2 * * *': /hour.*25|25-2/,
    '0 0 * * 9-1': /9/,
    '70/5 * * * *': /70/,
    '0/0 * * * *': /step/,
  }))
    assert.throws(() => assertPattern({ cron, timeZone: 'UTC' }), { name: 'RangeError', message }, cron)
})
