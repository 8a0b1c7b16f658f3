/**
 * Plans a microstep: the states that a set of transitions exits and enters, their actions, and the next configuration. A plan
 * depends on an actor only through the values of its history states.
 *
 * The procedures of SCXML's algorithm keep their names, but `reenter` has XState's meaning.
 */

import {
  childrenOf,
  defaultsToInitial,
  findLeastCommonAncestor,
  getProperAncestors,
  type HistoryValue,
  historyDefault,
  initialTarget,
  isAtomic,
  isDescendant,
  isHistory,
  isInFinalState,
  regionsOf,
} from '../interpreter/state-tree.ts'
import { childIn } from '../interpreter/stored-state.ts'
import type { AnyStateNode } from '../interpreter/types.ts'
import type { CompiledStates } from './compiled-states.ts'
import type { Configuration, MicrostepPlan } from './configuration.ts'
import type { Op, RunningStep } from './running-step.ts'
import { getEffectiveTargetStates, type Transition, type TransitionEdge } from './transition.ts'

/** The input for planning: the states of a machine, and its configurations. */
export interface Planner {
  readonly root: AnyStateNode
  readonly states: CompiledStates
  configurationOf(nodes: readonly AnyStateNode[]): Configuration
}

export function microstep(
  planner: Planner,
  from: Configuration,
  selected: readonly Transition[],
  history: HistoryValue,
): MicrostepPlan {
  const transitions = removeConflictingTransitions(selected, from.nodes, history)
  const active = new Set(from.nodes)
  const ops: Op[] = []
  const recorded = exitStates(planner, transitions, active, history, ops)
  for (const transition of transitions) ops.push(...transition.ops)
  const done = enterStates(planner, transitions, active, { ...history, ...recorded }, ops)
  const hasEffect = selected.some(each => each.hasEffect)
  return { ops, recorded, next: nextOf(planner, from, active, done, recorded, ops), hasEffect }
}

/** The first microstep of an actor: it enters the root. */
export function initialMicrostep(
  planner: Planner,
  from: Configuration,
  initial: ReadonlySet<AnyStateNode>,
): MicrostepPlan {
  const { root } = planner
  const active = new Set(from.nodes)
  const ops: Op[] = []
  const edge: TransitionEdge = { source: root, target: [...initial], reenter: true }
  const done = enterStates(planner, [edge], active, {}, ops, root)
  return {
    ops,
    recorded: undefined,
    next: nextOf(planner, from, active, done, undefined, ops),
    hasEffect: false,
  }
}

/**
 * Returns the configuration after a microstep, or undefined if neither the states nor their history change. If the
 * machine is done, this also adds the exit actions of all its states to `ops`.
 */
function nextOf(
  { states, configurationOf }: Planner,
  from: Configuration,
  active: ReadonlySet<AnyStateNode>,
  done: boolean,
  recorded: HistoryValue | undefined,
  ops: Op[],
): Configuration | undefined {
  const nodes = [...active]
  if (done) {
    nodes.sort(innermostFirst)
    for (const node of nodes) ops.push(...states.get(node)!.exit)
  }
  // XState keeps the previous order when the states are the same.
  const same = from.nodes.length === active.size && from.nodes.every(node => active.has(node))
  return same && recorded === undefined ? undefined : configurationOf(nodes)
}

/**
 * Removes the exited states from `active`, and adds their actions to `ops`. Returns the new values of history states.
 */
function exitStates(
  { states }: Planner,
  edges: readonly TransitionEdge[],
  active: Set<AnyStateNode>,
  history: HistoryValue,
  ops: Op[],
): HistoryValue | undefined {
  const exiting = [...computeExitSet(edges, active, history)].sort(innermostFirst)
  let recorded: Record<string, readonly AnyStateNode[]> | undefined
  for (const node of exiting)
    for (const child of childrenOf(node).filter(isHistory)) {
      recorded ??= {}
      recorded[child.id] = [...active].filter(recordedBy(child, node))
    }
  for (const node of exiting) {
    const { exit, stops } = states.get(node)!
    ops.push(...exit, ...stops)
    active.delete(node)
  }
  return recorded
}

function recordedBy(history: AnyStateNode, parent: AnyStateNode): (node: AnyStateNode) => boolean {
  if (history.history === 'deep') return node => isAtomic(node) && isDescendant(node, parent)
  return node => node.parent === parent
}

/**
 * Adds the entered states to `active`, and their actions to `ops`. Returns whether this completes the machine.
 * @param root a state that is entered by default although it is active already
 */
function enterStates(
  { states, root: top }: Planner,
  edges: readonly TransitionEdge[],
  active: Set<AnyStateNode>,
  history: HistoryValue,
  ops: Op[],
  root?: AnyStateNode,
): boolean {
  const entry = new EntrySet(history)
  for (const edge of edges) entry.add(edge)
  // The parallel states whose done event this microstep has raised, so that none is raised twice.
  const finished = new Set<AnyStateNode>()
  let done = false
  for (const node of [...entry.states].sort((a, b) => a.order - b.order)) {
    active.add(node)
    const { entry: entering, initial, invoked } = states.get(node)!
    const inside = entry.byDefault.has(node) || node === root ? [...entering, ...initial] : entering
    if (invoked.length > 0) ops.push(beginInvoking(invoked), ...inside, endInvoking)
    else ops.push(...inside)
    if (node.type !== 'final') continue
    const completed = completeFinal(node, active, finished, ops)
    if (completed === undefined) continue
    ops.push(finishMachine(top, completed))
    done = true
  }
  return done
}

/**
 * Raises the done events of the ancestors of a final state. Returns the state that completes the machine; undefined when an
 * ancestor is not done.
 */
function completeFinal(
  node: AnyStateNode,
  active: ReadonlySet<AnyStateNode>,
  finished: Set<AnyStateNode>,
  ops: Op[],
): AnyStateNode | undefined {
  const { parent } = node
  if (parent?.type === 'compound') ops.push(raiseDoneState(parent.id, node.output))
  // A final state completes its compound parent. That may in turn complete a parallel state above it, and so on upward.
  // `above` is the next state to check, and becomes undefined once the root is done.
  let above = parent?.type === 'parallel' ? parent : parent?.parent
  let completed = above ?? node
  while (above?.type === 'parallel' && !finished.has(above) && isInFinalState(above, active)) {
    finished.add(above)
    ops.push(raiseDoneState(above.id, undefined))
    completed = above
    above = above.parent
  }
  return above === undefined ? completed : undefined
}

function innermostFirst(a: AnyStateNode, b: AnyStateNode): number {
  return b.order - a.order
}

class EntrySet {
  readonly states = new Set<AnyStateNode>()
  /** States entered by default: the actions of their initial transitions run too. */
  readonly byDefault = new Set<AnyStateNode>()
  readonly #history: HistoryValue

  constructor(history: HistoryValue) {
    this.#history = history
  }

  add(edge: TransitionEdge): void {
    const domain = getTransitionDomain(edge, this.#history)
    for (const target of edge.target ?? []) {
      // A state that targets itself without `reenter` stays active. Only its descendants are entered again.
      const stays = edge.source === target && edge.source === domain && !edge.reenter
      if (!isHistory(target) && !stays) this.#enterByDefault(target)
      this.#addDescendantStatesToEnter(target)
    }
    // The root has no ancestor, so when it is re-entered it is itself part of the entry set.
    const within = edge.source.parent === undefined && edge.reenter ? undefined : domain
    for (const target of getEffectiveTargetStates(edge.target, this.#history)) {
      const ancestors = getProperAncestors(target, domain)
      // All regions of a parallel domain have been exited, so those without a target must be entered again too.
      if (domain?.type === 'parallel') ancestors.push(domain)
      this.#addAncestorStatesToEnter(ancestors, within)
    }
  }

  #enterByDefault(state: AnyStateNode): void {
    this.states.add(state)
    this.byDefault.add(state)
  }

  #addDescendantStatesToEnter(state: AnyStateNode): void {
    if (isHistory(state)) this.#addRecalledStatesToEnter(state)
    else if (state.type === 'compound') {
      const initial = initialTarget(state)
      if (!isHistory(initial)) this.#enterByDefault(initial)
      this.#addDescendantStatesToEnter(initial)
      this.#addAncestorStatesToEnter(getProperAncestors(initial, state))
    } else if (state.type === 'parallel')
      for (const region of regionsOf(state))
        if (!this.#entersWithin(region)) {
          this.#enterByDefault(region)
          this.#addDescendantStatesToEnter(region)
        }
  }

  #addRecalledStatesToEnter(state: AnyStateNode): void {
    const parent = state.parent as AnyStateNode
    const recalled = this.#history[state.id]
    const states = recalled ?? historyDefault(state)
    for (const each of states) {
      this.states.add(each)
      if (recalled === undefined && defaultsToInitial(state)) this.byDefault.add(parent)
      this.#addDescendantStatesToEnter(each)
    }
    for (const each of states) this.#addAncestorStatesToEnter(getProperAncestors(each, parent))
  }

  /** @param within ancestors outside of it are already active; undefined: all ancestors are entered. */
  #addAncestorStatesToEnter(ancestors: readonly AnyStateNode[], within?: AnyStateNode): void {
    for (const ancestor of ancestors) {
      if (isDescendant(ancestor, within)) this.states.add(ancestor)
      if (ancestor.type !== 'parallel') continue
      for (const region of regionsOf(ancestor))
        if (!this.#entersWithin(region)) {
          this.states.add(region)
          this.#addDescendantStatesToEnter(region)
        }
    }
  }

  #entersWithin(region: AnyStateNode): boolean {
    return this.states.values().some(state => isDescendant(state, region))
  }
}

/**
 * The state that contains all changes of a transition: no state outside it is left or entered. Undefined for the whole
 * machine, including the root.
 */
function getTransitionDomain(edge: TransitionEdge, history: HistoryValue): AnyStateNode | undefined {
  const { source, target, reenter } = edge
  const states = [...getEffectiveTargetStates(target, history)]
  const stays = states.every(state => state === source || isDescendant(state, source))
  if (stays && !reenter) return source
  const ancestor = findLeastCommonAncestor([...states, source])
  if (ancestor !== undefined) return ancestor
  return reenter ? undefined : source.machine.root
}

function computeExitSet(
  edges: readonly TransitionEdge[],
  active: Iterable<AnyStateNode>,
  history: HistoryValue,
): Set<AnyStateNode> {
  const left = new Set<AnyStateNode>()
  for (const edge of edges) {
    if (edge.target === undefined || edge.target.length === 0) continue
    const domain = getTransitionDomain(edge, history)
    if (edge.reenter && domain !== undefined && edge.source === domain) left.add(domain)
    for (const state of active) if (isDescendant(state, domain)) left.add(state)
  }
  return left
}

/** When several transitions would leave the same state, the innermost one is taken, else the first. */
function removeConflictingTransitions<Some extends TransitionEdge>(
  enabled: readonly Some[],
  active: readonly AnyStateNode[],
  history: HistoryValue,
): Some[] {
  if (enabled.length < 2) return [...enabled]
  const exits = new Map(
    enabled.map(transition => [transition, computeExitSet([transition], active, history)]),
  )
  const filtered = new Set<Some>()
  for (const transition of enabled) {
    const conflicts = [...filtered].filter(other => !exits.get(transition)!.isDisjointFrom(exits.get(other)!))
    if (conflicts.some(conflict => !isDescendant(transition.source, conflict.source))) continue
    for (const conflict of conflicts) filtered.delete(conflict)
    filtered.add(transition)
  }
  return [...filtered]
}

/** Raises SCXML's `done.state.id` event for the state `id`, with the output of its final child. */
function raiseDoneState(id: string, output: unknown): Op {
  return step => {
    step.internalQueue.push(doneState(id, resolve(output, step, step.event)))
  }
}

/** Ends the machine. `completed` is the state that completed it; the machine's output may use that state's output. */
function finishMachine(root: AnyStateNode, completed: AnyStateNode): Op {
  // If the root itself has completed, as a parallel root does, its `output` is the machine's and is resolved only once.
  const below = completed.parent === undefined ? undefined : completed.output
  return step => {
    step.status = 'done'
    step.changed = true
    step.output =
      root.output === undefined
        ? undefined
        : resolve(root.output, step, doneState(completed.id, resolve(below, step, step.event)))
  }
}

/** Until `endInvoking`, events may be sent to the ids of children that are about to be invoked. */
function beginInvoking(ids: readonly string[]): Op {
  return step => {
    step.invoked = ids
  }
}

/** The children exist now: deferred sends get their references. */
function endInvoking(step: RunningStep): void {
  step.invoked = undefined
  for (const send of step.deferredSends.splice(0)) send.to = childIn(step.children, send.to as string)
}

function doneState(id: string, output: unknown): RunningStep['event'] {
  return { type: `xstate.done.state.${id}`, output }
}

function resolve(output: unknown, step: RunningStep, event: unknown): unknown {
  return typeof output === 'function' ? output({ ...step.data(), event }) : output
}
