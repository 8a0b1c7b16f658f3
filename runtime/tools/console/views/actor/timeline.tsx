/** The timeline: a row for each state, step, timer, child and event, beside a bar for each attempt. Only visible rows are rendered. */
import './timeline.css'
import { elementScroll, observeElementOffset, observeElementRect, Virtualizer } from '@tanstack/virtual-core'
import type { RefObject } from 'preact'
import { useId, useLayoutEffect, useReducer, useRef, useState } from 'preact/hooks'
import type { TimelineAttempt, TimelineRow } from '#actors/contract/timeline.ts'
import { visible } from '#runtime/core/util/visible-text.ts'
import { serverTime } from '../../api/clock.ts'
import { Button } from '../../ui/controls.tsx'
import { Icon } from '../../ui/icon.tsx'
import { Empty, Failed, Loading, Notice } from '../../ui/states.tsx'
import { Countdown, formatClock, formatCount, formatDuration, formatTime, now, Text } from '../../ui/text.tsx'
import { Card } from '../../ui/view.tsx'
import {
  entryOf,
  KINDS,
  kindLabel,
  nameOf,
  OUTCOMES,
  outcomeOf,
  type Scale,
  scaleOf,
  summaryOf,
} from './rows.ts'
import { isOpen, type LoadedTimeline } from './use-timeline.ts'

const ROW_PIXELS = 36
/** The newest attempts of a row that get a bar. */
const BARS_MAX = 40
/** A row's summary is shown only if this much of the track is free on one side of its bar. */
const SUMMARY_PERCENT_MIN = 20

interface Selection {
  readonly rows: readonly TimelineRow[]
  /** Index of the selected row; -1 without one. */
  readonly selected: number
  onSelect(seq: number, row: TimelineRow): void
}

export function TimelineCard({ loaded, ...selection }: { loaded: LoadedTimeline } & Selection) {
  const { timeline, error, isPending, hasLater } = loaded
  const [isLinear, setLinear] = useState(false)
  if (timeline === undefined)
    return <Card title="Timeline">{error === undefined ? <Loading /> : <Failed error={error} />}</Card>
  // The loaded entries are those from `after + 1` to `to`. `firstSeq` is the oldest entry that the journal still has.
  const { after, to, firstSeq, incomplete } = timeline
  const scaleChoice = (
    <label
      class="row small muted"
      title="Otherwise long waits are shortened, so that short steps stay visible."
    >
      <input type="checkbox" checked={isLinear} onChange={event => setLinear(event.currentTarget.checked)} />
      True to scale
    </label>
  )
  return (
    <Card title="Timeline" actions={scaleChoice} isFlush>
      {error !== undefined && (
        <TimelineNotice tone="warning" text={`This may be out of date: ${error.message}`} />
      )}
      {incomplete !== undefined && <TimelineNotice tone="neutral" text={incompleteText(incomplete)} />}
      {after > 0 && (
        <div class="timeline-more row small muted">
          {after >= firstSeq ? (
            <Button isSmall onClick={() => isPending || loaded.loadEarlier()}>
              Show earlier entries
            </Button>
          ) : (
            'Earlier entries are no longer kept.'
          )}
          {to > after && `Entries ${formatCount(after + 1)} to ${formatCount(to)}`}
        </div>
      )}
      {selection.rows.length === 0 ? (
        <Empty title="Nothing happened in these entries" icon="clock">
          Events, steps and timers appear here as they happen.
        </Empty>
      ) : (
        <Rows after={after} isLinear={isLinear} isLive={!hasLater} {...selection} />
      )}
      {hasLater && (
        <div class="timeline-more row">
          <Button isSmall isPending={isPending} onClick={loaded.loadLater}>
            Show later entries
          </Button>
          <Button isSmall variant="quiet" onClick={() => isPending || loaded.openEnd()}>
            Go to the end
          </Button>
        </div>
      )}
    </Card>
  )
}

/**
 * Explains why details are missing. After a deploy, old actors often cannot be replayed in detail. Their history is
 * whole, so that case gets a plain note instead of the error.
 */
function incompleteText(reason: string): string {
  if (/with the present code|code has changed since/.test(reason))
    return 'This actor ran before a code change, so some details cannot be shown.'
  return `Some details cannot be shown: ${reason}`
}

function TimelineNotice({ text, tone }: { text: string; tone: 'neutral' | 'warning' }) {
  return (
    <div class="timeline-more">
      <Notice tone={tone}>
        <Text>{text}</Text>
      </Notice>
    </div>
  )
}

/** Keeps the rows in place when earlier ones are added, and follows new ones while the list is at its end. */
function useVirtualRows(
  list: RefObject<HTMLDivElement | null>,
  rows: readonly TimelineRow[],
  selected: number,
) {
  const [, render] = useReducer<number, void>(count => count + 1, 0)
  const options = {
    count: rows.length,
    getScrollElement: () => list.current,
    estimateSize: () => ROW_PIXELS,
    overscan: 2,
    observeElementRect,
    observeElementOffset,
    scrollToFn: elementScroll,
    onChange: () => render(),
  }
  const [virtualizer] = useState(() => new Virtualizer<HTMLDivElement, Element>(options))
  virtualizer.setOptions(options)
  // The library has no adapter for Preact, so these two effects make the calls that an adapter would make.
  useLayoutEffect(() => virtualizer._didMount(), [])
  useLayoutEffect(() => virtualizer._willUpdate())
  const before = useRef<readonly TimelineRow[]>([])
  useLayoutEffect(() => {
    const element = list.current!
    const old = before.current
    before.current = rows
    // The anchor is the first old row whose beginning is loaded. A row without `seq` gets one when earlier entries are
    // loaded, so it could not be found again.
    const anchor = old.findIndex(({ seq }) => seq !== undefined)
    const moved =
      rows.findIndex(({ key, seq }) => key === old[anchor]?.key && seq === old[anchor]?.seq) - anchor
    const wasAtEnd = element.scrollTop + element.clientHeight >= (old.length - 1) * ROW_PIXELS
    // `moved` is how far the anchor has moved down. If earlier rows were added, the list scrolls to show the last three
    // of them. If the rows are new or were replaced, or the user was following the end, it scrolls to the end.
    if (moved > 0 && anchor !== -1) element.scrollTop = Math.max(0, moved - 3) * ROW_PIXELS
    else if (moved < 0 || anchor === -1 || (wasAtEnd && selected === -1))
      element.scrollTop = element.scrollHeight
  }, [rows])
  useLayoutEffect(() => {
    if (selected === -1) return
    const element = list.current!
    const top = selected * ROW_PIXELS
    // Scrolls just as far as is needed to bring the selected row into view.
    element.scrollTop = Math.min(top, Math.max(element.scrollTop, top + ROW_PIXELS - element.clientHeight))
  }, [rows[selected]?.key, rows[selected]?.endSeq ?? rows[selected]?.seq])
  return virtualizer
}

/** By how many rows each key moves the selection. */
const STEPS: Readonly<Record<string, number>> = {
  ArrowUp: -1,
  ArrowDown: 1,
  PageUp: -10,
  PageDown: 10,
  Home: Number.NEGATIVE_INFINITY,
  End: Number.POSITIVE_INFINITY,
}

function Rows(props: { after: number; isLinear: boolean; isLive: boolean } & Selection) {
  const { rows, after, isLinear, isLive, selected, onSelect } = props
  const list = useRef<HTMLDivElement>(null)
  const id = useId()
  const items = useVirtualRows(list, rows, selected).getVirtualItems()
  // The axis spans only the rendered rows, so it changes as the list scrolls. It reaches to the present if one of them
  // is still open and the newest entry is loaded (`isLive`).
  const shown = items.flatMap(({ index }) => rows[index] ?? [])
  const times = shown
    .flatMap(row => [row, ...(row.attempts?.slice(-BARS_MAX) ?? [])])
    .flatMap(({ startedAt, endedAt }) => [startedAt ?? [], endedAt ?? []].flat())
  const latest = Math.max(0, ...times)
  const end = isLive && shown.some(isOpen) ? Math.max(latest, now.value, serverTime()) : latest
  const scale = scaleOf([...times, end], isLinear)
  const select = (row: TimelineRow, seq = entryOf(row, after + 1)) => onSelect(seq, row)
  const onKeyDown = (event: KeyboardEvent) => {
    const step = STEPS[event.key]
    if (step === undefined) return
    event.preventDefault()
    // Without a selection, a key that moves up begins below the last row, and one that moves down above the first.
    const from = selected !== -1 ? selected : step < 0 ? rows.length : -1
    select(rows[Math.max(0, Math.min(rows.length - 1, from + step))]!)
  }
  return (
    <div class="timeline" data-has-states={rows.some(({ kind }) => kind === 'state') || undefined}>
      <Axis scale={scale} />
      <div
        ref={list}
        class="timeline-rows"
        role="listbox"
        aria-label="Timeline"
        aria-activedescendant={
          items.some(({ index }) => index === selected) ? `${id}-${selected}` : undefined
        }
        tabIndex={0}
        onKeyDown={onKeyDown}
      >
        <div style={{ height: `${rows.length * ROW_PIXELS}px` }}>
          {items.map(({ index, start }) => (
            // biome-ignore lint/a11y/useFocusableInteractive lint/a11y/useKeyWithClickEvents: the list has the focus and takes the keys
            <div
              key={index}
              id={`${id}-${index}`}
              class="timeline-row"
              role="option"
              aria-selected={index === selected}
              aria-posinset={index + 1}
              aria-setsize={rows.length}
              data-kind={rows[index]!.kind}
              data-tone={outcomeOf(rows[index]!).tone}
              style={{ top: `${start}px`, height: `${ROW_PIXELS}px` }}
              // The bar of an attempt has its entry in `data-seq`. A click elsewhere selects the row's own entry.
              onClick={({ target }) =>
                select(rows[index]!, Number((target as HTMLElement).dataset.seq) || undefined)
              }
            >
              <Row row={rows[index]!} scale={scale} end={end} />
            </div>
          ))}
        </div>
      </div>
    </div>
  )
}

function Axis({ scale }: { scale: Scale }) {
  const [first = 0] = scale.ticks
  return (
    <div class="timeline-axis" aria-hidden="true">
      <span />
      <span class="timeline-track">
        {scale.ticks.map(at => (
          <span key={at} style={{ left: `${scale.percentOf(at)}%` }} title={formatTime(at)}>
            {at === first ? formatClock(at) : `+${formatDuration(at - first)}`}
          </span>
        ))}
      </span>
    </div>
  )
}

function Row({ row, scale, end }: { row: TimelineRow; scale: Scale; end: number }) {
  const { kind, attempts } = row
  const count = attempts?.at(-1)?.attempt ?? 0
  const { label } = outcomeOf(row)
  // The state `order.open.paying` is shown as `paying`, with the note "in open". A step of a parallel state gets that
  // state as its note.
  const dot = kind === 'state' ? row.name.lastIndexOf('.') : -1
  const within = dot === -1 ? row.invokedIn : row.name.split('.').at(-2)
  return (
    <>
      <span class="timeline-name" title={`${kindLabel(row)} ${visible(nameOf(row))}: ${label}`}>
        <Icon name={KINDS[kind].icon} />
        <span class="visually-hidden">{kindLabel(row)} </span>
        <Text>{nameOf(row).slice(dot + 1)}</Text>
        {within !== undefined && (
          <span class="timeline-note">
            in <Text>{within}</Text>
          </span>
        )}
        {count > 1 && <span class="timeline-note">×{formatCount(count)}</span>}
        <span class="visually-hidden">, {label}</span>
      </span>
      <Track row={row} scale={scale} end={end} />
      <span class="timeline-length">
        <Length row={row} end={end} />
      </span>
    </>
  )
}

/** Draws a row's bars, and puts its summary on the side of the bars that has more space. */
function Track({ row, scale, end }: { row: TimelineRow; scale: Scale; end: number }) {
  const { kind, attempts, seq, endSeq } = row
  // A row that began and ended with the same entry is drawn as a point.
  const isInstant = (seq !== undefined && seq === endSeq) || kind === 'end'
  const edgesOf = (span: TimelineRow | TimelineAttempt) => {
    const right = scale.percentOf(span.endedAt ?? end)
    if (span.startedAt !== undefined) return [scale.percentOf(span.startedAt), right] as const
    // The span's beginning is not known. Its bar starts at the left edge while it is open, and otherwise has no width.
    return [isOpen(span) ? 0 : right, right] as const
  }
  const place = ([left, right]: readonly [number, number]) => ({
    left: `${left}%`,
    width: `${right - left}%`,
  })
  const [left, right] = edgesOf(row)
  const isBefore = left > 100 - right
  const summary = Math.max(left, 100 - right) < SUMMARY_PERCENT_MIN ? '' : summaryOf(row)
  return (
    <span class="timeline-track">
      <span
        class={isInstant ? 'timeline-point' : kind === 'activity' ? 'timeline-span' : 'timeline-bar'}
        data-open={isOpen(row) || undefined}
        style={isInstant ? { left: `${left}%` } : place([left, right])}
      />
      {attempts?.slice(-BARS_MAX).map((attempt, index) => (
        <span
          key={index}
          class="timeline-bar"
          data-tone={OUTCOMES[attempt.status].tone}
          data-open={isOpen(attempt) || undefined}
          data-seq={attempt.endSeq ?? attempt.seq}
          style={place(edgesOf(attempt))}
          title={visible(
            `Attempt ${attempt.attempt}: ${attempt.error?.message ?? OUTCOMES[attempt.status].label}`,
          )}
        />
      ))}
      {summary !== '' && (
        <span
          class="timeline-summary"
          data-before={isBefore || undefined}
          style={place(isBefore ? [0, left] : [right, 100])}
        >
          <Text>{summary}</Text>
        </span>
      )}
    </span>
  )
}

function Length({ row, end }: { row: TimelineRow; end: number }) {
  const { seq, endSeq, startedAt, endedAt = end, dueAt, status } = row
  if (dueAt !== undefined && isOpen(row)) return <Countdown to={dueAt} />
  if (status === 'unhandled' || status === 'unreceived' || status === 'held')
    return <>{outcomeOf(row).label.toLowerCase()}</>
  if (startedAt === undefined || (seq !== undefined && seq === endSeq) || row.kind === 'end') return null
  return <>{formatDuration(endedAt - startedAt)}</>
}
