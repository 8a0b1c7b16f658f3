/**
 * Decides what a chart shows: a box for each state with lines of text, and arrows. Transitions with the same ends share an arrow.
 * Those that would make it unreadable, or that the layout cannot draw, are lines in their source's box instead.
 */
import type { ChartState, ChartTransition } from '#actors/contract/definition.ts'
import { formatDuration } from '../ui/text.tsx'

export interface Box {
  readonly id: string
  readonly state: ChartState
  readonly parent: Box | undefined
  readonly children: Box[]
  readonly lines: Line[]
}

export interface Line {
  readonly text: string
  /** Set if the line stands for transitions to that state. */
  readonly link?: Link
}

/** All transitions from one state to another. */
export interface Link {
  readonly source: Box
  readonly target: Box
  readonly transitions: ChartTransition[]
}

export interface Arrow {
  readonly id: string
  readonly source: Box
  readonly target: Box
  readonly labels: readonly string[]
  readonly links: readonly Link[]
}

export interface Graph {
  readonly root: Box
  /** Parents before their children. */
  readonly boxes: readonly Box[]
  readonly links: readonly Link[]
  readonly arrows: readonly Arrow[]
}

/**
 * If this many states lead to one target, only one arrow is drawn to it, and each source names it in a line of text.
 */
const COMMON_SOURCES = 6

export function graphOf(chart: ChartState): Graph {
  const boxes: Box[] = []
  const add = (state: ChartState, parent: Box | undefined): Box => {
    const box: Box = { id: `s${boxes.length}`, state, parent, children: [], lines: ownLines(state) }
    boxes.push(box)
    for (const child of state.children) box.children.push(add(child, box))
    return box
  }
  const root = add(chart, undefined)
  const links = linksOf(boxes)
  const arrows: Arrow[] = []
  const draw = (source: Box, target: Box, labels: string[], own: readonly Link[]) =>
    arrows.push({ id: `a${arrows.length}`, source, target, labels, links: own })
  const write = (link: Link, text: string) => link.source.lines.push({ text, link })
  for (const [target, incoming] of Map.groupBy(links, link => link.target)) {
    // A link from a state to itself, to an ancestor or to a descendant is written as a line, and never drawn.
    const isNested = ({ source }: Link) => contains(source, target) || contains(target, source)
    const others = incoming.filter(link => !isNested(link))
    for (const link of incoming.filter(isNested))
      write(link, `${labelsOf(link).join(', ')} → ${target.state.key}`)
    if (others.length < COMMON_SOURCES) {
      for (const link of others) draw(link.source, target, labelsOf(link), [link])
      continue
    }
    for (const link of others) write(link, `→ ${target.state.key}`)
    // Many states lead to this target, so it gets a single arrow. The sources are grouped by the outermost state around
    // them that does not contain the target, and the arrow begins at the state with the largest group.
    const groups = [...Map.groupBy(others, link => outermostWithout(link.source, target))]
    const [source, own] = groups.reduce((most, group) => (group[1].length >= most[1].length ? group : most))
    draw(source, target, own.length > 1 ? [`from ${own.length} states`] : labelsOf(own[0]!), own)
  }
  return { root, boxes, links, arrows }
}

/**
 * Returns the lines for a state's invocations and for its transitions without a target. Of those transitions, all that
 * an event causes share one line, and each delay has its own.
 */
function ownLines({ invokes, transitions }: ChartState): Line[] {
  const internal = transitions.filter(transition => transition.targets.length === 0)
  const causes = (isDelayed: boolean) => [
    ...new Set(internal.filter(transition => (transition.delay !== undefined) === isDelayed).map(causeOf)),
  ]
  return [
    ...invokes.map(name => ({ text: `invoke ${name}` })),
    ...(causes(false).length === 0 ? [] : [{ text: `on ${causes(false).join(', ')}` }]),
    ...causes(true).map(text => ({ text })),
  ]
}

function linksOf(boxes: readonly Box[]): Link[] {
  const byPath = new Map(boxes.map(box => [box.state.path, box]))
  return boxes.flatMap(source => {
    const pairs = source.state.transitions.flatMap(transition =>
      transition.targets.flatMap(path => (byPath.has(path) ? { transition, path } : [])),
    )
    return [...Map.groupBy(pairs, pair => pair.path)].map(([path, own]) => ({
      source,
      target: byPath.get(path)!,
      transitions: own.map(pair => pair.transition),
    }))
  })
}

export function labelsOf({ transitions }: Link): string[] {
  return [...new Set(transitions.map(labelOf))]
}

/** Returns the label of a transition, such as `PAY [isValid]`, `after 5m` or `[isLate]`. */
export function labelOf(transition: ChartTransition): string {
  const { event, guard } = transition
  // A guard without a name is called `inline`. An empty `event` marks an eventless (`always`) transition.
  const condition = guard === undefined ? '' : `[${guard === 'inline' ? '…' : guard}]`
  return event === '' && condition !== '' ? condition : `${causeOf(transition)} ${condition}`.trimEnd()
}

function causeOf({ event, label, delay }: ChartTransition): string {
  if (typeof delay === 'number') return `after ${formatDuration(delay)}`
  if (event === '') return 'always'
  return label
}

function contains(outer: Box, inner: Box | undefined): boolean {
  return inner !== undefined && (inner === outer || contains(outer, inner.parent))
}

/** The outermost state around `box`, or itself, that does not contain `other`. */
function outermostWithout(box: Box, other: Box): Box {
  return box.parent === undefined || contains(box.parent, other) ? box : outermostWithout(box.parent, other)
}

/** The states of these paths, with their ancestors. */
export function boxesAt({ boxes }: Graph, paths: readonly string[]): Set<Box> {
  const found = new Set<Box>()
  for (const box of boxes.filter(box => paths.includes(box.state.path)))
    for (let ancestor: Box | undefined = box; ancestor !== undefined; ancestor = ancestor.parent)
      found.add(ancestor)
  return found
}

export interface Trail {
  readonly visited: ReadonlySet<Box>
  readonly taken: ReadonlySet<Link>
}

/**
 * Finds the states that an actor has visited and the links that it has taken. A history holds only the states after
 * each step, not the transitions. So a link counts as taken if it is on the only shortest way from a state before a
 * step to a state that the step entered.
 */
export function trailOf(graph: Graph, steps: readonly (readonly string[])[]): Trail {
  const visited = new Set<Box>()
  const taken = new Set<Link>()
  const outgoing = Map.groupBy(graph.links, link => link.source)
  const seen = new Set<string>()
  for (const [index, paths] of steps.entries()) {
    // An actor in a loop repeats the same change of states, which needs to be examined only once.
    const pair = JSON.stringify([steps[index - 1], paths])
    if (seen.has(pair)) continue
    seen.add(pair)
    const [before, after] = [boxesAt(graph, steps[index - 1] ?? []), boxesAt(graph, paths)]
    for (const box of after) visited.add(box)
    for (const link of waysBetween(before, after, outgoing).flat()) {
      taken.add(link)
      visited.add(link.target)
    }
  }
  return { visited, taken }
}

const TRANSIENT_STATES_MAX = 4

/**
 * Returns the unambiguous shortest ways from the states before a step to the states that it entered. After its first
 * transition, a step can pass through further states only by eventless transitions.
 */
function waysBetween(before: Set<Box>, after: Set<Box>, outgoing: Map<Box, Link[]>): Link[][] {
  // This is a breadth-first search, in which each round makes the `ways` one link longer. A state is `reached` only
  // once, by its shortest ways. If there are several of those, the step is ambiguous and all are dropped.
  const found: Link[][] = []
  const reached = new Set(before)
  // A link from a state that is still active counts as not taken, unless its target lies within that state.
  const leaves = ({ source, target }: Link) => !after.has(source) || contains(source, target)
  let ways = [...before].flatMap(box => (outgoing.get(box) ?? []).filter(leaves).map(link => [link]))
  for (let hops = 0; hops <= TRANSIENT_STATES_MAX; hops++) {
    const next: Link[][] = []
    for (const [target, own] of Map.groupBy(ways, way => way.at(-1)!.target)) {
      if (reached.has(target)) continue
      reached.add(target)
      if (own.length > 1) continue
      if (after.has(target)) found.push(own[0]!)
      else
        for (const link of outgoing.get(target) ?? [])
          if (link.transitions.some(transition => transition.event === '')) next.push([...own[0]!, link])
    }
    ways = next
  }
  return found
}
