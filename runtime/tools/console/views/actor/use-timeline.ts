/**
 * Loads an actor's timeline in windows, with the verb `timeline`, and joins them. The loaded part grows at its end as
 * the actor changes, and at its beginning when the user asks for earlier entries.
 */
import { useEffect, useRef, useState } from 'preact/hooks'
import type { Input } from '#actors/contract/contract.ts'
import type { Timeline, TimelineAttempt, TimelineRow } from '#actors/contract/timeline.ts'
import { call } from '../../api/client.ts'

const WINDOW_ENTRIES = 500
/** If the loaded part has fallen too far behind the actor, or has too many rows, only its end is loaded anew. */
const BEHIND_ENTRIES_MAX = 1_000
const ROWS_MAX = 20_000
const RETRY_MS = 3_000

export interface LoadedTimeline {
  readonly timeline: Timeline | undefined
  readonly error: Error | undefined
  readonly isPending: boolean
  /** Whether the loaded part ends before the newest entry. It then does not grow by itself. */
  readonly hasLater: boolean
  loadEarlier(): void
  loadLater(): void
  openEnd(): void
}

/** Which entries to load. An empty window stands for the newest entries. */
type Window = Omit<Input<'timeline'>, 'address'>
type Join = (loaded: Timeline) => Timeline

/**
 * Loads the timeline, and keeps it up to date.
 * @param lastSeq the actor's newest entry
 * @param selected an entry that the loaded part must contain
 */
export function useTimeline(address: string, lastSeq: number, selected: number | undefined): LoadedTimeline {
  const [state, setState] = useState<{ timeline?: Timeline; error?: Error; isPending?: boolean }>({})
  // The arguments as `update` last saw them, so that it can tell what has changed.
  const seen = useRef({ lastSeq, selected: undefined as number | undefined })
  const { timeline, error, isPending = false } = state
  // By default the new window replaces the loaded part. `wanted` is an entry that the window must contain, and is
  // infinite if there is none.
  const load = (window: Window, join: Join = loaded => loaded, wanted = Number.POSITIVE_INFINITY) => {
    setState({ ...state, isPending: true })
    call('timeline', { address, ...window })
      // A low `pageRowsMax` cuts off the start of the window. If the wanted entry was cut off, a window that ends with
      // it is loaded instead.
      .then(loaded =>
        loaded.firstSeq <= wanted && wanted <= loaded.after
          ? call('timeline', { address, before: wanted + 1 })
          : loaded,
      )
      .then(
        loaded => setState({ timeline: join(loaded) }),
        failure => setState({ timeline, error: failure }),
      )
  }
  const hasLater = timeline !== undefined && timeline.to < timeline.lastSeq
  const loadLater = (limit = WINDOW_ENTRIES) =>
    load({ after: timeline!.to, limit }, later => joined(timeline!, later))
  const update = () => {
    // An actor that was erased and started again counts from 1.
    const isNew = timeline === undefined || lastSeq < seen.current.lastSeq
    // Only a new selection decides what is loaded, so that the user can move away from the selected entry afterwards.
    const wanted = isNew || selected !== seen.current.selected ? selected : undefined
    seen.current = { lastSeq, selected }
    // An entry is near if it is loaded, or will be once the loaded part has caught up with the actor.
    const isNear = (seq: number) =>
      !isNew && seq > timeline.after && seq <= (hasLater ? timeline.to : lastSeq)
    // An entry outside the loaded part was selected, so a window around that entry replaces the loaded part.
    if (wanted !== undefined && !isNear(wanted)) return load({ before: wanted + 50 }, undefined, wanted)
    if (isNew) return load({})
    if (hasLater || lastSeq <= timeline.to) return
    // The actor has new entries. They are appended, unless they are too many or the timeline has grown too long.
    if (lastSeq - timeline.to > BEHIND_ENTRIES_MAX / 2 || timeline.rows.length > ROWS_MAX) load({})
    else loadLater(BEHIND_ENTRIES_MAX)
  }
  // After an error, `lastSeq` is left out of the dependencies. Otherwise each new entry of a busy actor would restart
  // the timer, and the retry would never come.
  useEffect(() => {
    if (isPending) return undefined
    if (error === undefined) return update()
    const timer = setTimeout(update, RETRY_MS)
    return () => clearTimeout(timer)
  }, [state, error === undefined && lastSeq, selected])
  return {
    timeline,
    error,
    isPending,
    hasLater,
    loadEarlier: () =>
      load({ before: timeline!.after + 1, limit: WINDOW_ENTRIES }, earlier => ({
        ...joined(earlier, timeline!),
        firstSeq: earlier.firstSeq,
      })),
    loadLater: () => loadLater(),
    openEnd: () => load({}),
  }
}

export function isOpen({ status }: TimelineRow | TimelineAttempt): boolean {
  return status === 'running' || status === 'waiting' || status === 'paused' || status === 'queued'
}

/** Joins two consecutive windows. A row that is open at the end of the first is merged with its rest in the second. */
function joined(earlier: Timeline, later: Timeline): Timeline {
  // If the windows do not meet, the entries between them were pruned, and only the later window is kept.
  if (earlier.to !== later.after) return later
  const rows = [...earlier.rows]
  const open = new Map(rows.flatMap((row, index) => (isOpen(row) ? [[row.key, index] as const] : [])))
  for (const row of later.rows) {
    // A row without `seq` began before its window, so it continues the open row that has its key.
    const index = row.seq === undefined ? open.get(row.key) : undefined
    if (index === undefined) rows.push(row)
    else {
      rows[index] = continued(rows[index]!, row)
      open.delete(row.key)
    }
  }
  // Without a replay, a window does not know the state in which it begins. So a state that the earlier window left open
  // is ended here, by the later window's first state or end.
  const next = later.rows.find(({ kind, seq }) => (kind === 'state' || kind === 'end') && seq !== undefined)
  for (const index of open.values())
    if (next !== undefined && rows[index]!.kind === 'state')
      rows[index] = { ...rows[index]!, status: 'done', endSeq: next.seq, endedAt: next.startedAt }
  // A window that ends with the newest entry has every call that still runs. Without a replay, it does not show when
  // another call was stopped.
  for (const index of open.values())
    if (later.to === later.lastSeq && rows[index]!.kind === 'activity')
      rows[index] = { ...rows[index]!, status: 'unknown' }
  return { ...later, after: earlier.after, rows, incomplete: earlier.incomplete ?? later.incomplete }
}

/** Merges the two parts of a row that spans two windows. */
function continued(first: TimelineRow, rest: TimelineRow): TimelineRow {
  const attempts = [...(first.attempts ?? [])]
  for (const attempt of rest.attempts ?? []) {
    const last = attempts.at(-1)
    // An attempt that was running at the end of the first window appears again in the second, without its beginning.
    const isSame = last?.status === 'running' && last.attempt === attempt.attempt && attempt.seq === undefined
    if (isSame) attempts[attempts.length - 1] = { ...last, ...attempt }
    else attempts.push(attempt)
  }
  // The later part describes the present, so its fields win, and it clears an earlier `error` or `dueAt`. But a window
  // that has not seen the row begin may only guess its kind and name, and may lack its input.
  const { seq, kind, name, input } = first
  return {
    ...first,
    ...rest,
    ...(seq !== undefined && { kind, name }),
    ...(input !== undefined && { input }),
    ...(attempts.length > 0 && { attempts }),
    error: rest.error,
    dueAt: rest.dueAt,
  }
}
