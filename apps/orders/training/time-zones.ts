/**
 * Converts the local times of a file to UTC. PayPal and Square export a local time in three columns: `Date`, `Time` and
 * its zone.
 */
import type { Row } from '../input/input-rows.ts'
import { textIn } from '../input/placeholders.ts'
import { offsetMs } from '../input/spellings.ts'
import type { Columns } from './columns.ts'
import { printable } from './progress.ts'

/** Gives the milliseconds by which a zone is ahead of UTC at a time. */
type Zone = (at: number) => number

/** `Intl` knows few abbreviations, and takes BST for Bangladesh. */
const hoursByAbbreviation = new Map(
  Object.entries({
    ...{ hst: -10, pst: -8, pdt: -7, mst: -7, mdt: -6, cst: -6, cdt: -5, est: -5, edt: -4, brt: -3 },
    ...{ utc: 0, gmt: 0, bst: 1, cet: 1, cest: 2, eet: 2, eest: 3, jst: 9, aest: 10, aedt: 11 },
  }),
)

/** Square names most other zones by a city. */
const regions = new Map([
  ['eastern time (us & canada)', 'America/New_York'],
  ['central time (us & canada)', 'America/Chicago'],
  ['mountain time (us & canada)', 'America/Denver'],
  ['pacific time (us & canada)', 'America/Los_Angeles'],
  ['atlantic time (canada)', 'America/Halifax'],
  ['arizona', 'America/Phoenix'],
  ['alaska', 'America/Juneau'],
  ['hawaii', 'Pacific/Honolulu'],
])

/** @param name in lower case */
function findZone(name: string): Zone | undefined {
  const hours = hoursByAbbreviation.get(name)
  if (hours !== undefined) return () => hours * 3_600_000
  const offset = /^(?:gmt|utc)?([+-]\d\d:?\d\d)$/.exec(name)?.[1]
  if (offset) return () => offsetMs(offset)
  // A city is looked up as the last part of a zone's id: "new york" finds `America/New_York`.
  const ending = `/${name.replaceAll(' ', '_')}`
  const timeZone =
    regions.get(name) ??
    Intl.supportedValuesOf('timeZone').find(id => `/${id.toLowerCase()}`.endsWith(ending))
  if (timeZone === undefined) return undefined
  return at => Temporal.Instant.fromEpochMilliseconds(at).toZonedDateTimeISO(timeZone).offsetNanoseconds / 1e6
}

/** A time of day with its zone. */
const absoluteTime = /:\d\d[\d.,apm ]{0,20}(z|utc|gmt|[+-]\d\d:?(\d\d)?)$/i

/** Returns a function that corrects a time which was read as UTC. It warns at the first row without a known zone. */
export function createZoneReader(columns: Columns): (row: Row, at: number) => number {
  const column = columns.of('time') ?? columns.of('date')
  // A column with a name such as `Created (UTC)` needs no correction.
  if (column === undefined || /utc|gmt/.test(column)) return (_, at) => at
  const zones = new Map<string, Zone | undefined>()
  let hasWarned = false
  return ({ fields, place }, at) => {
    const time = textIn(fields[column])
    // A value that has no time of day, or states its own zone, stays as it was read.
    if (!time.includes(':') || absoluteTime.test(time)) return at
    // The column with the zone is used only if the cell holds just a time of day. Beside a whole timestamp, such a
    // column may be the buyer's zone.
    const name = /^\d\d?:/.test(time) ? textIn(fields.time_zone ?? fields.timezone) : ''
    if (!zones.has(name)) zones.set(name, findZone(name.toLowerCase()))
    const zone = zones.get(name)
    // A zone's offset depends on the time in UTC, which is not known yet. So it is first estimated from the local time.
    if (zone) return at - zone(at - zone(at))
    if (!hasWarned) {
      const which = name ? `in an unknown zone, such as '${name.slice(0, 40)}',` : 'without a zone'
      console.warn(printable(`${place}: times ${which} are read as UTC.`))
    }
    hasWarned = true
    return at
  }
}
