/** How rows of a timeline are named and colored, which entry a row stands for, and where a time is on the axis. */
import type { TimelineAttempt, TimelineRow } from '#actors/contract/timeline.ts'
import type { Tone } from '../../ui/controls.tsx'
import type { IconName } from '../../ui/icon.tsx'
import { formatDuration } from '../../ui/text.tsx'
import { valueText } from '../../ui/values.tsx'

export const KINDS: Readonly<Record<TimelineRow['kind'], { label: string; icon: IconName }>> = {
  state: { label: 'State', icon: 'state' },
  wait: { label: 'Wait for event', icon: 'pause' },
  activity: { label: 'Activity', icon: 'bolt' },
  ask: { label: 'Ask', icon: 'message' },
  actor: { label: 'Started actor', icon: 'branch' },
  child: { label: 'Child', icon: 'branch' },
  timer: { label: 'Timer', icon: 'clock' },
  event: { label: 'Event', icon: 'arrow' },
  operation: { label: 'Operation', icon: 'user' },
  end: { label: 'End', icon: 'flag' },
}

export function kindLabel({ kind, isOneWay }: TimelineRow): string {
  return isOneWay ? 'Send' : KINDS[kind].label
}

export const OUTCOMES: Readonly<
  Record<(TimelineRow | TimelineAttempt)['status'], { label: string; tone: Tone }>
> = {
  running: { label: 'Running', tone: 'info' },
  paused: { label: 'Paused', tone: 'danger' },
  waiting: { label: 'Retrying', tone: 'warning' },
  queued: { label: 'Queued', tone: 'info' },
  done: { label: 'Done', tone: 'success' },
  failed: { label: 'Failed', tone: 'danger' },
  lost: { label: 'Lost in a crash', tone: 'danger' },
  stopped: { label: 'Stopped', tone: 'neutral' },
  unhandled: { label: 'Not handled', tone: 'warning' },
  unreceived: { label: 'Not received', tone: 'warning' },
  held: { label: 'Held', tone: 'warning' },
  unknown: { label: 'Ended', tone: 'neutral' },
}

/**
 * Returns the label and color of a row's status. States, waits, timers and events do not succeed, so they are never
 * green.
 */
export function outcomeOf({ kind, status, isExpected }: TimelineRow): { label: string; tone: Tone } {
  // The actor has no code for this event, but its definition allows that, so the row is no warning.
  if (isExpected) return { label: 'Recorded', tone: 'neutral' }
  const isWork = kind === 'activity' || kind === 'ask' || kind === 'actor' || kind === 'child'
  if (isWork || kind === 'end' || (status !== 'done' && status !== 'running')) return OUTCOMES[status]
  if (status === 'running') return { label: kind === 'state' ? 'Current' : 'Waiting', tone: 'info' }
  return {
    label: { state: 'Left', timer: 'Fired', wait: 'Received' }[kind as string] ?? 'Applied',
    tone: 'neutral',
  }
}

/**
 * Returns a readable name for a timer, such as `after 1h` for the event of XState's `after`. The timers of a workflow
 * lose their numbers.
 */
export function timerName(event: string): string {
  // A workflow's timers are named like `sleep.2`, and those of a machine like `xstate.after.3600000.order.unpaid`.
  const step = /^(sleep|receive)(\.\d+)?$/.exec(event)?.[1]
  if (step !== undefined) return step === 'sleep' ? step : 'receive timeout'
  const delay = /^xstate\.after\.([^.]+)\./.exec(event)?.[1]
  if (delay === undefined) return event
  return `after ${/^\d+$/.test(delay) ? formatDuration(Number(delay)) : delay}`
}

export function nameOf({ kind, name, task }: TimelineRow): string {
  if (kind === 'timer') return timerName(name)
  return task === undefined ? name : `${name}[${task}]`
}

/** The fields of an event or operation without its type, or the input of a step. Undefined if there is nothing. */
export function inputOf({ kind, name, input }: Pick<TimelineRow, 'kind' | 'name' | 'input'>): unknown {
  const { type, ...fields } = Object(input)
  // The `type` of an event or operation only repeats the row's name. Any other input keeps all its fields.
  if (type !== name && kind !== 'operation') return input
  return Object.keys(fields).length > 0 ? fields : undefined
}

const SUMMARY_CHARS_MAX = 120

/** One line beside the bars: the error, the reason, the result, or the fields of an event. */
export function summaryOf(row: TimelineRow): string {
  const { kind, error, output, input, caller } = row
  // An operation, or an end without an output such as a termination, shows the reason that was given for it.
  const isReason = kind === 'operation' || (kind === 'end' && output === undefined)
  // A null value is shown as nothing, like a missing one.
  const value = (kind === 'event' ? inputOf(row) : resultOf(row)) ?? undefined
  const what = isReason ? (Object(input).reason ?? caller?.reason) : fieldsText(value)
  const who =
    caller !== undefined && (caller.name !== undefined || kind === 'operation') && callerText(caller)
  return [who, error?.message ?? what].filter(Boolean).join(' · ').slice(0, SUMMARY_CHARS_MAX)
}

/** Returns a row's result, without what an agent stores around the results of its model and its tools. */
function resultOf({ name, output }: TimelineRow): unknown {
  const { usage, step, parts, output: inner } = Object(output)
  if (name === 'model' && step !== undefined) return { tokens: usage?.totalTokens }
  return name.startsWith('tool:') && Array.isArray(parts) ? inner : output
}

/** Formats a value on one line, as in `customer: ann, total: 20, items: […]`. */
function fieldsText(value: unknown): string {
  if (value === undefined) return ''
  const text = valueText(value)
  if (!text.startsWith('{')) return text
  // A nested array or object is shortened to its brackets.
  const brief = (field: unknown) =>
    typeof field === 'string' ? field : valueText(field).replace(/^([[{]).+([\]}])$/s, '$1…$2')
  return Object.entries(value as object)
    .map(([name, field]) => `${name}: ${brief(field)}`)
    .join(', ')
}

const CHANNELS = {
  console: 'in the console',
  http: 'over HTTP',
  cli: 'on the command line',
  batch: 'in a batch',
  program: 'from a program',
} as const

/** Says who asked for something and how, as in `by kim in the console`. */
export function callerText({ name, via }: NonNullable<TimelineRow['caller']>): string {
  return name === undefined ? CHANNELS[via] : `by ${name} ${CHANNELS[via]}`
}

/**
 * Returns the entry that a click on the row selects. For a state, a wait, or a timer that has not fired, that is the
 * entry with which it began. For any other row it is the entry of the last outcome.
 * @param fallback the entry to select if the row has none within the loaded part of the history
 */
export function entryOf({ kind, seq, endSeq, attempts, status }: TimelineRow, fallback: number): number {
  if (kind === 'state' || kind === 'wait' || (kind === 'timer' && status !== 'done')) return seq ?? fallback
  return endSeq ?? attempts?.findLast(attempt => attempt.endSeq !== undefined)?.endSeq ?? seq ?? fallback
}

/**
 * Returns the index of the row to select for an entry, or -1 if there is none. With a key, that is the row with this
 * key that spans the entry. Without a key, it is the first row that the entry is part of.
 */
export function indexAt(rows: readonly TimelineRow[], entry: number, key: string | undefined): number {
  if (key !== undefined)
    return rows.findLastIndex(
      row => row.key === key && (row.seq ?? 0) <= entry && entry <= (row.endSeq ?? Number.POSITIVE_INFINITY),
    )
  // An entry that brought an event or an operation has a row of its own, with this key. Any other entry selects the
  // step or timer that it ended, or for which it began or ended an attempt.
  const arrival = rows.findIndex(row => row.key === `entry.${entry}`)
  if (arrival !== -1) return arrival
  return rows.findIndex(
    row =>
      row.kind !== 'state' &&
      (row.endSeq === entry ||
        row.attempts?.some(attempt => attempt.endSeq === entry || attempt.seq === entry)),
  )
}

/**
 * Moves the steps of parallel states under the state with which they began. In parallel states, `invokedIn` names the
 * state that has invoked a step, and a moved row no longer needs that field. A step that began later than its state
 * keeps its place and its `invokedIn`.
 */
export function underOwnStates(rows: readonly TimelineRow[]): TimelineRow[] {
  // A group is a row followed by the rows that were moved under it. `byState` finds a state's group by the entry at
  // which the state began and its path, as in `7 open.paying`.
  const groups: TimelineRow[][] = []
  const byState = new Map<string, TimelineRow[]>()
  for (const row of rows) {
    const own = row.invokedIn === undefined ? undefined : byState.get(`${row.seq} ${row.invokedIn}`)
    if (own !== undefined) own.push({ ...row, invokedIn: undefined })
    else {
      const group = [row]
      groups.push(group)
      // Only innermost states have rows, so the first of them stands for its ancestors.
      const paths = row.kind === 'state' ? pathsDownTo(row.name) : []
      for (const path of paths) {
        const state = `${row.seq} ${path}`
        if (!byState.has(state)) byState.set(state, group)
      }
    }
  }
  return groups.flat()
}

/** The paths of a state's ancestors and its own: `open` and `open.paying` for the state `open.paying`. */
function pathsDownTo(state: string): string[] {
  const keys = state.split('.')
  return keys.map((_, index) => keys.slice(0, index + 1).join('.'))
}

const TRAIL_ROWS_MAX = 200

/** The active states after each change up to an entry, oldest first. */
export function trailOf(rows: readonly TimelineRow[], until: number): string[][] {
  const states = rows.filter(({ kind, seq = 0 }) => kind === 'state' && seq <= until).slice(-TRAIL_ROWS_MAX)
  return [...new Set(states.map(({ seq = 0 }) => seq))].map(at =>
    states
      .filter(({ seq = 0, endSeq = Number.POSITIVE_INFINITY }) => seq === at || (seq < at && at < endSeq))
      .map(({ name }) => name),
  )
}

export interface Scale {
  /** Returns where a time lies on the axis, from 0 to 100. */
  percentOf(at: number): number
  /** Some of the times, far enough apart for a label. */
  readonly ticks: readonly number[]
}

const TICK_GAP_PERCENT = 22

/**
 * An axis through the given times. Unless it is linear, the gap between two of them grows with the logarithm of its length,
 * so that a step of milliseconds stays visible beside a wait of days.
 */
export function scaleOf(times: readonly number[], isLinear: boolean): Scale {
  const points = [...new Set(times)].sort((a, b) => a - b)
  // `offsets` has the distance of each time from the start of the axis. `percentOf` knows only these times, and does
  // not interpolate between them.
  const offsets = new Map<number, number>()
  let length = 0
  for (const [index, at] of points.entries()) {
    const gap = at - (points[index - 1] ?? at)
    // Adding 10 gives even the shortest gap a length of at least 1.
    if (gap > 0) length += isLinear ? gap : Math.log10(10 + gap) ** 1.3
    offsets.set(at, length)
  }
  const percentOf = (at: number) => (100 * (offsets.get(at) ?? 0)) / (length || 1)
  // A time gets a tick if its label has room after the previous tick and before the end of the axis, and if that label,
  // the duration since the first tick, differs from the previous one.
  const ticks: number[] = []
  for (const at of points) {
    const fits = ticks.length === 0 || percentOf(at) - percentOf(ticks.at(-1)!) >= TICK_GAP_PERCENT
    const isNew =
      ticks.length === 0 || formatDuration(at - ticks[0]!) !== formatDuration(ticks.at(-1)! - ticks[0]!)
    if (fits && isNew && percentOf(at) <= 100 - TICK_GAP_PERCENT / 2) ticks.push(at)
  }
  return { percentOf, ticks }
}
