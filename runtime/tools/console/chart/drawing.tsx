/** Draws a graph with its layout as SVG. */
import type { ElkPoint } from 'elkjs/lib/elk-api.js'
import { visible } from '#runtime/core/util/visible-text.ts'
import { formatDuration, now, plural } from '../ui/text.tsx'
import { type Arrow, type Box, type Graph, labelsOf, type Trail } from './graph.ts'
import {
  fitted,
  headerHeight,
  initialOf,
  type Layout,
  type Rect,
  SIZES,
  shownLabels,
  shownLines,
  widthOf,
} from './layout.ts'

export interface StateCount {
  readonly count: number
  /** The earliest time at which one of the actors now in this state entered it. */
  readonly oldestAt?: number | undefined
  readonly retrying?: number | undefined
  /** How many actors have failed in this state. `count` leaves them out. */
  readonly failed?: number | undefined
}

/** What a chart says about its states, besides their structure. */
export interface Highlights extends Trail {
  readonly active: ReadonlySet<Box>
  countOf(box: Box): StateCount | undefined
  readonly href: ((path: string) => string) | undefined
}

interface DrawingProps {
  readonly graph: Graph
  readonly layout: Layout
  readonly highlights: Highlights
  readonly scale: number
  readonly label: string
}

/**
 * SVG paints later elements over earlier ones. So the order is: states with children, the arrows to their initial
 * states, the other arrows, their labels, and last the states without children.
 */
export function Drawing({ graph, layout, highlights, scale, label }: DrawingProps) {
  const { width, height, rects, routes } = layout
  const isTaken = (arrow: Arrow) => arrow.links.some(link => highlights.taken.has(link))
  const boxes = (isLeaf: boolean) =>
    graph.boxes
      .filter(box => box.parent !== undefined && (box.children.length === 0) === isLeaf)
      .map(box => <State key={box.id} box={box} rect={rects.get(box.id)!} highlights={highlights} />)
  // Taken arrows come last, to lie above the others.
  const arrows = graph.arrows.toSorted((a, b) => Number(isTaken(a)) - Number(isTaken(b)))
  return (
    // biome-ignore lint/a11y/useSemanticElements: it is a drawing that contains links
    <svg
      role="group"
      aria-label={label}
      viewBox={`0 0 ${width} ${height}`}
      width={width * scale}
      height={height * scale}
    >
      {boxes(false)}
      {graph.boxes.map(box => {
        const ids = initialOf(box)
        const [dot, route] = [rects.get(ids.dot), routes.get(ids.arrow)]
        const radius = SIZES.dot / 2
        return (
          dot &&
          route && (
            <g key={box.id} class="chart-arrow">
              <Route points={route.points} />
              <circle cx={dot.x + radius} cy={dot.y + radius} r={radius} />
            </g>
          )
        )
      })}
      {arrows.map(arrow => (
        <g key={arrow.id} class="chart-arrow" data-taken={isTaken(arrow) || undefined}>
          <Route points={routes.get(arrow.id)?.points ?? []} />
        </g>
      ))}
      {arrows.map(arrow => (
        <Label key={arrow.id} arrow={arrow} rect={routes.get(arrow.id)?.label} isTaken={isTaken(arrow)} />
      ))}
      {boxes(true)}
    </svg>
  )
}

function State({ box, rect, highlights }: { box: Box; rect: Rect; highlights: Highlights }) {
  const { state, parent, children } = box
  const count = highlights.countOf(box)
  const isActive = highlights.active.has(box)
  const link = count === undefined ? undefined : highlights.href?.(state.path)
  const name = [state.path, isActive && 'active', count && countText(count)].filter(Boolean).join(', ')
  // A line that is only `→ target` does not name its events, so the tooltip adds them.
  const details = box.lines.map(({ text, link }) =>
    text[0] === '→' ? `${labelsOf(link!).join(', ')} ${text}` : text,
  )
  const attributes = {
    class: 'chart-state',
    'data-path': state.path,
    'data-kind': children.length === 0 ? 'leaf' : parent?.state.type === 'parallel' ? 'region' : 'parent',
    'data-active': isActive || undefined,
    'data-visited': highlights.visited.has(box) || undefined,
    'data-occupied': count !== undefined || undefined,
    'data-problem': count?.failed ? 'failed' : count?.retrying ? 'retrying' : undefined,
  }
  const content = (
    <g transform={`translate(${rect.x} ${rect.y})`}>
      <title>{[name, ...details].map(visible).join('\n')}</title>
      {state.type === 'history' ? (
        <History isDeep={state.isDeepHistory} />
      ) : (
        <Contents {...{ box, rect, highlights, count }} />
      )}
    </g>
  )
  return link === undefined ? (
    // biome-ignore lint/a11y/noInteractiveElementToNoninteractiveRole: a group of shapes is not interactive
    <g role="img" aria-label={visible(name)} {...attributes}>
      {content}
    </g>
  ) : (
    <a href={link} {...attributes}>
      {content}
    </a>
  )
}

export function countText(counts: StateCount): string {
  const { count, oldestAt } = counts
  return [
    count > 0 && plural(count, 'actor'),
    oldestAt !== undefined && `the oldest for ${ageOf(oldestAt)}`,
    problemText(counts),
  ]
    .filter(Boolean)
    .join(', ')
}

function problemText({ retrying, failed }: StateCount): string {
  return Object.entries({ retrying, failed })
    .flatMap(([name, count]) => (count ? `${shortCount(count)} ${name}` : []))
    .join(', ')
}

/** Formats the time since `at` in whole seconds, and as at least one, with that many `units`: `3m` or `3m 20s`. */
export function ageOf(at: number, units: 1 | 2 = 1): string {
  return formatDuration(Math.max(1_000, Math.round((now.value - at) / 1_000) * 1_000), units)
}

function History({ isDeep }: { isDeep: boolean | undefined }) {
  const radius = SIZES.history / 2
  return (
    <>
      <circle class="chart-frame" cx={radius} cy={radius} r={radius} />
      <text class="chart-title" x={radius} y={radius} text-anchor="middle">
        {isDeep ? 'H*' : 'H'}
      </text>
    </>
  )
}

function Contents({
  box,
  rect,
  highlights,
  count,
}: {
  box: Box
  rect: Rect
  highlights: Highlights
  count?: StateCount | undefined
}) {
  const { width, height } = rect
  const inner = width - 2 * SIZES.padding
  const isFinal = box.state.type === 'final'
  return (
    <>
      <rect class="chart-frame" width={width} height={height} rx={8} />
      {isFinal && <rect class="chart-final" x={3} y={3} width={width - 6} height={height - 6} rx={5} />}
      {box.children.length > 0 && <path class="chart-rule" d={`M0 ${headerHeight(box)}h${width}`} />}
      <text class="chart-title" x={SIZES.padding} y={SIZES.title / 2}>
        {fitted(box.state.key, 'title')}
      </text>
      {shownLines(box).map(({ text, link }, index) => (
        <text
          key={index}
          class="chart-line"
          data-taken={(link && highlights.taken.has(link)) || undefined}
          x={SIZES.padding}
          y={SIZES.title + index * SIZES.line + 2}
        >
          {fitted(text, 'small', inner)}
        </text>
      ))}
      {count && count.count > 0 && <Count {...count} right={width - 7} />}
      {count && box.children.length === 0 && (
        <Problems text={problemText(count)} right={width - 7} top={height - 5} />
      )}
    </>
  )
}

const compact = new Intl.NumberFormat('en-US', { notation: 'compact' })

function shortCount(count: number): string {
  return count < 10_000 ? String(count) : compact.format(count)
}

/**
 * The badge with a state's retrying and failed actors. It lies on the state's lower edge, so that the layout does not
 * change during an incident.
 */
function Problems({ text, right, top }: { text: string; right: number; top: number }) {
  if (text === '') return null
  const width = widthOf(text, 'small') + 14
  return (
    <g class="chart-problems">
      <rect x={right - width} y={top} width={width} height={18} rx={9} />
      <text x={right - width / 2} y={top + 9} text-anchor="middle">
        {text}
      </text>
    </g>
  )
}

function Count({ count, oldestAt, right }: StateCount & { right: number }) {
  const text = `${shortCount(count)}${oldestAt === undefined ? '' : ` · ${ageOf(oldestAt)}`}`
  const width = widthOf(text, 'small') + 14
  return (
    <g class="chart-count">
      <rect x={right - width} y={7} width={width} height={18} rx={9} />
      <text x={right - width / 2} y={SIZES.title / 2} text-anchor="middle">
        {text}
      </text>
    </g>
  )
}

function Label({ arrow, rect, isTaken }: { arrow: Arrow; rect: Rect | undefined; isTaken: boolean }) {
  if (rect === undefined) return null
  const describe = (link: Arrow['links'][number]) =>
    visible(`${link.source.state.key} → ${link.target.state.key}: ${labelsOf(link).join(', ')}`)
  return (
    <g class="chart-label" data-taken={isTaken || undefined} transform={`translate(${rect.x} ${rect.y})`}>
      <title>{arrow.links.map(describe).join('\n')}</title>
      <rect width={rect.width} height={rect.height} rx={4} />
      {shownLabels(arrow).map((text, index) => (
        <text key={index} x={rect.width / 2} y={(index + 0.5) * SIZES.line + 1} text-anchor="middle">
          {text}
        </text>
      ))}
    </g>
  )
}

const CORNER = 8

/** A line with rounded corners, and a head at its end. */
function Route({ points }: { points: readonly ElkPoint[] }) {
  const [from, end] = points.slice(-2)
  if (from === undefined || end === undefined) return null
  // Returns the point on the way from `a` to `b` at which a corner's curve begins or ends: `CORNER` pixels from `a`,
  // but at most halfway.
  const toward = (a: ElkPoint, b: ElkPoint) => {
    const part = Math.min(0.5, CORNER / Math.hypot(b.x - a.x, b.y - a.y))
    return `${a.x + (b.x - a.x) * part} ${a.y + (b.y - a.y) * part}`
  }
  const line = points.map((point, index) => {
    const [before, after] = [points[index - 1], points[index + 1]]
    if (before === undefined) return `M${point.x} ${point.y}`
    if (after === undefined) return `L${toward(point, before)}`
    return `L${toward(point, before)}Q${point.x} ${point.y} ${toward(point, after)}`
  })
  const angle = (Math.atan2(end.y - from.y, end.x - from.x) * 180) / Math.PI
  return (
    <>
      <path d={line.join('')} />
      <polygon points="0,0 -8,-4 -8,4" transform={`translate(${end.x} ${end.y}) rotate(${angle})`} />
    </>
  )
}
