/**
 * Functions on the tree of states, for checks, plans and diagrams. None is used while a plan runs.
 */
import type { AnyStateNode } from './types.ts'

/** The active states in the order in which they became active, and their state value. */
export interface ActiveStates {
  readonly nodes: readonly AnyStateNode[]
  readonly value: unknown
}

/** The states that each history state restores, by its id. */
export type HistoryValue = Readonly<Record<string, readonly AnyStateNode[]>>

export function isHistory(node: AnyStateNode): boolean {
  return node.type === 'history'
}

export function isAtomic(node: AnyStateNode): boolean {
  return node.type === 'atomic' || node.type === 'final'
}

/** All child states, history states among them, in the order of the config. */
export function childrenOf(node: AnyStateNode): readonly AnyStateNode[] {
  return Object.values(node.states as Record<string, AnyStateNode>)
}

export function withDescendants(node: AnyStateNode): AnyStateNode[] {
  return [node, ...childrenOf(node).flatMap(withDescendants)]
}

/** A transition as XState has resolved it. */
export interface ResolvedTransition {
  readonly source: AnyStateNode
  readonly target: readonly AnyStateNode[] | undefined
  readonly reenter: boolean
  readonly actions: readonly unknown[]
  readonly guard?: unknown
  /** Of an `after`. */
  readonly delay?: number | string
}

/** By event descriptor, including the transitions of `after` and `onDone`. */
export function transitionsOn(node: AnyStateNode): [string, readonly ResolvedTransition[]][] {
  return [...(node.transitions as ReadonlyMap<string, readonly ResolvedTransition[]>)]
}

export function alwaysOf(node: AnyStateNode): readonly ResolvedTransition[] {
  return node.always ?? []
}

/** The name by which an action or a guard refers to its implementation; undefined for an inline one. */
export function nameOf(part: unknown): string | undefined {
  if (typeof part === 'string') return part
  return typeof part === 'object' && part !== null ? (part as { type: string }).type : undefined
}

/** The child states that can be active. */
export function regionsOf(node: AnyStateNode): readonly AnyStateNode[] {
  return childrenOf(node).filter(child => !isHistory(child))
}

/** Whether `node` is a descendant of `ancestor`. Undefined is the ancestor of all states, including the root. */
export function isDescendant(node: AnyStateNode, ancestor: AnyStateNode | undefined): boolean {
  if (ancestor === undefined) return true
  for (let above = node.parent; above !== undefined; above = above.parent) if (above === ancestor) return true
  return false
}

/** The ancestors of `node`, innermost first, up to but without `end`. */
export function getProperAncestors(node: AnyStateNode, end?: AnyStateNode): AnyStateNode[] {
  const ancestors: AnyStateNode[] = []
  if (node === end) return ancestors
  for (let above = node.parent; above !== undefined && above !== end; above = above.parent)
    ancestors.push(above)
  return ancestors
}

/** The innermost state that contains all of `nodes`; undefined when one of them is the root. */
export function findLeastCommonAncestor(nodes: readonly AnyStateNode[]): AnyStateNode | undefined {
  const [first, ...others] = nodes
  if (first === undefined) return undefined
  return getProperAncestors(first).find(above => others.every(other => isDescendant(other, above)))
}

/** Whether a state is done: a final child is active, or every region is done. */
export function isInFinalState(node: AnyStateNode, active: ReadonlySet<AnyStateNode>): boolean {
  switch (node.type) {
    case 'compound':
      return regionsOf(node).some(child => child.type === 'final' && active.has(child))
    case 'parallel':
      return regionsOf(node).every(region => isInFinalState(region, active))
    default:
      return node.type === 'final'
  }
}

/** The state and the descendants that are entered with it by default, outermost first. */
export function initialStates(node: AnyStateNode): Set<AnyStateNode> {
  const found = new Set<AnyStateNode>()
  const visit = (state: AnyStateNode) => {
    if (found.has(state)) return
    found.add(state)
    if (state.type === 'compound') visit(initialTarget(state))
    else if (state.type === 'parallel') regionsOf(state).forEach(visit)
  }
  visit(node)
  return found
}

export function initialTarget(node: AnyStateNode): AnyStateNode {
  return (node.initial.target as readonly AnyStateNode[])[0] as AnyStateNode
}

/** The default target of a history state, used before it has a recorded value. */
export function historyDefault(node: AnyStateNode): readonly AnyStateNode[] {
  const parent = node.parent as AnyStateNode
  const targets = historyTargets(node)
  if (targets !== undefined) return targets.map(target => resolvedBelow(parent, target))
  return parent.type === 'parallel' ? [parent] : [initialTarget(parent)]
}

/** Whether the default target is the parent's initial transition, whose actions then run. */
export function defaultsToInitial(node: AnyStateNode): boolean {
  return historyTargets(node) === undefined && node.parent?.type !== 'parallel'
}

function historyTargets(node: AnyStateNode): readonly (string | AnyStateNode)[] | undefined {
  const { target } = node.config as { target?: string | readonly string[] }
  if (target === undefined || target === '') return undefined
  return typeof target === 'string' ? [target] : target
}

/** @throws Error when there is no such state. */
function resolvedBelow(parent: AnyStateNode, target: string | AnyStateNode): AnyStateNode {
  if (typeof target !== 'string') return target
  if (target.startsWith('#')) return parent.machine.getStateNodeById(target)
  let node = parent
  for (const key of keysOf(target)) {
    const child = (node.states as Record<string, AnyStateNode>)[key]
    if (child === undefined) throw new Error(`Child state '${key}' does not exist on '${node.id}'`)
    node = child
  }
  return node
}

/** The keys of a path: `a.b`, where `\.` is a dot within a key. */
function keysOf(path: string): string[] {
  return [...path.matchAll(/(?:\\.|[^.\\])+/gs)].map(([key]) => key.replace(/\\(.)/gs, '$1'))
}

/** Whether a key of `on`, which may end in a wildcard, stands for that type of event. */
export function matchesEvent(descriptor: string, type: string): boolean {
  if (descriptor === type || descriptor === '*') return true
  return descriptor.endsWith('.*') && `${type}.`.startsWith(descriptor.slice(0, -1))
}

/** Whether one of the descriptors matches the type. */
export function listsEvent(descriptors: readonly string[] | undefined, type: string): boolean {
  return descriptors?.some(descriptor => matchesEvent(descriptor, type)) === true
}
