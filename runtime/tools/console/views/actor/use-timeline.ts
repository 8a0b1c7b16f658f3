/** The loaded part of an actor's timeline: windows of the verb `timeline`, joined. It grows with the actor, and earlier on demand. */
import { useEffect, useRef, useState } from 'preact/hooks'
import type { Input } from '#actors/contract/contract.js'
import type { Timeline, TimelineAttempt, TimelineRow } from '#actors/contract/timeline.js'
import { call } from '../../api/client.js'

const WINDOW_ENTRIES = 500
/** An actor that is further ahead, or has more rows, is opened at its end again. */
const BEHIND_ENTRIES_MAX = 1_000
const ROWS_MAX = 20_000
const RETRY_MS = 3_000

export interface LoadedTimeline {
  readonly timeline: Timeline | undefined
  readonly error: Error | undefined
  readonly isPending: boolean
  /** Whether it ends before the newest entry, and does not grow by itself. */
  readonly hasLater: boolean
  loadEarlier(): void
  loadLater(): void
  openEnd(): void
}

type Window = Omit<Input<'timeline'>, 'address'>
type Join = (loaded: Timeline) => Timeline

/** @param lastSeq the actor's newest entry. @param selected an entry that must be within it */
export function useTimeline(address: string, lastSeq: number, selected: number | undefined): LoadedTimeline {
  const [state, setState] = useState<{ timeline?: Timeline; error?: Error; isPending?: boolean }>({})
  const seen = useRef({ lastSeq, selected: undefined as number | undefined })
  const { timeline, error, isPending = false } = state
  const load = (window: Window, join: Join = loaded => loaded, wanted = Number.POSITIVE_INFINITY) => {
    setState({ ...state, isPending: true })
    call('timeline', { address, ...window })
      // A low `pageRowsMax` cuts the start of the window.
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
    const wanted = isNew || selected !== seen.current.selected ? selected : undefined
    seen.current = { lastSeq, selected }
    const isNear = (seq: number) =>
      !isNew && seq > timeline.after && seq <= (hasLater ? timeline.to : lastSeq)
    if (wanted !== undefined && !isNear(wanted)) return load({ before: wanted + 50 }, undefined, wanted)
    if (isNew) return load({})
    if (hasLater || lastSeq <= timeline.to) return
    if (lastSeq - timeline.to > BEHIND_ENTRIES_MAX / 2 || timeline.rows.length > ROWS_MAX) load({})
    else loadLater(BEHIND_ENTRIES_MAX)
  }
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

function joined(earlier: Timeline, later: Timeline): Timeline {
  // Entries in between were pruned.
  if (earlier.to !== later.after) return later
  const rows = [...earlier.rows]
  const open = new Map(rows.flatMap((row, index) => (isOpen(row) ? [[row.key, index] as const] : [])))
  for (const row of later.rows) {
    const index = row.seq === undefined ? open.get(row.key) : undefined
    if (index === undefined) rows.push(row)
    else {
      rows[index] = continued(rows[index]!, row)
      open.delete(row.key)
    }
  }
  // Without a replay, a window does not know the state in which it begins.
  const next = later.rows.find(({ kind, seq }) => (kind === 'state' || kind === 'end') && seq !== undefined)
  for (const index of open.values())
    if (next !== undefined && rows[index]!.kind === 'state')
      rows[index] = { ...rows[index]!, status: 'done', endSeq: next.seq, endedAt: next.startedAt }
  return { ...later, after: earlier.after, rows, incomplete: earlier.incomplete ?? later.incomplete }
}

function continued(first: TimelineRow, rest: TimelineRow): TimelineRow {
  const attempts = [...(first.attempts ?? [])]
  for (const attempt of rest.attempts ?? []) {
    const last = attempts.at(-1)
    const isSame = last?.status === 'running' && last.attempt === attempt.attempt && attempt.seq === undefined
    if (isSame) attempts[attempts.length - 1] = { ...last, ...attempt }
    else attempts.push(attempt)
  }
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
