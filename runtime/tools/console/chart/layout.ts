/** Places the boxes and arrows of a graph with elkjs, which runs in a worker and is loaded for the first chart. */

import type { ElkExtendedEdge, ElkNode, ElkPoint } from 'elkjs/lib/elk-api.js'
import { visible } from '#runtime/core/util/visible-text.ts'
import { ApiError } from '../api/client.ts'
import { layoutWorkerUrl } from '../urls.ts'
import type { Arrow, Box, Graph, Line } from './graph.ts'

export interface Rect {
  readonly x: number
  readonly y: number
  readonly width: number
  readonly height: number
}

/** Where the boxes and arrows are, by their ids, in pixels from the chart's top left corner. */
export interface Layout {
  readonly width: number
  readonly height: number
  readonly rects: ReadonlyMap<string, Rect>
  readonly routes: ReadonlyMap<string, { readonly points: readonly ElkPoint[]; readonly label?: Rect }>
}

export const SIZES = { title: 32, line: 16, padding: 12, count: 84, history: 28, dot: 10 } as const
const FONTS = { title: '600 13px', small: '12px' } as const
const TEXT_WIDTH_MAX = 190
const LINES_MAX = 4
const LABELS_MAX = 3

/** The most boxes and arrows that are drawn. A larger chart cannot be read, and takes long to lay out. */
const PARTS_MAX = 1_000
const LAYOUT_MS_MAX = 60_000

const OPTIONS = {
  'elk.algorithm': 'layered',
  'elk.hierarchyHandling': 'INCLUDE_CHILDREN',
  'elk.direction': 'DOWN',
  'elk.layered.cycleBreaking.strategy': 'DEPTH_FIRST',
  'elk.layered.nodePlacement.strategy': 'NETWORK_SIMPLEX',
  'elk.layered.spacing.nodeNodeBetweenLayers': '14',
  'elk.layered.spacing.edgeNodeBetweenLayers': '14',
  'elk.spacing.nodeNode': '24',
  'elk.spacing.edgeNode': '14',
  'elk.json.shapeCoords': 'ROOT',
  'elk.json.edgeCoords': 'ROOT',
}

/** The id of the dot from which a compound state's initial arrow starts, and of that arrow. */
export const initialOf = (box: Box) => ({ dot: `${box.id}-dot`, arrow: `${box.id}-initial` })

let canvas: CanvasRenderingContext2D | undefined

export function widthOf(text: string, font: keyof typeof FONTS): number {
  canvas ??= document.createElement('canvas').getContext('2d')!
  canvas.font = `${FONTS[font]} ${getComputedStyle(document.body).fontFamily}`
  return Math.ceil(canvas.measureText(text).width)
}

/** The text with control characters escaped, cut to fit. */
export function fitted(text: string, font: keyof typeof FONTS, width = TEXT_WIDTH_MAX): string {
  const shown = visible(text)
  const full = widthOf(shown, font)
  if (full <= width) return shown
  const chars = [...shown]
  let length = Math.floor((chars.length * width) / full)
  while (length > 1 && widthOf(`${chars.slice(0, length).join('')}…`, font) > width) length--
  return `${chars.slice(0, length).join('')}…`
}

/** The first items, with the number of the others in place of the last. */
function firstOf<Item>(items: readonly Item[], max: number, more: (text: string) => Item): readonly Item[] {
  return items.length <= max ? items : [...items.slice(0, max - 1), more(`${items.length - max + 1} more`)]
}

export const shownLines = (box: Box) => firstOf<Line>(box.lines, LINES_MAX, text => ({ text }))
export const shownLabels = (arrow: Arrow) =>
  firstOf(arrow.labels, LABELS_MAX, text => text).map(text => fitted(text, 'small'))

export function headerHeight(box: Box): number {
  const lines = shownLines(box).length
  return SIZES.title + (lines === 0 ? 0 : lines * SIZES.line + 2)
}

/** Describes a box and its children for elkjs. With `hasCounts`, each title leaves room for the number of actors. */
function nodeOf(box: Box, hasCounts: boolean): ElkNode {
  const { id, state, children, parent } = box
  if (state.type === 'history') return { id, width: SIZES.history, height: SIZES.history }
  const title = widthOf(fitted(state.key, 'title'), 'title') + (hasCounts ? SIZES.count : 0)
  const lines = shownLines(box).map(({ text }) => widthOf(fitted(text, 'small'), 'small'))
  const width = Math.max(72, title, ...lines) + 2 * SIZES.padding
  if (children.length === 0) return { id, width, height: headerHeight(box) }
  const dot = { id: initialOf(box).dot, width: SIZES.dot, height: SIZES.dot }
  const top = parent === undefined ? 16 : headerHeight(box) + 6
  return {
    id,
    children: [
      ...(state.initial === undefined ? [] : [dot]),
      ...children.map(child => nodeOf(child, hasCounts)),
    ],
    layoutOptions: {
      ...OPTIONS,
      'elk.alignment': 'TOP',
      'elk.padding': `[top=${top},left=16,bottom=16,right=16]`,
      // In a nested graph that runs downwards, elkjs swaps width and height.
      ...(parent && {
        'elk.nodeSize.constraints': 'MINIMUM_SIZE',
        'elk.nodeSize.minimum': `(${top},${width})`,
      }),
    },
  }
}

function edgesOf({ boxes, arrows }: Graph): ElkExtendedEdge[] {
  const initial = boxes.flatMap(box => {
    const first = box.children.find(child => child.state.path === box.state.initial)
    const { dot, arrow } = initialOf(box)
    return first === undefined ? [] : { id: arrow, sources: [dot], targets: [first.id] }
  })
  const drawn = arrows.map(arrow => {
    const labels = shownLabels(arrow)
    const size = {
      width: Math.max(...labels.map(text => widthOf(text, 'small'))) + 8,
      height: labels.length * SIZES.line + 2,
    }
    // elkjs places only labels that have a text. Any text will do, since the size is given.
    const label = { ...size, text: arrow.id, layoutOptions: { 'elk.edgeLabels.inline': 'true' } }
    return { id: arrow.id, sources: [arrow.source.id], targets: [arrow.target.id], labels: [label] }
  })
  return [...initial, ...drawn]
}

/** Lays out a graph. Rejects if the graph is too large, or elkjs fails on it or cannot be loaded. */
export async function layoutOf(graph: Graph, hasCounts: boolean): Promise<Layout> {
  if (graph.boxes.length + graph.arrows.length > PARTS_MAX) throw new Error('it has too many states')
  const placed = await inWorker({ ...nodeOf(graph.root, hasCounts), edges: edgesOf(graph) })
  const rects = new Map<string, Rect>()
  const visit = (node: ElkNode) => {
    rects.set(node.id, node as Rect)
    node.children?.forEach(visit)
  }
  visit(placed)
  const routes = (placed.edges ?? []).map(({ id, sections = [], labels }) => {
    const points = sections.flatMap(section => [
      section.startPoint,
      ...(section.bendPoints ?? []),
      section.endPoint,
    ])
    return [id, { points, label: labels?.[0] as Rect | undefined }] as const
  })
  return { width: placed.width!, height: placed.height!, rects, routes: new Map(routes) }
}

let worker: Worker | undefined
let last: Promise<unknown> = Promise.resolve()

/** Lays out a graph in the worker. Graphs take turns, so that a worker that has failed can be replaced between them. */
function inWorker(graph: ElkNode): Promise<ElkNode> {
  const placed = last.then(() => request(graph))
  last = placed.catch(() => {
    worker?.terminate()
    worker = undefined
  })
  return placed
}

function request(graph: ElkNode): Promise<ElkNode> {
  let timer: number | undefined
  return new Promise<ElkNode>((resolve, reject) => {
    if (worker === undefined) {
      worker = new Worker(layoutWorkerUrl())
      worker.postMessage({ cmd: 'register', algorithms: ['layered'] })
    }
    timer = window.setTimeout(() => reject(new Error('its layout takes too long')), LAYOUT_MS_MAX)
    const fail = () => reject(new Error('its layout failed'))
    worker.onerror = event => {
      event.preventDefault()
      // An `ErrorEvent` means that the worker has thrown, and a plain event that its script was not loaded. The latter
      // gets the status 503, so that the query takes it as temporary and tries again.
      if (event instanceof ErrorEvent) fail()
      else reject(new ApiError(503, { code: 'Unavailable', message: 'its layout program cannot be loaded' }))
    }
    worker.onmessage = ({ data }) => {
      // The answer to `register` has neither field, and is ignored.
      if (data.error !== undefined) fail()
      else if (data.data !== undefined) resolve(data.data)
    }
    worker.postMessage({ cmd: 'layout', graph })
  }).finally(() => clearTimeout(timer))
}
