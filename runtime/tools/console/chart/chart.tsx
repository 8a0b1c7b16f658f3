/** The chart of a machine, with where an actor is and was, or with the number of actors in each state. It can also be read as a list. */
import './chart.css'
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks'
import type { ChartState } from '#actors/contract/definition.ts'
import { useLoaded } from '../api/queries.ts'
import { Badge, Button } from '../ui/controls.tsx'
import { Loading, Notice } from '../ui/states.tsx'
import { Text } from '../ui/text.tsx'
import { countText, Drawing, type Highlights, type StateCount } from './drawing.tsx'
import { type Box, boxesAt, type Graph, graphOf, labelOf, trailOf } from './graph.ts'
import { type Layout, layoutOf } from './layout.ts'

interface ChartProps {
  readonly chart: ChartState
  readonly label: string
  /** The paths of the active states. Their ancestors count as active too. */
  readonly active?: readonly string[] | undefined
  /** The active paths after each step, oldest first. */
  readonly trail?: readonly (readonly string[])[] | undefined
  /** The number of actors in each state, by the state's path. */
  readonly counts?: Readonly<Record<string, StateCount>> | undefined
  /** The link of a state that has a count. */
  readonly href?: ((path: string) => string) | undefined
}

/** The paths of the innermost states in a state's value. */
export function statePaths(value: unknown): string[] {
  if (typeof value === 'string') return [value]
  return Object.entries(Object(value)).flatMap(([key, inner]) => {
    const below = statePaths(inner)
    return below.length === 0 ? key : below.map(path => `${key}.${path}`)
  })
}

export function Chart({ chart, label, active = [], trail = [], counts, href }: ChartProps) {
  const graph = useMemo(() => graphOf(chart), [chart])
  const hasCounts = counts !== undefined
  const isDrawable = graph.root.children.length > 0
  const key = useMemo(() => JSON.stringify(chart), [chart])
  const layout = useLoaded(['layout', key, hasCounts], () => layoutOf(graph, hasCounts), {
    everyMs: false,
    enabled: isDrawable,
  })
  const [wantsList, setWantsList] = useState(false)
  const [zoom, setZoom] = useState(1)
  const highlights: Highlights = {
    ...useMemo(() => trailOf(graph, trail), [graph, JSON.stringify(trail)]),
    active: boxesAt(graph, active),
    // A state without any actors, not even failed ones, is drawn as if it had no count.
    countOf: ({ state: { path } }) =>
      hasCounts && Object.hasOwn(counts, path) && (counts[path]?.count || counts[path]?.failed)
        ? counts[path]
        : undefined,
    href,
  }
  // A machine without states, and a chart whose layout has failed, are shown as a list.
  const canDraw = isDrawable && layout.error === undefined
  const zoomBy = (factor: number) => () => setZoom(Math.min(3, Math.max(0.2, zoom * factor)))
  return (
    <div class="chart">
      {canDraw && (
        <div class="chart-tools row">
          {!wantsList && (
            <>
              <Button isSmall aria-label="Zoom out" onClick={zoomBy(0.8)}>
                −
              </Button>
              <Button isSmall aria-label="Zoom in" onClick={zoomBy(1.25)}>
                +
              </Button>
            </>
          )}
          <Button isSmall icon={wantsList ? 'chart' : 'list'} onClick={() => setWantsList(!wantsList)}>
            {wantsList ? 'As chart' : 'As list'}
          </Button>
        </div>
      )}
      {layout.error !== undefined && (
        <Notice>This chart is shown as a list, because {layout.error.message}.</Notice>
      )}
      {wantsList || !canDraw ? (
        <section class="chart-viewport" tabIndex={0} aria-label={`${label}, as a list`}>
          <StateList boxes={isDrawable ? graph.root.children : [graph.root]} highlights={highlights} />
        </section>
      ) : layout.data === undefined ? (
        <Loading />
      ) : (
        <Viewport graph={graph} layout={layout.data} highlights={highlights} label={label} zoom={zoom} />
      )}
      {isDrawable && graph.root.lines.length > 0 && (
        <p class="chart-root muted small">
          In every state: <Text>{graph.root.lines.map(line => line.text).join(' · ')}</Text>
        </p>
      )}
    </div>
  )
}

/** A chart is shrunk to fit the width, but not below this, so that its text can be read. */
const FITTED_SCALE_MIN = 0.75

interface ViewportProps {
  readonly graph: Graph
  readonly layout: Layout
  readonly highlights: Highlights
  readonly label: string
  readonly zoom: number
}

/** Scrolls to the first active, failing or occupied state, and again when the active ones change. */
function Viewport({ graph, layout, highlights, label, zoom }: ViewportProps) {
  const frame = useRef<HTMLElement>(null)
  const [width, setWidth] = useState(0)
  useLayoutEffect(() => {
    const observer = new ResizeObserver(() =>
      requestAnimationFrame(() => setWidth(frame.current?.clientWidth ?? 0)),
    )
    setWidth(frame.current!.clientWidth)
    observer.observe(frame.current!)
    return () => observer.disconnect()
  }, [])
  const scale = zoom * Math.min(1, Math.max(FITTED_SCALE_MIN, (width - 1) / layout.width))
  const leaves = graph.boxes.filter(box => box.children.length === 0)
  const current = leaves.find(box => highlights.active.has(box))
  useEffect(() => {
    const first =
      current ??
      leaves.find(box => highlights.countOf(box)?.retrying || highlights.countOf(box)?.failed) ??
      leaves.find(box => highlights.countOf(box)) ??
      leaves[0]!
    const rect = layout.rects.get(first.id)!
    const { clientWidth, clientHeight } = frame.current!
    const [left, top] = [(rect.x + rect.width / 2) * scale, (rect.y + rect.height / 2) * scale]
    const isInView = (rect.x + rect.width) * scale < clientWidth
    frame.current!.scrollTo(isInView ? 0 : left - clientWidth / 2, top - clientHeight / 2)
    // `width > 0` repeats this once the frame has been measured, but not with each later resize.
  }, [layout, current, zoom, width > 0])
  return (
    <section ref={frame} class="chart-viewport" tabIndex={0} aria-label={`${label}, scrollable`}>
      <Drawing graph={graph} layout={layout} highlights={highlights} scale={scale} label={label} />
    </section>
  )
}

function StateList({ boxes, highlights }: { boxes: readonly Box[]; highlights: Highlights }) {
  return (
    <ul class="chart-list">
      {boxes.map(box => {
        const { path, key, type, invokes, transitions } = box.state
        const count = highlights.countOf(box)
        return (
          <li key={box.id}>
            <div class="row">
              <strong>
                <Text>{key}</Text>
              </strong>
              {type !== 'atomic' && type !== 'compound' && <Badge>{type}</Badge>}
              {box.parent?.state.initial === path && <Badge>initial</Badge>}
              {highlights.active.has(box) ? (
                <Badge tone="info">active</Badge>
              ) : (
                highlights.visited.has(box) && <Badge>visited</Badge>
              )}
              {count && <a href={highlights.href?.(path)}>{countText(count)}</a>}
            </div>
            {[
              ...invokes.map(name => `invoke ${name}`),
              ...transitions.map(transition =>
                [labelOf(transition), transition.targets.join(', ')].filter(Boolean).join(' → '),
              ),
            ].map((text, index) => (
              <div key={index} class="muted small">
                <Text>{text}</Text>
              </div>
            ))}
            {box.children.length > 0 && <StateList boxes={box.children} highlights={highlights} />}
          </li>
        )
      })}
    </ul>
  )
}
