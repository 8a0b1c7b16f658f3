/** Shows numbers, times, and text that comes from users and their code, such as keys, names and messages. */

import { decodeToken } from '#actors/model/address.ts'
import { SOURCE_PREFIX } from '#actors/model/source.ts'
import { visible, visibleLines } from '#runtime/core/util/visible-text.ts'
import { now, serverTime } from '../api/clock.ts'
import { href } from '../links.ts'
import { isUtc } from './preferences.ts'

export { plural } from '#runtime/core/util/plural.ts'

/** Matches a word so long that it may be broken. For shorter words, a table widens its column instead. */
const LONG_WORD = /\S{29}/

/** Shows control and direction characters as escapes, and keeps right-to-left text from reordering what is beside it. */
export function Text({ children, lines }: { children: string; lines?: boolean }) {
  const text = lines ? visibleLines(children.replaceAll('\t', '  ')) : visible(children)
  return <bdi class={`text${lines ? ' lines' : ''}${LONG_WORD.test(text) ? ' long' : ''}`}>{text}</bdi>
}

/** Decodes an address for display, so that `order/o%201` becomes `order/o 1`. */
export function addressText(address: string): string {
  return address.split('/').map(decodeToken).join('/')
}

/**
 * A link to an actor. The dead letters of a source have an address that belongs to no actor, so such an address links
 * to the table of sources.
 */
export function ActorLink({ address, children }: { address: string; children?: string }) {
  return (
    <a class="mono" href={address.startsWith(SOURCE_PREFIX) ? href.system() : href.actor(address)}>
      <Text>{children ?? addressText(address)}</Text>
    </a>
  )
}

/** Decodes a percent-encoded part of a link. A part that someone has typed without valid encoding stays as it is. */
export function decoded(part: string): string {
  try {
    return decodeURIComponent(part)
  } catch {
    return part
  }
}

/** A state value as a path, with parallel regions by name: `open (payment: charging.card, delivery: booked)`. */
export function stateText(value: unknown): string {
  if (typeof value !== 'object' || value === null) return String(value ?? '')
  const isParallel = (part: unknown) => typeof part === 'object' && Object.keys(part ?? {}).length > 1
  const separator = isParallel(value) ? ': ' : '.'
  return Object.entries(value)
    .map(([key, inner]) => {
      const below = stateText(inner)
      if (below === '') return key
      return isParallel(inner) ? `${key} (${below})` : key + separator + below
    })
    .join(', ')
}

export function formatCount(count: number): string {
  return count.toLocaleString('en-US')
}

const UNITS = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['m', 60_000],
  ['s', 1_000],
] as const

/** Formats a duration as `250ms`, `1.5s` or `3m 20s`. With one unit, the last becomes `3m`. */
export function formatDuration(ms: number, units: 1 | 2 = 2): string {
  if (ms < 1_000) return `${Math.round(ms)}ms`
  if (ms < 10_000 && units === 2) return `${Number((ms / 1_000).toFixed(1))}s`
  // The largest unit that fits comes first. `rest` is the remainder in the next smaller unit, and is left out if 0.
  const at = UNITS.findIndex(([, size]) => ms >= size)
  const [[name, size], next] = [UNITS[at]!, UNITS[at + 1]]
  const rest = next === undefined || units === 1 ? 0 : Math.floor((ms % size) / next[1])
  return `${Math.floor(ms / size)}${name}${rest === 0 ? '' : ` ${rest}${next![0]}`}`
}

const timeFormat = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'long' })

export function formatTime(at: number): string {
  if (Number.isNaN(new Date(at).getTime())) return String(at)
  return isUtc.value ? wallTime(at).replace(/T(.{8}).*/, ' $1 UTC') : timeFormat.format(at)
}

/** Formats a time as `2026-03-01T09:00:00.000`, in the zone that the user has chosen. */
export function wallTime(at: number): string {
  const behindMs = isUtc.value ? 0 : new Date(at).getTimezoneOffset() * 60_000
  return new Date(at - behindMs).toISOString().slice(0, -1)
}

/** Formats the time of day as `09:00:00`, in the zone that the user has chosen. */
export function formatClock(at: number): string {
  return wallTime(at).slice(-12, -4)
}

export { now }

/**
 * Shows a time as `3m ago` or `in 3m`, with the exact time as its title. If the user has chosen UTC, it shows the exact
 * time.
 */
export function Ago({ at }: { at: number }) {
  if (isUtc.value) return <Time at={at}>{formatTime(at)}</Time>
  // Reading `now` renders this again each second. `now` may lag behind `serverTime()`, so the later of the two counts.
  const ms = Math.max(now.value, serverTime()) - at
  const length = formatDuration(Math.abs(ms), 1)
  return <Time at={at}>{Math.abs(ms) < 2_000 ? 'just now' : ms > 0 ? `${length} ago` : `in ${length}`}</Time>
}

/** Counts down to a time, as in `in 3m 20s`, and shows `now` from then on. */
export function Countdown({ to }: { to: number }) {
  const seconds = Math.ceil((to - Math.max(now.value, serverTime())) / 1_000)
  return <Time at={to}>{seconds > 0 ? `in ${formatDuration(seconds * 1_000)}` : 'now'}</Time>
}

function Time({ at, children }: { at: number; children: string }) {
  return (
    <time dateTime={new Date(at).toJSON()} title={formatTime(at)}>
      {children}
    </time>
  )
}
