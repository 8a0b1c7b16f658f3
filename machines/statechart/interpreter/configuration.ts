/**
 * Brings the active states of a snapshot into a defined form: legal, in document order, with value and tags.
 *
 * XState keeps active nodes in the order in which they were entered and takes simultaneous transitions in that order, but
 * does not persist it. Document order after each macrostep makes a restored actor behave like the live one. XState can also
 * reach an illegal set of states (a parallel state's history child, first entered from inside that state; a history state
 * that is another's target). Such a set is refused instead of stored.
 */
import { childrenOf, isAtomic, regionsOf } from './state-tree.ts'
import type { AnyStateNode, OpenSnapshot } from './types.ts'

/**
 * Sorts the nodes of a fresh snapshot and updates its value and tags, in place.
 * @throws Error when the active states are not a legal configuration.
 */
export function normalizeConfiguration(snapshot: OpenSnapshot): void {
  const nodes = snapshot._nodes
  nodes.sort((a, b) => a.order - b.order)
  const { root } = snapshot.machine
  assertLegalConfiguration(root, nodes)
  snapshot.value = stateValue(root, new Set(nodes))
  snapshot.tags = new Set(nodes.flatMap(node => node.tags))
}

/** @throws Error naming the first state that makes the configuration illegal. */
export function assertLegalConfiguration(root: AnyStateNode, nodes: readonly AnyStateNode[]): void {
  const active = new Set(nodes)
  if (!active.has(root)) refuse(root, 'is not active')
  for (const node of nodes) assertLegal(node, active)
}

function assertLegal(node: AnyStateNode, active: ReadonlySet<AnyStateNode>): void {
  if (node.parent !== undefined && !active.has(node.parent)) refuse(node, 'is active without its parent')
  if (node.type === 'history') refuse(node, 'is a history state and active')
  if (node.type !== 'compound' && node.type !== 'parallel') return
  const regions = regionsOf(node)
  const count = regions.filter(state => active.has(state)).length
  const expected = node.type === 'compound' ? 1 : regions.length
  if (count !== expected)
    refuse(node, `has ${count} active child states where ${expected} must be active (${node.type})`)
}

function refuse(node: AnyStateNode, problem: string): never {
  throw new Error(
    `machine '${node.machine.id}' reached an illegal configuration: state '${node.id}' ${problem}. XState does so when a parallel state's history child is entered for the first time from inside that state, or another history state has it as its target: give the history state a target that is a state, or enter it from outside`,
  )
}

function stateValue(node: AnyStateNode, active: ReadonlySet<AnyStateNode>): unknown {
  const inside = childrenOf(node).filter(state => active.has(state))
  const [only] = inside
  if (node.type === 'compound' && only !== undefined && isAtomic(only)) return only.key
  return Object.fromEntries(inside.map(state => [state.key, stateValue(state, active)]))
}
